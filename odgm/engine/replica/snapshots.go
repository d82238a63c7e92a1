package replica

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/engine/pebble"
)

// snapshots implements raft.SnapshotStore with the copy itself: it has a single snapshot, which is
// the newest state. That state may be later than its place in the log. Entries that it has are
// skipped when they are applied again.
type snapshots struct{ machine *machine }

// List implements raft.SnapshotStore.
func (s snapshots) List() ([]*raft.SnapshotMeta, error) {
	p, err := s.machine.place()
	if err != nil || p.Index == 0 {
		return nil, err
	}
	return []*raft.SnapshotMeta{p.meta()}, nil
}

// Open implements raft.SnapshotStore. The copy is read twice, as its size is needed first.
func (s snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if id == incomingName { // Restore takes the folder
		return &raft.SnapshotMeta{ID: id}, io.NopCloser(io.LimitReader(nil, 0)), nil
	}
	p, err := s.machine.place()
	if err != nil {
		return nil, nil, err
	}
	meta := p.meta()
	r, w := io.Pipe()
	sized := make(chan int64, 1)
	s.machine.sending.Add(1)
	go func() { // ends when the reader is closed
		defer s.machine.sending.Add(-1)
		err := s.machine.view(func(state engine.Reader) error {
			size, err := writeCopy(io.Discard, state)
			if err != nil {
				return err
			}
			sized <- size
			_, err = writeCopy(&paced{to: w, applied: &s.machine.applied, begun: time.Now()}, state)
			return err
		})
		close(sized)
		w.CloseWithError(err) //nolint:errcheck // never fails
	}()
	size, ok := <-sized
	if !ok {
		_, err := r.Read(make([]byte, 1))
		return nil, nil, err
	}
	meta.Size = size
	return meta, r, nil
}

// While clients write, a copy is sent in steps of copyStep bytes, at no more than copyRate bytes a
// second, so that they keep most of the disks and processors.
const (
	copyStep = 1 << 20
	copyRate = 32 << 20
)

// paced is a writer that keeps to copyRate as long as entries are applied. If the receiver is needed
// for a majority, none are, and it gets the copy at full speed.
type paced struct {
	to      io.Writer
	applied *atomic.Uint64

	begun time.Time // of the step
	seen  uint64    // what applied was at the end of the last step
	size  int
}

// Write implements io.Writer.
func (p *paced) Write(data []byte) (int, error) {
	n, err := p.to.Write(data)
	if p.size += n; p.size >= copyStep {
		before := p.seen
		if p.seen = p.applied.Load(); p.seen != before {
			time.Sleep(time.Duration(p.size)*time.Second/copyRate - time.Since(p.begun))
		}
		p.begun, p.size = time.Now(), 0
	}
	return n, err
}

// Create implements raft.SnapshotStore.
func (s snapshots) Create(_ raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	p := place{Index: index, Term: term, Members: raft.EncodeConfiguration(members), MembersIndex: membersIndex}
	return &sink{machine: s.machine, place: p}, nil
}

// errSending keeps raft from deleting entries that the receiver of a copy needs after it.
var errSending = errors.New("the log is kept while a copy is being sent")

// sink takes a snapshot: only its place if it is this member's own, else the copy of another
// member, which it writes to a folder.
type sink struct {
	machine *machine
	place   place
	own     bool
	closed  bool
	to      *io.PipeWriter
	state   *pebble.Engine
	done    chan error
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string {
	if s.own {
		return currentName
	}
	return incomingName
}

// Write implements raft.SnapshotSink.
func (s *sink) Write(data []byte) (int, error) {
	if s.to == nil {
		if err := s.receive(); err != nil {
			return 0, err
		}
	}
	return s.to.Write(data)
}

// receive begins to write the copy of another member.
func (s *sink) receive() (err error) {
	dir := s.machine.path(incomingName)
	if err := s.machine.files.RemoveAll(dir); err != nil {
		return err
	}
	if s.state, err = pebble.OpenOn(s.machine.files, dir, s.machine.log, false); err != nil {
		return err
	}
	from, to := io.Pipe()
	s.to, s.done = to, make(chan error, 1)
	go func() { // ends when to is closed
		err := load(s.state, from)
		from.CloseWithError(err) //nolint:errcheck // never fails
		s.done <- err
	}()
	return nil
}

// load writes a copy to an engine, in batches.
func load(state *pebble.Engine, from io.Reader) error {
	const batch = 4 << 20
	var commit []byte
	write := func() error {
		err := state.Update(func(tx engine.Tx) error { return apply(tx, commit) })
		commit = commit[:0]
		return err
	}
	err := readCopy(from, func(key, value []byte) error {
		if commit = appendWrite(commit, put, key, value); len(commit) < batch {
			return nil
		}
		return write()
	})
	if err != nil {
		return err
	}
	return write()
}

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	if s.closed {
		return nil
	}
	s.closed = true
	if s.own {
		if s.machine.sending.Load() > 0 {
			return errSending
		}
		s.machine.mu.RLock()
		defer s.machine.mu.RUnlock()
		return recordPlace(s.machine.state, s.place)
	}
	if s.to == nil {
		return errDamaged
	}
	err := errors.Join(s.to.Close(), <-s.done)
	if err == nil {
		err = s.adopt()
	}
	return errors.Join(err, s.state.Close())
}

// adopt completes a received copy with what belongs to this member.
func (s *sink) adopt() error {
	var id []byte
	err := s.machine.view(func(r engine.Reader) error {
		value, _, err := r.Get(identityKey)
		id = bytes.Clone(value)
		return err
	})
	if err != nil {
		return err
	}
	if err := s.state.Update(func(tx engine.Tx) error { return tx.Put(identityKey, id) }); err != nil {
		return err
	}
	return recordPlace(s.state, s.place)
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	if s.closed || s.to == nil {
		return nil
	}
	s.closed = true
	s.to.CloseWithError(errDamaged) //nolint:errcheck // never fails
	<-s.done
	return errors.Join(s.state.Close(), s.machine.files.RemoveAll(s.machine.path(incomingName)))
}
