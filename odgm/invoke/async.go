package invoke

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/outbox"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// AsyncShard is the part of a shard that asynchronous calls use.
type AsyncShard interface {
	Shard
	Invocation(ctx context.Context, id string) (*record.Invocation, error)
	WaitingCalls(ctx context.Context, afterSeq uint64, limit int) (calls []*record.Event, more bool, err error)
}

var _ AsyncShard = (*shard.Shard)(nil)

// DefaultWorkers is the default of AsyncConfig.Workers.
const DefaultWorkers = 16

// AsyncConfig configures the asynchronous calls of one shard.
type AsyncConfig struct {
	Executor  *Executor
	Shard     AsyncShard
	Class     string
	Partition uint32
	// Method returns the binding of a method or stateless function, or the fault NoFunction if the
	// class has none of that name.
	Method func(name string) (call.Method, error)
	// Admit, if set, checks each call and its stored caller before the call runs; an error fails
	// the call.
	Admit func(c *call.Call) error
	// Bulk makes the calls of a bulk call, and returns when they have ended or ctx is done. It
	// returns 1 if it has ended the bulk call, and else 0.
	Bulk func(ctx context.Context, inv *record.Invocation) (ended int, err error)
	// OnEnd, if set, is called after the end of each call of a method, with the time that it took
	// since its turn had come. The error is that of the call. It must return at once.
	OnEnd func(inv *record.Invocation, took time.Duration, err error)
	// Wait, if set, is called before each call runs. It returns nil when calls may run, or an error
	// when ctx is done.
	Wait func(ctx context.Context) error
	// Workers is the maximum number of calls of one method that run at the same time; 0 means
	// DefaultWorkers.
	Workers int
	// Queue is the maximum number of calls whose ids are in memory; 0 means the default of the
	// outbox.
	Queue int
}

// Async stores and runs the asynchronous calls of one shard. They start in the order of their
// arrival, except that those on one object run one after the other. Neither an object nor a method
// keeps the calls of others waiting: an outbox, which has the same task for events, hands them out
// (see ../outbox/DESIGN.md).
type Async struct {
	cfg    AsyncConfig
	log    *slog.Logger
	calls  *waitingCalls
	queue  *outbox.Outbox
	ctx    context.Context // cancelled by Close
	cancel context.CancelFunc

	mu      sync.Mutex
	closed  bool
	pending int                                // number of calls that wait or run
	running map[string]context.CancelCauseFunc // by invocation id
	awaited map[string][]chan struct{}         // by invocation id; closed when the invocation has finished
}

// NewAsync starts running the pending calls. The caller must call Close.
func NewAsync(cfg AsyncConfig) (*Async, error) {
	if cfg.Workers <= 0 {
		cfg.Workers = DefaultWorkers
	}
	ctx, cancel := context.WithCancel(context.Background())
	a := &Async{
		cfg: cfg, log: cfg.Executor.cfg.Logger, calls: &waitingCalls{AsyncShard: cfg.Shard}, ctx: ctx, cancel: cancel, running: map[string]context.CancelCauseFunc{}, awaited: map[string][]chan struct{}{},
	}
	err := a.count()
	if err == nil {
		a.queue, err = outbox.Open(outbox.Config{
			Name: fmt.Sprintf("%s/%d", cfg.Class, cfg.Partition), Shard: a.calls, Dispatch: a.perform, Wait: cfg.Wait, Logger: a.log,
			// methods have timeouts of their own
			Timeout: math.MaxInt64, Window: cfg.Queue, Workers: cfg.Workers,
		})
	}
	if err != nil {
		cancel()
		return nil, fmt.Errorf("start the asynchronous calls of %s/%d: %w", cfg.Class, cfg.Partition, err)
	}
	return a, nil
}

// count finds the number of calls that an earlier process has left.
func (a *Async) count() error {
	const page = 1000
	for last, more := uint64(0), true; more; {
		var calls []*record.Event
		var err error
		if calls, more, err = a.cfg.Shard.WaitingCalls(a.ctx, last, page); err != nil {
			return err
		}
		for _, waiting := range calls {
			last = waiting.GetSeq()
			a.calls.groups.Store(groupOf(waiting.GetTarget().GetObject() == "", waiting.GetTarget().GetMethod()), nil)
		}
		a.gauge(len(calls))
	}
	return nil
}

// gauge changes the number of calls that wait or run.
func (a *Async) gauge(by int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pending += by
	a.cfg.Executor.metrics.pending.WithLabelValues(a.cfg.Class, strconv.FormatUint(uint64(a.cfg.Partition), 10)).Add(float64(by))
}

// waitingCalls shows the waiting calls of a shard as an outbox. Those that wait for their objects
// are in one group, so that those on one object stay in order whatever their methods. The others
// have no order: each method has a group, as many of them would fill the window that others need.
// The end of a call also removes it from those that wait, so there is nothing to acknowledge.
type waitingCalls struct {
	AsyncShard
	groups sync.Map // names of the groups that have had calls
}

// groupOf returns the group of a call.
func groupOf(beside bool, method string) string {
	if beside {
		return "beside " + method
	}
	return "calls"
}

var _ outbox.Shard = (*waitingCalls)(nil)

// OutboxGroups implements outbox.Shard.
func (w *waitingCalls) OutboxGroups(context.Context) (groups []string, err error) {
	for name := range w.groups.Range {
		groups = append(groups, name.(string))
	}
	return groups, nil
}

// Outbox implements outbox.Shard.
func (w *waitingCalls) Outbox(ctx context.Context, group string, after uint64, limit int) (found []*record.Event, more bool, err error) {
	const largest = 256
	more = true
	for page := limit; more && len(found) == 0; page = min(2*page, largest) { // those of other groups come in between
		var calls []*record.Event
		if calls, more, err = w.WaitingCalls(ctx, after, page); err != nil {
			return nil, false, err
		}
		for _, waiting := range calls {
			after = waiting.GetSeq()
			if groupOf(waiting.GetTarget().GetObject() == "", waiting.GetTarget().GetMethod()) != group {
				continue
			}
			if found = append(found, waiting); len(found) == limit {
				return found, true, nil
			}
		}
	}
	return found, more, nil
}

// Do implements outbox.Shard.
func (w *waitingCalls) Do(context.Context, *record.Command) (shard.Result, error) {
	return shard.Result{}, nil
}

// Stats implements outbox.Shard.
func (w *waitingCalls) Stats(context.Context) (shard.Stats, error) { return shard.Stats{}, nil }

// Close interrupts the running calls and waits until they have stopped. They stay pending and run
// again when the shard is opened next.
func (a *Async) Close() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	a.cancel()
	a.queue.Cut()
	_ = a.queue.Close(context.Background()) // it only fails if its context ends
	a.mu.Lock()
	left := a.pending
	a.mu.Unlock()
	a.gauge(-left)
}

// Loaded returns the number of waiting and running calls whose ids are in memory.
func (a *Async) Loaded() int {
	stats, err := a.queue.Stats(a.ctx)
	if err != nil {
		return 0 // never happens, as the statistics are those of waitingCalls
	}
	return stats.Loaded
}

// Submit stores the call on disk and schedules it. The id of the invocation is c.Invocation if it
// is set; otherwise it is derived from c.IdempotencyKey if there is one, or else from c.ID.
// Submitting the same request with the same id again returns the existing invocation; a different
// request with that id is refused.
func (a *Async) Submit(ctx context.Context, c call.Call) (*record.Invocation, error) {
	return a.submit(ctx, &c, 0)
}

// SubmitWithin is Submit for a method that a device runs, whose answer must come within a time. A
// call that has failed before is made again.
func (a *Async) SubmitWithin(ctx context.Context, c call.Call, patience time.Duration) (*record.Invocation, error) {
	return a.submit(ctx, &c, patience)
}

func (a *Async) submit(ctx context.Context, c *call.Call, patience time.Duration) (*record.Invocation, error) {
	if c.Delay > MaxDelay {
		return nil, fault.New(fault.InvalidArgument, "a delay of %s is too long; want at most 100 years, which are %s", c.Delay, MaxDelay)
	}
	m, err := a.cfg.Method(c.Method)
	if err != nil {
		return nil, err
	}
	if err := a.alive(); err != nil {
		return nil, err
	}
	id, err := a.idFor(c)
	if err != nil {
		return nil, err
	}
	inv := &record.Invocation{
		Id: id, Object: c.Ref.ID, Method: c.Method, Payload: c.Payload, ContentType: storable(c.ContentType), Options: storableOptions(c.Options),
		Traceparent: traceparent(ctx), Depth: c.Depth, Hops: c.Hops, Caller: c.Caller, Client: c.Client, Subject: c.Subject, Issuer: c.Issuer, Fingerprint: Fingerprint(c.Method, c.ContentType, c.Payload),
		Created: a.cfg.Executor.cfg.Now().UnixNano(), State: record.InvocationState_INVOCATION_STATE_PENDING,
		Unique: c.Invocation == "" && c.IdempotencyKey == "" || c.Unique, Group: c.Group, Rule: c.Rule,
	}
	if c.Bulk != nil {
		inv.Bulk = &record.Bulk{Where: c.Bulk.Where, Every: int64(c.Bulk.Every), Total: c.Bulk.Total}
	}
	if c.Delay > 0 {
		inv.Due = inv.GetCreated() + int64(c.Delay)
	}
	if m.Stateless && c.Request != nil {
		inv.Header = storableHeader(call.PackRequest(c.Request))
	}
	submit := &record.Submit{Invocation: inv, Beside: m.ReadOnly || m.Stateless || c.Bulk != nil, Again: patience > 0}
	toDevice := m.Device && c.Bulk == nil
	if toDevice {
		inv.Entry, inv.Patience = deviceEntry(c.Method, id), int64(cmp.Or(patience, m.Timeout))
	}
	result, err := a.cfg.Shard.Do(ctx, &record.Command{Body: &record.Command_Submit{Submit: submit}})
	if err != nil {
		return nil, err
	}
	if known := result.Invocation; result.Existed && known != nil {
		if err := sameRequest(known, inv); err != nil {
			return nil, err
		}
		inv = known
	}
	if result.Created && inv.GetDue() == 0 && !toDevice {
		a.waits(submit.Beside, shard.QueueOf(inv))
	}
	return inv, nil
}

// deviceEntry returns the key of the entry from which a device gets a call. It ends with the id of
// the call if that can be a part of a key.
func deviceEntry(method, id string) string {
	key := object.Call + method + ":" + id
	if normal, err := object.NormalizeKey(key); err == nil && normal == key {
		return key
	}
	sum := sha256.Sum256([]byte(id))
	return object.Call + method + ":" + hex.EncodeToString(sum[:16])
}

// Ended wakes the callers that wait for calls of devices, which the shard has ended.
func (a *Async) Ended(ids []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, id := range ids {
		a.wake(id)
	}
}

// MaxDelay is the longest delay of a call.
const MaxDelay = 100 * 365 * 24 * time.Hour

// Wake runs delayed calls that the shard has added to those that wait.
func (a *Async) Wake(calls []*record.Event) {
	for _, waiting := range calls {
		a.waits(waiting.GetTarget().GetObject() == "", waiting.GetTarget().GetMethod())
	}
}

// waits counts a call that waits to run, and has it run.
func (a *Async) waits(beside bool, method string) {
	a.gauge(1)
	group := groupOf(beside, method)
	a.calls.groups.Store(group, nil)
	a.queue.Notify([]string{group})
}

// storableOptions returns a copy of the options that can be stored in records.
func storableOptions(options map[string]string) map[string]string {
	kept := make(map[string]string, len(options))
	for name, value := range options {
		kept[storable(name)] = storable(value)
	}
	return kept
}

// storableHeader returns the headers of a request that a function receives when it runs later. It
// omits the header that requested the asynchronous call, and credentials, which must not be stored
// on disk.
func storableHeader(h http.Header) []*record.Header {
	h = withoutHops(h)
	for _, name := range []string{"Prefer", "Authorization", "Cookie"} {
		h.Del(name)
	}
	kept := make([]*record.Header, 0, len(h))
	for name, values := range h {
		line := &record.Header{Name: storable(name)}
		for _, value := range values {
			line.Values = append(line.Values, storable(value))
		}
		kept = append(kept, line)
	}
	return kept
}

// idFor returns the id of a new invocation. Ids generated here begin with the partition, so that an
// id alone is enough to find the shard.
func (a *Async) idFor(c *call.Call) (string, error) {
	switch partition := strconv.FormatUint(uint64(a.cfg.Partition), 10); {
	case c.Group != "": // it may be longer than that of a caller
		return c.Invocation, nil
	case c.Invocation != "":
		return c.Invocation, CheckInvocationID(c.Invocation)
	case c.IdempotencyKey != "":
		sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s", c.Ref.ID, c.Method, c.IdempotencyKey))
		return partition + ".key-" + hex.EncodeToString(sum[:16]), nil
	default:
		id := partition + "." + cmp.Or(c.ID, a.cfg.Executor.cfg.NewID())
		return id, CheckInvocationID(id)
	}
}

// MaxInvocationID is the maximum length of an invocation id.
const MaxInvocationID = 128

// CheckInvocationID returns an error if an id chosen by a caller is invalid.
func CheckInvocationID(id string) error {
	ok := id != "" && len(id) <= MaxInvocationID
	for i := range len(id) {
		c := id[i]
		ok = ok && (c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == ':' || c == '-')
	}
	if !ok {
		return fault.New(fault.InvalidArgument, "invocation id %.140q: want 1 to %d characters of A-Z a-z 0-9 . _ : -", id, MaxInvocationID)
	}
	return nil
}

// sameRequest returns an error if the id is already used for a different request.
func sameRequest(known, inv *record.Invocation) error {
	if known.GetObject() != inv.GetObject() || known.GetFingerprint() != inv.GetFingerprint() || known.GetBulk().GetWhere() != inv.GetBulk().GetWhere() {
		return fault.New(fault.IdempotencyMismatch,
			"invocation %q was already submitted with another request; use a new id", known.GetId())
	}
	return nil
}

// Await returns the invocation once it has finished.
func (a *Async) Await(ctx context.Context, id string) (*record.Invocation, error) {
	ended := make(chan struct{})
	a.mu.Lock()
	a.awaited[id] = append(a.awaited[id], ended)
	a.mu.Unlock()
	defer a.forget(id, ended)
	// The state is read after the registration, so that an invocation that finishes in between is
	// not missed.
	inv, err := a.cfg.Shard.Invocation(ctx, id)
	if err != nil {
		return nil, err
	}
	if inv.GetState() != record.InvocationState_INVOCATION_STATE_PENDING {
		return inv, nil
	}
	select {
	case <-ended:
		return a.cfg.Shard.Invocation(ctx, id)
	case <-a.ctx.Done():
		return nil, a.alive()
	case <-ctx.Done():
		return nil, fault.Wrap(fault.CodeOf(ctx.Err()), context.Cause(ctx), "wait for the end of invocation %s", id)
	}
}

func (a *Async) forget(id string, ended chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var left []chan struct{}
	for _, ch := range a.awaited[id] {
		if ch != ended {
			left = append(left, ch)
		}
	}
	if len(left) == 0 {
		delete(a.awaited, id)
	} else {
		a.awaited[id] = left
	}
}

// Cancel cancels a pending or running invocation, so that it has no effect, and returns its
// resulting state. A finished invocation does not change.
func (a *Async) Cancel(ctx context.Context, id string) (*record.Invocation, error) {
	result, err := a.cfg.Shard.Do(ctx, &record.Command{Body: &record.Command_Cancel{Cancel: &record.Cancel{Invocation: id}}})
	if err != nil {
		return nil, err
	}
	a.gauge(-result.Count)
	a.mu.Lock()
	defer a.mu.Unlock()
	if stop := a.running[id]; stop != nil {
		stop(fault.New(fault.Cancelled, "invocation %s was cancelled", id))
	}
	a.wake(id)
	return result.Invocation, nil
}

// Runs reports whether an invocation runs: its turn has come, and it has not ended.
func (a *Async) Runs(id string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.running[id] != nil
}

// wake notifies the callers that wait for an invocation. The caller holds the lock.
func (a *Async) wake(id string) {
	for _, ch := range a.awaited[id] {
		close(ch)
	}
	delete(a.awaited, id)
}

// alive returns an error if the shard is being closed.
func (a *Async) alive() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return fault.New(fault.Unavailable, "shard %s/%d is stopping", a.cfg.Class, a.cfg.Partition)
	}
	return nil
}

// perform runs a waiting call. It returns the error Busy if the call must run again, and nil if it
// has ended or the shard is being closed.
func (a *Async) perform(ctx context.Context, waiting *record.Event) error {
	id := waiting.GetId()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	a.mu.Lock()
	a.running[id] = stop
	a.mu.Unlock()
	err := a.tryOnce(ctx, id)
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.running, id)
	if err == nil && a.ctx.Err() == nil {
		a.wake(id)
	}
	return err
}

// tryOnce runs an invocation once. It returns nil if there is nothing more to do for now: the
// invocation has finished, or the shard is being closed.
func (a *Async) tryOnce(ctx context.Context, id string) error {
	inv, err := a.cfg.Shard.Invocation(context.WithoutCancel(ctx), id)
	if fault.CodeOf(err) == fault.NoInvocation {
		return nil
	}
	if err != nil {
		return again(err)
	}
	if inv.GetState() != record.InvocationState_INVOCATION_STATE_PENDING {
		return nil
	}
	begun := time.Now()
	ctx = withTraceparent(ctx, inv.GetTraceparent())
	if inv.GetBulk() != nil {
		ended, err := a.cfg.Bulk(ctx, inv)
		a.gauge(-ended)
		return err
	}
	c := call.Call{
		ID: id, Ref: object.Ref{Class: a.cfg.Class, Partition: a.cfg.Partition, ID: inv.GetObject()}, Method: inv.GetMethod(),
		Payload: inv.GetPayload(), ContentType: inv.GetContentType(), Options: inv.GetOptions(), Invocation: id,
		Unique: inv.GetUnique(), Group: inv.GetGroup(), Depth: inv.GetDepth(), Caller: inv.GetCaller(), Client: inv.GetClient(),
		Subject: inv.GetSubject(), Issuer: inv.GetIssuer(), Rule: inv.GetRule(), Hops: inv.GetHops(),
	}
	c.Request = requestOf(inv.GetHeader())
	m, err := a.cfg.Method(c.Method)
	if err == nil && a.cfg.Admit != nil {
		err = a.cfg.Admit(&c)
	}
	if err == nil && m.Device {
		err = fault.New(fault.Conflict, "since this call was accepted, a deployment has given method %s of class %s to its devices; make the call again", m.Name, a.cfg.Class)
	}
	if err == nil {
		_, err = a.cfg.Executor.Invoke(ctx, a.cfg.Shard, m, c)
	}
	if ctx.Err() != nil {
		return nil // cancelled, which is already recorded; or left to the next process
	}
	if err == nil {
		a.gauge(-1)
		a.ended(inv, begun, nil)
		return nil
	}
	failure := fault.From(err)
	if failure.Code == fault.Busy || failure.Code == fault.Unavailable && !errors.Is(err, engine.ErrDamaged) {
		return again(err)
	}
	failed := failedCommand(ctx, &c, failure)
	failed.GetFailed().GetFailure().Input = inputOf(inv)
	result, err := a.cfg.Shard.Do(ctx, failed)
	if err != nil && ctx.Err() == nil {
		return again(err)
	}
	a.gauge(-result.Count)
	if result.Count > 0 { // else it was cancelled at that moment
		a.ended(inv, begun, failure)
	}
	return nil
}

func (a *Async) ended(inv *record.Invocation, begun time.Time, err error) {
	if a.cfg.OnEnd != nil {
		a.cfg.OnEnd(inv, time.Since(begun), err)
	}
}

// again returns the error for a call that must run again, which the outbox does not count as a
// failure.
func again(err error) error { return fault.Wrap(fault.Busy, err, "the call runs again") }
