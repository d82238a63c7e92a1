package odgm

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/invoke"
	"github.com/hpcclab/oaas-go/odgm/mailbox"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// WriteOptions describes the calls and triggers that led to a write.
type WriteOptions struct {
	// Chain lists the running calls on whose behalf the write is made.
	Chain call.Chain
	// Depth is the number of triggers that led to the write. It is ignored unless the chain proves
	// which method makes the write.
	Depth uint32
	// Hops is that of [call.Call].
	Hops uint32
	// Request identifies the write if its client repeats it when the answer is lost; else nil. See
	// [Requests]. Repeated is set from the second attempt on: if the first one has taken effect,
	// the grid only returns its result.
	Request  *record.Request
	Repeated bool
	// Via names the protocol of the write if its own subscribers have received what it puts. It is
	// in the changes, so that the protocol does not publish them again.
	Via string
	// Client is the name of the client that makes the write, if it is known. The history has it.
	Client string
}

// Written is the result of a write.
type Written struct {
	Ref     object.Ref
	Version uint64
	// Created reports that the write created the object, and Existed that the object existed
	// before.
	Created, Existed bool
	// Deleted is the number of deleted entries.
	Deleted int
	// Life is that of [object.Meta].
	Life uint32

	timers int   // number of timers that existed before the write set or cancelled them
	due    int64 // next call of the timer that the write set, if it was repeated
}

// Write applies a change to an object atomically. It waits for methods running on the object.
func (g *Grid) Write(ctx context.Context, t Target, change object.Change, opt WriteOptions) (Written, error) {
	p, ref, err := g.locate(t)
	if err != nil {
		return Written{}, err
	}
	if err := g.admitTriggers(change.Triggers); err != nil {
		return Written{}, err
	}
	if err := p.checkLife(change.Expect); err != nil {
		return Written{}, err
	}
	w, err := writeOf(ref, &change)
	if err == nil {
		err = p.fromDevice(w, &change)
	}
	if err != nil {
		return Written{}, err
	}
	return g.write(ctx, p, ref, w, opt)
}

// Delete deletes an object with its entries and triggers. It is not an error if the object does not
// exist; Written.Existed reports whether it did. An object with more entries than one write may
// change is deleted in several commits, so that other writes of its partition do not wait long.
func (g *Grid) Delete(ctx context.Context, t Target, expect object.Expect, opt WriteOptions) (Written, error) {
	p, ref, err := g.locate(t)
	if err != nil {
		return Written{}, err
	}
	if err := p.checkLife(expect); err != nil {
		return Written{}, err
	}
	return g.write(ctx, p, ref, &record.Write{Object: ref.ID, DeleteObject: true, Expect: expectOf(expect)}, opt)
}

// checkLife returns an error if a write expects a version of an object that was lost in a restart.
func (p *partition) checkLife(e object.Expect) error {
	if e.Life == 0 || e.Life == p.life {
		return nil
	}
	return fault.New(fault.VersionMismatch,
		"Version mismatch: the expected version is from before a restart, in which class %s lost its objects: read the object again", p.class)
}

// deleteInParts deletes an object that has too many entries for one commit. Other writes wait until
// the end, so that none is lost which comes after the condition was checked. The deletion goes on
// after the deadline, because it would leave half of an object.
func (g *Grid) deleteInParts(ctx context.Context, p *partition, ref object.Ref, w *record.Write, chain call.Chain) (Written, error) {
	turn, err := g.boxes.WriteAlone(ctx, ref, chain)
	if err != nil {
		return Written{}, err
	}
	defer turn.Done()
	w.InParts = true
	for deleted := 0; ; {
		result, err := p.shard.Do(ctx, &record.Command{Body: &record.Command_Write{Write: w}})
		if err != nil && deleted > 0 {
			err = fault.Wrap(fault.CodeOf(err), err, "%d entries of object %s are deleted, the others are not: delete it again", deleted, ref)
		}
		if err != nil {
			return Written{}, err
		}
		markWrote(turn, w)
		if deleted += result.Deleted; !result.More {
			return Written{Ref: ref, Life: p.life, Version: result.Version, Existed: result.Existed, Deleted: deleted}, nil
		}
		w.Expect, ctx = nil, context.WithoutCancel(ctx)
	}
}

// write waits for a turn in the object's mailbox and has the shard apply the command.
func (g *Grid) write(ctx context.Context, p *partition, ref object.Ref, w *record.Write, opt WriteOptions) (Written, error) {
	if err := g.setOrigin(ctx, p, w, opt); err != nil {
		return Written{}, err
	}
	if done, answered, err := p.answered(ctx, ref, w.GetExpect(), opt); answered || err != nil {
		return done, err
	}
	turn := &mailbox.Turn{}
	if !byDevice(w) {
		var err error
		if turn, err = g.boxes.Write(ctx, ref, opt.Chain); err != nil {
			return Written{}, err
		}
	}
	defer turn.Done()
	result, err := p.shard.Do(ctx, &record.Command{Body: &record.Command_Write{Write: w}})
	if err != nil {
		return Written{}, err
	}
	if result.More {
		turn.Done()
		return g.deleteInParts(ctx, p, ref, w, opt.Chain)
	}
	markWrote(turn, w)
	return Written{
		Ref: ref, Life: p.life, Version: result.Version, Created: result.Created, Existed: result.Existed, Deleted: result.Deleted, timers: result.Timers,
	}, nil
}

// setOrigin sets what is known about a write and its caller.
func (g *Grid) setOrigin(ctx context.Context, p *partition, w *record.Write, opt WriteOptions) error {
	w.Traceparent, w.Request, w.Via, w.Client = traceparent(ctx), opt.Request, opt.Via, opt.Client
	w.Hops = max(opt.Hops, g.executor.Hops(opt.Chain))
	if w.Caller == "" {
		w.Caller = external
	}
	if opt.Depth == 0 && (len(opt.Chain) == 0 || p.shard.ClassConfig().GetHistory() == nil) {
		return nil // nobody asks for the caller
	}
	hop, proven, err := g.executor.Caller(opt.Chain)
	if err == nil && proven {
		w.Depth, w.Caller, w.Client = opt.Depth, callerOf(hop), ""
	}
	return err
}

// markWrote records the changes of a write in the turns of the methods inside which it ran.
func markWrote(turn *mailbox.Turn, w *record.Write) {
	if !turn.Inner() {
		return
	}
	keys := make([]string, 0, len(w.GetPuts())+len(w.GetDeletes()))
	for _, put := range w.GetPuts() {
		keys = append(keys, put.GetKey())
	}
	for _, t := range w.GetTimers() {
		keys = append(keys, invoke.TimerKey(t.GetName()))
	}
	turn.Wrote(append(keys, w.GetDeletes()...), w.GetDeleteObject())
}

// writeOf checks a change and returns the command for it, with normalized keys. A key that occurs
// twice is refused, because the puts and deletes of a batch have no order.
func writeOf(ref object.Ref, change *object.Change) (*record.Write, error) {
	if err := shard.CheckEntries(ref.ID, len(change.Puts)+len(change.Deletes)); err != nil { // before more memory is used
		return nil, err
	}
	triggers, err := normalTriggers(change.Triggers)
	if err != nil {
		return nil, err
	}
	w := &record.Write{
		Object: ref.ID, Expect: expectOf(change.Expect), Triggers: triggers, Merge: change.Merge, NoCreate: change.NoCreate,
		Puts: make([]*record.Put, 0, len(change.Puts)), DeletedAt: change.DeletedAt,
	}
	var seen map[string]bool
	if len(change.Puts)+len(change.Deletes) > 1 {
		seen = make(map[string]bool, len(change.Puts)+len(change.Deletes))
	}
	normal := func(key string) (string, error) {
		normal, err := object.NormalizeKey(key)
		if err == nil && seen[normal] {
			err = fault.New(fault.InvalidArgument, "duplicate entry key %q in one write of object %s", normal, ref)
		}
		if seen != nil {
			seen[normal] = true
		}
		return normal, err
	}
	for _, put := range change.Puts {
		key, err := normal(put.Key)
		if err != nil {
			return nil, err
		}
		stored := &record.Put{Key: key, Data: put.Data, Type: put.Type}
		if put.Measured != 0 {
			stored.Device = &record.DeviceValue{Measured: put.Measured}
		}
		w.Puts = append(w.Puts, stored)
	}
	for _, key := range change.Deletes {
		key, err := normal(key)
		if err != nil {
			return nil, err
		}
		w.Deletes = append(w.Deletes, key)
	}
	return w, nil
}

// normalTriggers returns the triggers of an object with the keys of entries as they are stored.
func normalTriggers(given *oprc.ObjectEvent) (*oprc.ObjectEvent, error) {
	if len(given.GetDataTrigger()) == 0 {
		return given, nil
	}
	normal := proto.CloneOf(given)
	normal.DataTrigger = make(map[string]*oprc.DataTrigger, len(given.DataTrigger))
	for key, trigger := range given.DataTrigger {
		key = strings.ToLower(key)
		if normal.DataTrigger[key] != nil {
			return nil, fault.New(fault.InvalidArgument, "duplicate entry %q among the triggers of an object; keys are not case-sensitive", key)
		}
		normal.DataTrigger[key] = trigger
	}
	return normal, nil
}

func expectOf(e object.Expect) *record.Expect {
	if e == (object.Expect{}) {
		return nil
	}
	return &record.Expect{Version: e.Version, Absent: e.Absent, Present: e.Present}
}

// ShardStats holds statistics of one partition.
type ShardStats struct {
	Class     string
	Partition uint32
	// Objects is the number of existing objects, Outbox that of the events still to be delivered,
	// and DeadLetters that of the events that could not be delivered.
	Objects, Outbox, DeadLetters uint64
	// Bytes is the approximate size of the engine's data, on disk or in memory.
	Bytes int64
}

// Stats returns the statistics of all partitions, sorted by class and partition.
func (g *Grid) Stats(ctx context.Context) ([]ShardStats, error) {
	var all []ShardStats
	for _, spec := range g.Classes() {
		c, err := g.class(spec.Name)
		if fault.CodeOf(err) == fault.NoClass || c != nil && c.damaged != nil {
			continue // undeployed in the meantime, or without partitions
		}
		if err != nil {
			return nil, err
		}
		for _, p := range c.partitions {
			s, err := p.shard.Stats(ctx)
			if err != nil {
				return nil, err
			}
			all = append(all, ShardStats{
				Class: p.class, Partition: p.number, Objects: s.Objects, Outbox: s.Outbox, DeadLetters: s.DeadLetters, Bytes: s.Bytes,
			})
		}
	}
	return all, nil
}

// traceparent returns the W3C traceparent of the span in ctx, or "".
func traceparent(ctx context.Context) string {
	span := trace.SpanContextFromContext(ctx)
	if !span.IsValid() {
		return ""
	}
	return "00-" + span.TraceID().String() + "-" + span.SpanID().String() + "-" + span.TraceFlags().String()
}
