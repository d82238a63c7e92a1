package shard

import (
	"encoding/binary"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// The history of a partition is an undo log: each commit that changes an object writes one record
// with the values that it replaces. So the present needs no history, and the state at a time is the
// present with the first value that was replaced after that time, for each entry. See past.go.
//
// The log has numbered parts, which divide its time and its size. What is too old or too much is
// removed by parts, each of which is one range of keys.

// historyParts is the number of parts into which the limits of a history are divided: it may exceed
// them by 1/historyParts.
const historyParts = 32

// history is the state of the history that a machine keeps in memory, so that adding to it needs no
// reads.
type history struct {
	first, last uint64 // numbers of the oldest and of the newest part; 0 without a history
	newest      part
	total       uint64 // size of all parts
	changed     bool   // whether the transaction has changed the newest part
}

// part is record.HistoryPart.
type part struct {
	from, to int64
	bytes    uint64
}

func partOf(p *record.HistoryPart) part { return part{p.GetFrom(), p.GetTo(), p.GetBytes()} }

func loadHistory(r engine.Reader) (h history, err error) {
	err = scanRecords(r, []byte{tagHistory}, after([]byte{tagHistory}), func(key []byte, p *record.HistoryPart) bool {
		h.last, h.newest = numberOf(key), partOf(p)
		if h.first == 0 {
			h.first = h.last
		}
		h.total += h.newest.bytes
		return true
	})
	return h, err
}

func numberOf(partKey []byte) uint64 { return binary.BigEndian.Uint64(partKey[1:]) }

// storePart writes the description of the newest part.
func (h *history) storePart(tx engine.Tx) error {
	h.changed = false
	return store(tx, partKey(h.last), &record.HistoryPart{From: h.newest.from, To: h.newest.to, Bytes: h.newest.bytes})
}

// remember adds a commit to the history, if the class has one. It is called before the commit
// changes meta and entries, and sets the time of the object's last change.
func (m *Machine) remember(tx engine.Tx, now int64, w *record.Write, meta *record.Meta, created bool, changes, late []change) error {
	keep := m.config.GetHistory()
	if keep == nil {
		return nil
	}
	h := &m.history
	at := max(now, h.newest.to+1) // also if the clock was set back
	full := h.newest.bytes >= keep.GetBytes()/historyParts || at-h.newest.from >= keep.GetAge()/historyParts
	if full && h.newest.bytes > 0 {
		if err := m.beginPart(tx); err != nil {
			return err
		}
	}
	undo := &record.Undo{
		Version: meta.GetVersion(), Previous: meta.GetChanged(), Created: created, Deleted: w.GetDeleteObject(), Entries: meta.GetEntries(), Cause: causeOf(w),
	}
	if len(changes) > 0 || undo.GetDeleted() {
		undo.Version++
	}
	if len(changes) > 0 {
		replaced := make([]record.Replaced, len(changes))
		undo.Replaced = make([]*record.Replaced, len(changes))
		for i := range changes {
			c, r := &changes[i], &replaced[i]
			undo.Replaced[i], r.Key, r.Deleted = r, c.key, !c.has
			if c.had {
				r.Old = c.old
			}
		}
	}
	for i := range late {
		c := &late[i]
		undo.Replaced = append(undo.Replaced, &record.Replaced{Key: c.key, Old: c.old})
		undo.Late = append(undo.Late, &record.Late{Key: c.key, Data: c.newData(), Measured: c.device.GetMeasured()})
	}
	data, err := deterministic.Marshal(undo)
	if err != nil {
		return fault.Wrap(fault.InvalidArgument, err, "encode the history of object %s", w.GetObject())
	}
	key := undoKey(h.last, w.GetObject(), at)
	size := uint64(len(key) + len(data))
	h.newest.to, h.newest.bytes, h.total, h.changed = at, h.newest.bytes+size, h.total+size, true
	meta.Changed = at
	for i := range late { // so that the changes of the entry include this one
		late[i].old.Changed = at
		if err := store(tx, entryKey(w.GetObject(), late[i].key), late[i].old); err != nil {
			return err
		}
	}
	return tx.Put(key, data)
}

// rememberDeletion is remember for the deletion of an object, of which it reads all entries.
func (m *Machine) rememberDeletion(tx engine.Tx, now int64, w *record.Write, meta *record.Meta) error {
	if m.config.GetHistory() == nil {
		return nil
	}
	var changes []change
	prefix := entryPrefix(w.GetObject())
	err := scanRecords(tx, prefix, after(prefix), func(key []byte, entry *record.Entry) bool {
		changes = append(changes, change{key: string(key[len(prefix):]), old: entry, had: true})
		return true
	})
	if err != nil {
		return err
	}
	return m.remember(tx, now, w, meta, false, changes, nil)
}

// tooLargeToDelete reports whether one command cannot delete an object, because it has too many
// entries, or too much data for one record of the history or for the conditions of triggers.
func (m *Machine) tooLargeToDelete(tx engine.Tx, id string, meta *record.Meta) (bool, error) {
	if meta.GetEntries() > uint64(maxEntries) || m.config.GetHistory() == nil && !hasConditions(m.config.GetTriggers()) {
		return meta.GetEntries() > uint64(maxEntries), nil
	}
	prefix, size := entryPrefix(id), 0
	err := tx.Scan(prefix, after(prefix), func(_, value []byte) bool {
		size += len(value)
		return size < ReadData
	})
	return size >= ReadData, err
}

func causeOf(w *record.Write) *record.Cause {
	cause := &record.Cause{
		Method: w.GetCompletion().GetMethod(), Call: strings.ToValidUTF8(w.GetCall(), "\uFFFD"), Caller: w.GetCaller(), Client: w.GetClient(), Reverts: w.GetReverts(),
	}
	if parts := strings.Split(w.GetTraceparent(), "-"); len(parts) > 1 {
		cause.Trace = parts[1]
	}
	return cause
}

// beginPart begins a new part after the newest one, and removes the oldest ones if the history is
// too large.
func (m *Machine) beginPart(tx engine.Tx) error {
	h := &m.history
	if err := h.storePart(tx); err != nil {
		return err
	}
	h.last++
	h.newest, h.changed = part{from: h.newest.to, to: h.newest.to}, true
	for h.first < h.last && h.total > m.config.GetHistory().GetBytes() {
		if err := m.removePart(tx); err != nil {
			return err
		}
	}
	return nil
}

// removePart removes the oldest part, which is not the newest one.
func (m *Machine) removePart(tx engine.Tx) error {
	h := &m.history
	oldest := &record.HistoryPart{}
	if _, err := load(tx, partKey(h.first), oldest); err != nil {
		return err
	}
	if err := tx.DeleteRange(undoPart(h.first), undoPart(h.first+1)); err != nil {
		return err
	}
	if err := tx.Delete(partKey(h.first)); err != nil {
		return err
	}
	h.total -= oldest.GetBytes()
	h.first++
	return nil
}

// expireHistory removes the parts that are too old, and returns their number.
func (m *Machine) expireHistory(tx engine.Tx, now int64) (removed int, err error) {
	keep, h := m.config.GetHistory(), &m.history
	if keep == nil {
		return 0, nil
	}
	old := now - keep.GetAge()
	if h.newest.bytes > 0 && h.newest.to <= old {
		if err := m.beginPart(tx); err != nil {
			return 0, err
		}
	}
	for h.first < h.last {
		oldest := &record.HistoryPart{}
		if _, err := load(tx, partKey(h.first), oldest); err != nil || oldest.GetTo() > old {
			return removed, err
		}
		if err := m.removePart(tx); err != nil {
			return removed, err
		}
		removed++
	}
	return removed, nil
}

// configureHistory prepares the history for another configuration of the class.
func (m *Machine) configureHistory(tx engine.Tx, now int64, next *record.HistoryRetention) error {
	last, h := m.config.GetHistory(), &m.history
	switch {
	case (last == nil) != (next == nil): // changes between two periods with a history are unknown
		for _, tag := range []byte{tagUndo, tagHistory} {
			if err := tx.DeleteRange([]byte{tag}, after([]byte{tag})); err != nil {
				return err
			}
		}
		*h = history{}
		if next != nil {
			*h = history{first: 1, last: 1, newest: part{from: now, to: now}}
			return h.storePart(tx)
		}
	case next.GetAge() > last.GetAge():
		return m.limitHistory(tx, now, now-last.GetAge())
	}
	return nil
}

// limitHistory has the history begin no earlier than at the given time. What has been too old must
// not become readable again: versions of deleted objects are forgotten with their history.
func (m *Machine) limitHistory(tx engine.Tx, now, from int64) error {
	if _, err := m.expireHistory(tx, now); err != nil {
		return err
	}
	h := &m.history
	if h.first == h.last {
		h.newest.from = max(h.newest.from, from)
		h.newest.to = max(h.newest.to, h.newest.from)
		return h.storePart(tx)
	}
	oldest := &record.HistoryPart{}
	if _, err := load(tx, partKey(h.first), oldest); err != nil {
		return err
	}
	oldest.From = max(oldest.GetFrom(), from)
	return store(tx, partKey(h.first), oldest)
}

// historyDue reports whether the history has a part that is old enough to be removed.
func (s *Shard) historyDue(r engine.Reader) (due bool, err error) {
	keep := s.ClassConfig().GetHistory()
	if keep == nil {
		return false, nil
	}
	err = scanRecords(r, []byte{tagHistory}, after([]byte{tagHistory}), func(_ []byte, oldest *record.HistoryPart) bool {
		due = oldest.GetBytes() > 0 && oldest.GetTo() <= s.cfg.Now().UnixNano()-keep.GetAge()
		return false
	})
	return due, err
}

// tombstoneTTL returns how long the version of a deleted object is kept: at least as long as its
// history, changes and results, which must not pass for those of a new object with its id.
func (m *Machine) tombstoneTTL() int64 {
	return max(int64(tombstoneTTL), m.config.GetHistory().GetAge(), m.config.GetChanges().GetAge(), m.resultTTL())
}
