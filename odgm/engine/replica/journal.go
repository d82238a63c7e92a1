package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/engine/pebble"
)

// Keys of the journal: entries by their index, raft's own values by their name, and the range of
// the entries.
const (
	tagEntry  = 'e'
	tagStable = 's'
)

var boundsKey = []byte{'b'}

// slowDisk is how long a write may take. A leader whose disk hangs longer would stay the leader,
// and nobody could write.
const slowDisk = 10 * time.Second

// journal is the log of raft, and its few other values, on disk. It implements raft.LogStore and
// raft.StableStore.
type journal struct {
	disk      *pebble.Engine
	fail      func(error)
	before    func() error  // of tests
	leads     func() bool   // whether this member leads
	applied   func() uint64 // the last entry in the copy
	abandoned chan struct{} // closed when nothing that raft does has an effect any more

	// writing has an element while entries are stored or deleted, as raft does both at the same
	// time. The simulated time of tests goes on while something waits for a channel, but not for a
	// mutex.
	writing chan struct{}

	mu          sync.Mutex
	first, last uint64 // 0 if there are no entries
	sent        *sent  // entries that are not on disk yet, or nil
	bytes       uint64 // of the entries since the last call of average
	count       uint64
}

// sent is a group of entries that the leader writes while the other members get them.
type sent struct {
	logs    []*raft.Log
	written chan struct{} // closed when they are on disk
}

func openJournal(files vfs.FS, dir string, log *slog.Logger, fail func(error)) (*journal, error) {
	disk, err := pebble.OpenOn(files, dir, log, true)
	if err != nil {
		return nil, err
	}
	j := &journal{disk: disk, fail: fail, before: func() error { return nil }, leads: func() bool { return false }, applied: func() uint64 { return 0 }, abandoned: make(chan struct{}), writing: make(chan struct{}, 1)}
	err = disk.View(func(r engine.Reader) error {
		bounds, found, err := r.Get(boundsKey)
		if found && len(bounds) == 16 {
			j.first, j.last = binary.BigEndian.Uint64(bounds), binary.BigEndian.Uint64(bounds[8:])
		}
		return err
	})
	if err != nil {
		return nil, errors.Join(err, disk.Close())
	}
	return j, nil
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64([]byte{tagEntry}, index) }

func (j *journal) bounds() (first, last uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.first, j.last
}

// FirstIndex implements raft.LogStore.
func (j *journal) FirstIndex() (uint64, error) {
	first, _ := j.bounds()
	return first, nil
}

// LastIndex implements raft.LogStore.
func (j *journal) LastIndex() (uint64, error) {
	_, last := j.bounds()
	return last, nil
}

// IsMonotonic implements raft.MonotonicLogStore: the journal has no gaps.
func (j *journal) IsMonotonic() bool { return true }

// GetLog implements raft.LogStore.
func (j *journal) GetLog(index uint64, l *raft.Log) error {
	if s := j.unwritten(); s != nil && index >= s.logs[0].Index && index <= s.logs[len(s.logs)-1].Index {
		*l = *s.logs[index-s.logs[0].Index]
		return nil
	}
	return j.disk.View(func(r engine.Reader) error {
		data, found, err := r.Get(indexKey(index))
		if err == nil && !found {
			return raft.ErrLogNotFound
		}
		if err != nil {
			return err
		}
		return decodeLog(index, data, l)
	})
}

// StoreLog implements raft.LogStore.
func (j *journal) StoreLog(l *raft.Log) error { return j.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. The entries are on disk when it returns, except for commits of
// the leader: these are written while the other members get them, and [journal.await] and
// [journal.onDisk] keep them from counting as committed before that.
func (j *journal) StoreLogs(logs []*raft.Log) error {
	j.writing <- struct{}{}
	if !j.leads() || slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type != raft.LogCommand }) {
		defer func() { <-j.writing }()
		err := j.write(logs)
		if err == nil {
			j.extend(logs)
		}
		return err
	}
	s := &sent{logs, make(chan struct{})}
	j.mu.Lock()
	j.sent = s
	j.mu.Unlock()
	j.extend(logs)
	go func() { // Close waits for it
		defer func() { <-j.writing }()
		if j.write(logs) != nil {
			return // fail has been called, and the entries never count
		}
		j.mu.Lock()
		j.sent = nil
		j.mu.Unlock()
		close(s.written)
	}()
	return nil
}

// write writes entries, and returns when they are on disk.
func (j *journal) write(logs []*raft.Log) error {
	first, _ := j.bounds()
	if first == 0 {
		first = logs[0].Index
	}
	var size uint64
	err := j.update(func(tx engine.Tx) error {
		for _, l := range logs {
			size += uint64(len(l.Data))
			if err := tx.Put(indexKey(l.Index), encodeLog(l)); err != nil {
				return err
			}
		}
		return putBounds(tx, first, logs[len(logs)-1].Index)
	})
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.bytes, j.count = j.bytes+size, j.count+uint64(len(logs))
	return nil
}

// extend makes the last of these entries that of the journal.
func (j *journal) extend(logs []*raft.Log) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.first == 0 {
		j.first = logs[0].Index
	}
	j.last = logs[len(logs)-1].Index
}

// unwritten returns the entries that are not on disk yet, or nil.
func (j *journal) unwritten() *sent {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.sent
}

// onDisk returns the last of the entries up to index that is on disk.
func (j *journal) onDisk(index uint64) uint64 {
	if s := j.unwritten(); s != nil {
		return min(index, s.logs[0].Index-1)
	}
	return index
}

// await returns when all entries up to index are on disk.
func (j *journal) await(index uint64) error {
	for s := j.unwritten(); s != nil && s.logs[0].Index <= index; s = j.unwritten() {
		select {
		case <-s.written:
		case <-j.abandoned:
			return engine.ErrClosed
		}
	}
	return nil
}

// DeleteRange implements raft.LogStore. Raft deletes the oldest or the newest entries.
func (j *journal) DeleteRange(from, to uint64) error {
	j.writing <- struct{}{}
	defer func() { <-j.writing }()
	first, last := j.bounds()
	switch {
	case from <= first && to >= last:
		first, last = 0, 0
	case from <= first:
		first = max(first, to+1)
	case to >= last && from <= j.applied(): // the copy would skip the entries that replace them
		err := fmt.Errorf("the leader lacks commits that this member has, from entry %d on, as a member was started with an old disk: "+
			"to keep them, remove the folder %s of the others, and recover from this member; to give them up, remove its own", from, FolderName)
		j.fail(err)
		return err
	case to >= last:
		last = from - 1
	default:
		return fmt.Errorf("delete entries %d to %d of the log: they are in the middle of %d to %d", from, to, first, last)
	}
	err := j.update(func(tx engine.Tx) error {
		if err := tx.DeleteRange(indexKey(from), indexKey(to+1)); err != nil {
			return err
		}
		return putBounds(tx, first, last)
	})
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.first, j.last = first, last
	return nil
}

// update commits changes, and reports a disk that hangs.
func (j *journal) update(fn func(engine.Tx) error) error {
	late := time.AfterFunc(slowDisk, func() { j.fail(fmt.Errorf("a write has taken longer than %s", slowDisk)) })
	defer late.Stop()
	err := j.before()
	if err == nil {
		err = j.disk.Update(fn)
	}
	if err != nil && !errors.Is(err, engine.ErrClosed) {
		j.fail(err)
	}
	return err
}

func putBounds(tx engine.Tx, first, last uint64) error {
	return tx.Put(boundsKey, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, first), last))
}

// average returns the average size in bytes of the entries that were stored since the last call; ok
// is false if there were too few.
func (j *journal) average() (size uint64, ok bool) {
	const few = 64
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.count < few {
		return 0, false
	}
	size = j.bytes / j.count
	j.bytes, j.count = 0, 0
	return size, true
}

func stableKey(key []byte) []byte { return append([]byte{tagStable}, key...) }

// Set implements raft.StableStore. Raft would end the process with a panic if it failed. So it does
// not return then until the member is closed. After that, it has no effect: a heartbeat can still
// arrive.
//
// A leader that has been replaced records the new term first, and so has all entries on disk before
// it acknowledges any to the next leader.
func (j *journal) Set(key, value []byte) error {
	j.writing <- struct{}{}
	err := j.update(func(tx engine.Tx) error {
		// Raft records the candidate of a vote after its term. After a crash in between, it would
		// vote for the earlier candidate, without a look at that one's log.
		if string(key) == "LastVoteTerm" {
			if err := tx.Delete(stableKey([]byte("LastVoteCand"))); err != nil {
				return err
			}
		}
		return tx.Put(stableKey(key), value)
	})
	<-j.writing
	if err != nil && !errors.Is(err, engine.ErrClosed) {
		<-j.abandoned
	}
	return nil
}

// Get implements raft.StableStore.
func (j *journal) Get(key []byte) (value []byte, err error) {
	err = j.disk.View(func(r engine.Reader) error {
		data, _, err := r.Get(stableKey(key))
		value = bytes.Clone(data)
		return err
	})
	return value, err
}

// SetUint64 implements raft.StableStore.
func (j *journal) SetUint64(key []byte, value uint64) error {
	return j.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 implements raft.StableStore.
func (j *journal) GetUint64(key []byte) (uint64, error) {
	value, err := j.Get(key)
	if err != nil || len(value) != 8 {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

// Close closes the files.
func (j *journal) Close() error {
	j.writing <- struct{}{}
	defer func() { <-j.writing }()
	return j.disk.Close()
}

// timeOf returns the time at which an entry was made, or a zero time if it is not in the log.
func (j *journal) timeOf(index uint64) time.Time {
	var l raft.Log
	if j.GetLog(index, &l) != nil {
		return time.Time{}
	}
	return l.AppendedAt
}

// encodeLog returns the stored form of an entry: its term, type and time, and its data.
func encodeLog(l *raft.Log) []byte {
	data := make([]byte, 0, 17+len(l.Data))
	data = binary.BigEndian.AppendUint64(data, l.Term)
	data = append(data, byte(l.Type))
	data = binary.BigEndian.AppendUint64(data, uint64(l.AppendedAt.UnixNano()))
	return append(data, l.Data...)
}

func decodeLog(index uint64, data []byte, l *raft.Log) error {
	if len(data) < 17 {
		return fmt.Errorf("entry %d of the log: %w", index, errDamaged)
	}
	*l = raft.Log{
		Index: index, Term: binary.BigEndian.Uint64(data), Type: raft.LogType(data[8]),
		AppendedAt: time.Unix(0, int64(binary.BigEndian.Uint64(data[9:]))), Data: bytes.Clone(data[17:]),
	}
	return nil
}

// matches deletes all entries if the copy was received from another member, and a crash kept raft
// from deleting the earlier log: some of its entries may never have been committed.
func (j *journal) matches(p place) error {
	first, last := j.bounds()
	if first == 0 || p.Index == 0 || p.Index < first {
		return nil
	}
	var l raft.Log
	if err := j.GetLog(p.Index, &l); err == nil && l.Term == p.Term {
		return nil
	} else if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return j.DeleteRange(first, last)
}
