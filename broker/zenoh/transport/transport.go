package transport

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// Transport is an open transport. Send is safe for concurrent use. Serve must be called once, or
// Close if Serve is never called.
type Transport struct {
	link   Link
	config Config
	peer   Peer
	qos    bool
	patch  uint64
	mask   uint32
	limit  int // maximum size of a batch in bytes, including the prefix
	lease  time.Duration
	in     receiver
	onEnd  func() // called when the transport ends, with the lock held; may be nil
	after  func() // called after each batch; may be nil

	wake chan struct{} // wakes the writer
	done chan struct{} // closed when the transport ends

	mu      sync.Mutex
	lanes   [8]lane   // messages to be sent, by priority
	free    [][]byte  // reusable buffers for batches
	moved   time.Time // when the link last accepted data
	err     error     // reason of the end, set before done is closed
	killer  *time.Timer
	closing bool // Close was called: write the queued messages, then a Close message
	asleep  bool // a Later will wake the writer
}

// maxLease is the longest accepted lease of a peer, because deadlines cannot be much further in the
// future.
const maxLease = 365 * 24 * time.Hour

func newTransport(h *handshake, sn uint32, theirs *wire.Open) *Transport {
	t := &Transport{
		link: h.link, config: h.config, peer: h.peer, qos: h.qos, patch: h.patch, mask: h.sizes.Resolution.Mask(),
		limit: int(h.sizes.BatchSize), lease: min(theirs.Lease, maxLease), wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
	for i := range t.lanes {
		t.lanes[i] = lane{priority: wire.PriorityOf(uint64(i)), sn: [2]uint32{sn, sn}}
	}
	t.in.init(t, theirs.InitialSN)
	if link, ok := h.link.(interface{ opened() }); ok {
		link.opened()
	}
	return t
}

// Peer returns a description of the other side.
func (t *Transport) Peer() Peer { return t.peer }

// QoS reports whether both sides use a lane for each priority.
func (t *Transport) QoS() bool { return t.qos }

// BestEffort reports whether the handler's current message arrived in a lane that may lose
// messages. Only the handler's goroutine may call it.
func (t *Transport) BestEffort() bool { return t.in.lossy }

// Done returns a channel that is closed when the transport has ended.
func (t *Transport) Done() <-chan struct{} { return t.done }

// Err returns the reason why the transport has ended, or nil if it has not. After a Close on this
// side, the reason is ErrClosed.
func (t *Transport) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// Serve runs the transport until it ends, and returns the reason: ErrClosed after Close, a
// *CloseError if the other side closed it, or the error of ctx, of the link, of the protocol, or of
// the handler. By then, the other side has been informed and the link is closed.
//
// The handler receives one message at a time. The message and its byte strings are valid until the
// handler returns. Nothing is read in the meantime, so two sides whose handlers wait in Send may
// block each other: handlers must use Delivery.NoWait, or leave calls that may wait to other
// goroutines.
func (t *Transport) Serve(ctx context.Context, handler func(wire.Network) error) error {
	var writer sync.WaitGroup
	writer.Go(t.write)
	stop := context.AfterFunc(ctx, func() { t.end(context.Cause(ctx)) })
	expiry := t.watchCertificate()
	t.end(t.read(handler))
	expiry.Stop()
	stop()
	writer.Wait()
	t.killer.Stop() // the link is already closed
	return t.Err()
}

// watchCertificate ends the transport when the certificate of the peer expires, if this is
// configured.
func (t *Transport) watchCertificate() *time.Timer {
	end := t.peer.CertEnd
	if end.IsZero() || !t.config.Link.CloseOnExpiration {
		return time.NewTimer(0)
	}
	return time.AfterFunc(time.Until(end), func() {
		t.end(fmt.Errorf("%w of %q: ended at %s", ErrCertificate, t.peer.CertName, end.UTC().Format(time.RFC3339)))
	})
}

// AfterBatch sets a function that Serve calls in the handler's goroutine after the messages of a
// batch have been handled. It must be called before Serve.
func (t *Transport) AfterBatch(f func()) { t.after = f }

// Close ends the transport once everything sent so far has been written, or when ctx is done. It
// waits for that, so Serve must be running in another goroutine; if Serve was never called, Close
// only closes the link.
func (t *Transport) Close(ctx context.Context) error {
	t.mu.Lock()
	t.closing = true
	t.mu.Unlock()
	t.notify()
	select {
	case <-t.done:
	case <-ctx.Done():
		t.end(ErrClosed)
	}
	if err := t.Err(); !errors.Is(err, ErrClosed) {
		return fmt.Errorf("close transport: %w", err)
	}
	return nil
}

// Abort ends the transport immediately, and sends the reason to the other side if the link accepts
// it.
func (t *Transport) Abort(reason wire.CloseReason) { t.end(&CloseError{Reason: reason}) }

// defaultCloseTimeout is how long a transport that ends waits for a link that accepts nothing.
const defaultCloseTimeout = 250 * time.Millisecond

// end stores the first error as the reason of the end and wakes all waiting goroutines. The writer
// sends the reason to the other side if the link accepts it in time.
func (t *Transport) end(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endLocked(err)
}

func (t *Transport) endLocked(err error) {
	if t.err == nil {
		t.err = err
		t.killer = time.AfterFunc(t.config.Link.closeTimeoutOrDefault(), func() { _ = t.link.Close() })
		if t.onEnd != nil {
			t.onEnd()
		}
		close(t.done)
	}
}

func (t *Transport) notify() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// write runs in the only goroutine that writes to the link. It returns when the transport ends, and
// closes the link.
func (t *Transport) write() {
	pause := t.config.Lease / time.Duration(t.config.KeepAlives)
	silent := time.NewTimer(pause)
	defer silent.Stop()
	var list [gather][]byte
	few := true // whether the last write had few messages
	for {
		n, from, last := t.next(&list)
		switch {
		case n > 0:
			few = n == 1 && len(list[0]) < 1<<10
			if err := t.handOver(list[:n]); err != nil {
				t.endWrite(err)
			}
			t.written(list[:n], from)
			clear(list[:n]) // so that an idle transport releases its memory
			silent.Reset(pause)
		case last:
			t.end(ErrClosed)
		}
		select {
		case <-t.done:
			t.sendClose()
			return
		default:
		}
		if n > 0 {
			continue
		}
		select {
		case <-t.wake:
			if few { // so others that are ready to send share the next one
				runtime.Gosched()
			}
		case <-t.done:
		case <-silent.C:
			t.rest()
			if err := t.say(&wire.KeepAlive{}); err != nil {
				t.endWrite(err)
			}
			silent.Reset(pause)
		}
	}
}

// endWrite ends the transport after a failed write. The other side may have sent a reason before it
// closed the link; in that case, the transport ends with that reason once it has been read.
func (t *Transport) endWrite(err error) {
	timer := time.NewTimer(t.config.Link.closeTimeoutOrDefault())
	defer timer.Stop()
	select {
	case <-t.done:
	case <-timer.C:
	}
	t.end(linkError{err})
}

// gather is the maximum number of batches of a lane that are written at once, so that the last
// fragment of a large message is written together with the others.
const gather = 4

// handOver writes batches and replaces each by a buffer that can be reused, or by nil: links within
// the process keep the buffer of a batch until it has been read.
func (t *Transport) handOver(list [][]byte) (err error) {
	if link, ok := t.link.(interface{ writeBatches([][]byte) error }); ok {
		return link.writeBatches(list)
	}
	local, _ := t.link.(*inprocLink)
	for i, b := range list {
		if local != nil {
			list[i], err = local.exchange(b)
		} else {
			err = t.link.WriteBatch(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rest releases the buffers that an idle transport does not need.
func (t *Transport) rest() {
	if link, ok := t.link.(*inprocLink); ok {
		link.rest()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.free = nil
}

// say writes a message in a batch of its own.
func (t *Transport) say(m wire.Message) error {
	b, err := m.AppendBinary(make([]byte, prefix, 16))
	if err != nil {
		return err
	}
	return t.link.WriteBatch(b)
}

// sendClose sends the reason of the end to the other side, unless the other side or the link caused
// it, and closes the link.
func (t *Transport) sendClose() {
	var link linkError
	if err := t.Err(); !errors.As(err, &link) {
		_ = t.say(&wire.Close{Session: true, Reason: reasonOf(err)}) // if possible
	} else if link, ok := t.link.(interface{ hungUp() }); ok {
		link.hungUp()
	}
	_ = t.link.Close() // the reason of the end is already known
}

// linkError is an error after which no reason can be sent to the other side: the link has failed,
// or the other side has closed the transport.
type linkError struct{ error }

func (e linkError) Unwrap() error { return e.error }
