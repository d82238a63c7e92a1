package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/engine/internal/overlay"
)

// ErrNotLeading is the cause of the end of a term.
var ErrNotLeading = errors.New("another member leads")

// Term is the time in which a member leads. It is the storage of the grid during that time: its
// engines and files have the commits of all earlier terms.
type Term struct {
	member *Member
	begun
	ctx        context.Context
	end        context.CancelCauseFunc
	leaving    context.Context
	askToLeave context.CancelFunc

	confirming sync.Mutex
	next       *confirmation // a round that has not begun; guarded by confirming
	running    bool
}

// Context is done when the term has ended.
func (t *Term) Context() context.Context { return t.ctx }

// Ended reports whether the term has ended.
func (t *Term) Ended() bool { return t.ctx.Err() != nil }

// Leaving is done when another member is to lead, or leads. The grid then finishes its work, which
// may take leaveTime, and calls Leave.
func (t *Term) Leaving() context.Context { return t.leaving }

// Leave ends the term, so that another member can lead. If none is able to, this one begins another
// term.
func (t *Term) Leave() { t.end(ErrNotLeading) }

// Number is greater than those of all earlier terms.
func (t *Term) Number() uint64 { return t.number }

// Open returns the engine with a name, such as shop.cart/3. All kinds are the same, as members
// store their copies in one way. Closing it keeps the data.
func (t *Term) Open(kind, name string) (engine.Engine, error) {
	if err := backend.Check(kind); err != nil { // the next leader would take the class for damaged
		return nil, err
	}
	return &part{term: t, prefix: partPrefix(name)}, nil
}

// Exists returns true: an engine is part of a copy, which is lost as a whole.
func (t *Term) Exists(_, _ string) (bool, error) { return true, nil }

func partPrefix(name string) []byte { return append(append(bytes.Clone(dataPrefix), name...), 0) }

// afterPrefix returns the end of the range of keys with a prefix, which must not end with 0xff.
func afterPrefix(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	end[len(end)-1]++
	return end
}

// ReadFile returns the contents of a small file.
func (t *Term) ReadFile(name string) ([]byte, error) { return t.member.machine.readFile(name) }

// WriteFile replaces the contents of a small file.
func (t *Term) WriteFile(name string, data []byte) error {
	return t.commit(appendWrite(nil, put, append(bytes.Clone(filePrefix), name...), data))
}

// Remove deletes the files and engines of a folder, such as shop.cart.
func (t *Term) Remove(dir string) error {
	var commit []byte
	for _, prefix := range [][]byte{filePrefix, dataPrefix} {
		from := append(append(bytes.Clone(prefix), dir...), '/')
		commit = appendWrite(commit, deleteRange, from, afterPrefix(from))
	}
	return t.commit(commit)
}

// commit passes writes to all members, and returns when they are in this member's copy.
func (t *Term) commit(writes []byte) error {
	if t.ctx.Err() != nil {
		return fmt.Errorf("%w: %w", engine.ErrAway, context.Cause(t.ctx))
	}
	if len(writes) > maxCommit {
		return fault.New(fault.TooLarge, "a change of %d bytes; replicated classes accept at most %d", len(writes), maxCommit)
	}
	response, err := t.member.propose(encodeEntry(t.number, writes))
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		t.end(ErrNotLeading)
		return fmt.Errorf("%w: %w", engine.ErrAway, err)
	case err != nil:
		t.end(ErrNotLeading)
		return fmt.Errorf("%w: %w", engine.ErrUnknown, err)
	}
	result, failed := response.(error)
	if !failed {
		return nil
	}
	t.end(ErrNotLeading)
	if errors.Is(result, errStale) {
		return fmt.Errorf("%w: %w", engine.ErrAway, result)
	}
	return fmt.Errorf("%w: %w", engine.ErrUnknown, result)
}

// part is an engine whose keys have a prefix in the copy.
type part struct {
	term   *Term
	prefix []byte
	writer sync.Mutex // held by the running Update

	mu     sync.Mutex // guards closed, and additions to active
	closed bool
	active sync.WaitGroup // running Views and Updates
}

// enter counts a running View or Update; the caller calls active.Done.
func (p *part) enter() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return engine.ErrClosed
	}
	p.active.Add(1)
	return nil
}

// View implements engine.Engine.
func (p *part) View(fn func(engine.Reader) error) error {
	if err := p.enter(); err != nil {
		return err
	}
	defer p.active.Done()
	return p.view(fn)
}

func (p *part) view(fn func(engine.Reader) error) error {
	return p.term.member.machine.view(func(r engine.Reader) error { return fn(partReader{r, p.prefix}) })
}

// Update implements engine.Engine.
func (p *part) Update(fn func(engine.Tx) error) error {
	if err := p.enter(); err != nil {
		return err
	}
	defer p.active.Done()
	p.writer.Lock()
	defer p.writer.Unlock()
	if p.term.ctx.Err() != nil {
		return fmt.Errorf("%w: %w", engine.ErrAway, context.Cause(p.term.ctx))
	}
	var commit []byte
	err := p.view(func(r engine.Reader) error {
		writes := overlay.New(r)
		if err := fn(writes); err != nil {
			return err
		}
		commit = make([]byte, 0, writes.Bytes()+writes.Len()*(len(p.prefix)+8))
		return writes.Replay(func(key, value []byte) error {
			commit = appendWrite(commit, put, p.key(key), value)
			return nil
		}, func(key []byte) error {
			commit = appendWrite(commit, deleted, p.key(key), nil)
			return nil
		})
	})
	if err != nil {
		return err
	}
	if len(commit) == 0 { // a refusal is true only if no other member has changed the data
		return p.term.Confirm(context.Background()) // it ends with the term
	}
	return p.term.commit(commit)
}

func (p *part) key(key []byte) []byte { return append(p.prefix[:len(p.prefix):len(p.prefix)], key...) }

// Size implements engine.Engine.
func (p *part) Size() (int64, error) {
	if err := p.enter(); err != nil {
		return 0, err
	}
	defer p.active.Done()
	return p.term.member.machine.size(p.prefix)
}

// Crowded implements engine.Crowded, for the disk of this member.
func (p *part) Crowded() bool { return p.term.member.machine.crowded() }

// Tidy implements engine.Crowded.
func (p *part) Tidy() error { return p.term.member.machine.tidy() }

// Close implements engine.Engine. The data stays.
func (p *part) Close() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return engine.ErrClosed
	}
	p.closed = true
	p.mu.Unlock()
	p.active.Wait()
	return nil
}

// partReader reads the keys with a prefix.
type partReader struct {
	engine.Reader
	prefix []byte
}

func (r partReader) key(key []byte) []byte {
	return append(r.prefix[:len(r.prefix):len(r.prefix)], key...)
}

// Get implements engine.Reader.
func (r partReader) Get(key []byte) ([]byte, bool, error) { return r.Reader.Get(r.key(key)) }

// Scan implements engine.Reader.
func (r partReader) Scan(from, to []byte, fn func(key, value []byte) (more bool)) error {
	if engine.EmptyRange(from, to) {
		return nil
	}
	last := r.key(to)
	if to == nil {
		last = afterPrefix(r.prefix)
	}
	return r.Reader.Scan(r.key(from), last, func(key, value []byte) bool { return fn(key[len(r.prefix):], value) })
}

// confirmation is a round in which other members are asked whether this one leads.
type confirmation struct {
	done chan struct{}
	err  error
}

// Confirm returns nil if no other member led when it was called, so that what this member reads
// from then on is the newest state. Concurrent callers share one round of questions.
func (t *Term) Confirm(ctx context.Context) error {
	t.confirming.Lock()
	if t.next == nil {
		t.next = &confirmation{done: make(chan struct{})}
	}
	round := t.next
	if !t.running {
		t.running = true
		go t.confirm() // ends when nobody waits
	}
	t.confirming.Unlock()
	select {
	case <-round.done:
		return round.err
	case <-ctx.Done():
		return fault.From(ctx.Err())
	}
}

// confirm runs rounds until nobody waits.
func (t *Term) confirm() {
	for {
		t.confirming.Lock()
		round := t.next
		t.next = nil
		if round == nil {
			t.running = false
			t.confirming.Unlock()
			return
		}
		t.confirming.Unlock()
		round.err = t.ask()
		close(round.done)
	}
}

// ask asks the other members until a majority has confirmed that this one leads, or the term ends.
// It ends soon if no majority answers.
func (t *Term) ask() error {
	const pause = 10 * time.Millisecond
	for t.ctx.Err() == nil {
		sure, outvoted := t.member.leadsStill(t.ctx, t.raftTerm)
		if sure {
			return nil
		}
		if outvoted {
			t.end(ErrNotLeading)
		}
		select {
		case <-t.ctx.Done():
		case <-time.After(pause):
		}
	}
	return fmt.Errorf("%w: %w", engine.ErrAway, context.Cause(t.ctx))
}
