package rule

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// objects writes entries and calls methods over Zenoh, with queries, which unlike publications have
// an answer.
type objects struct{ session *zenoh.Session }

var errNoAnswer = errors.New("is its class deployed, and is the grid connected to this router?")

// changeOf returns the entries that a payload at an address stands for.
func changeOf(address string, payload []byte) (object.Change, error) {
	at, err := device.Parse(address)
	if err != nil {
		return object.Change{}, err
	}
	return at.Change(payload, time.Time{})
}

// write writes entries as a device does that has measured them at the time of the action. The
// object is made if it does not exist.
func (o objects) write(ctx context.Context, a *Action) error {
	payload := a.Event.Data
	at, err := device.Parse(a.Address)
	if err != nil {
		return err
	}
	_, err = o.ask(ctx, a, at.String(), append([]byte{}, payload...), map[string]string{ // nil would be a question
		keys.Time: a.Event.Time.UTC().Format(time.RFC3339Nano),
	})
	if fault.CodeOf(err) != fault.NoObject {
		return err
	}
	// At such an address, only objects of classes with devices are made.
	change, err := at.Change(payload, time.Time{})
	if err != nil || len(change.Puts) == 0 {
		return err // an object that does not exist has no entries
	}
	values := map[string]*oprc.ValData{}
	for _, e := range change.Puts {
		values[e.Key] = &oprc.ValData{Data: e.Data}
	}
	_, err = o.send(ctx, a, keys.In(at.Class, keys.Any).Set(at.Object), &oprc.ObjData{
		Metadata: &oprc.ObjMeta{ClsId: at.Class, ObjectId: &at.Object}, Entries: values,
	}, nil)
	return err
}

// call calls a method. Calls with the same id take effect once. A method that a device runs has
// been called when the call is stored, as by triggers: the device may be asleep for longer than any
// attempt lasts.
func (o objects) call(ctx context.Context, a *Action, id string) error {
	m, err := methodOf(a.Address)
	if err != nil {
		return err
	}
	k := keys.In(m.class, keys.Any)
	var request proto.Message = &oprc.ObjectInvocationRequest{ClsId: m.class, FnId: m.name, ObjectId: &m.object, Payload: a.Event.Data}
	if m.object == "" {
		k = keys.Of(m.class, 0) // a stateless function belongs to no partition
		request = &oprc.InvocationRequest{ClsId: m.class, FnId: m.name, Payload: a.Event.Data}
	}
	reply, err := o.send(ctx, a, k.Invoke(m.object, m.name), request, map[string]string{
		keys.IdempotencyKey: id, keys.ContentType: a.Event.DataContentType, keys.Stored: "true",
	})
	if errors.Is(err, errNoAnswer) {
		return cmp.Or(o.lacks(ctx, a, m), err)
	}
	if err != nil {
		return err
	}
	var answer oprc.InvocationResponse
	if err := proto.Unmarshal(reply.Payload(), &answer); err != nil {
		return fault.Wrap(fault.BadReply, err, "call %s", a.Address)
	}
	if answer.GetStatus() == oprc.ResponseStatus_OKAY {
		return nil
	}
	code := fault.FunctionError
	if known, err := keys.DecodeAttachment(reply.Attachment()); err == nil && known[keys.Code] != "" {
		code = fault.Code(known[keys.Code])
	}
	return fault.New(code, "call %s: %s", a.Address, strings.TrimSpace(string(answer.GetPayload())))
}

// lacks returns an error if a grid has the class of a method, but not the method. Nobody answers
// such a call, just as if the grid were away.
func (o objects) lacks(ctx context.Context, a *Action, m method) error {
	reply, err := o.ask(ctx, a, keys.Of(m.class, 0).Capabilities(keys.Any).String(), nil, nil)
	if err != nil {
		return nil //nolint:nilerr // the grid is away
	}
	list, kind := keys.Methods, "method %q of objects"
	if m.object == "" {
		list, kind = keys.Functions, "stateless method %q"
	}
	known, _ := keys.DecodeAttachment(reply.Attachment()) // grids of earlier releases attach nothing
	text, told := known[list]
	if names := strings.Fields(text); told && !slices.Contains(names, m.name) {
		return fault.New(fault.NoFunction, "call %s: class %s has no "+kind+"; it has: %s", a.Address, m.class, m.name, cmp.Or(strings.Join(names, ", "), "none"))
	}
	return nil
}

// send sends a message of OaaS-RS as a query, and returns the first reply.
func (o objects) send(ctx context.Context, a *Action, k keys.Key, m proto.Message, beside map[string]string) (zenoh.Sample, error) {
	payload, err := proto.MarshalOptions{}.MarshalAppend([]byte{}, m)
	if err != nil {
		return zenoh.Sample{}, fault.Wrap(fault.Internal, err, "encode the request")
	}
	return o.ask(ctx, a, k.String(), payload, beside)
}

// ask sends a query in the trace of an action, and returns its first reply.
func (o objects) ask(ctx context.Context, a *Action, key string, payload []byte, beside map[string]string) (zenoh.Sample, error) {
	expr, err := zenoh.NewKeyExpr(key)
	if err != nil {
		return zenoh.Sample{}, fault.Wrap(fault.InvalidArgument, err, "address")
	}
	attached := map[string]string{
		keys.Code:  "", // asks for the codes of errors
		keys.Depth: strconv.FormatUint(uint64(a.depth), 10),
	}
	if a.traceparent != "" {
		attached[keys.Traceparent] = a.traceparent
	}
	for name, value := range beside {
		if value != "" {
			attached[name] = value
		}
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	options := &zenoh.GetOptions{Consolidation: zenoh.ConsolidationNone, Payload: payload, Attachment: keys.EncodeAttachment(attached)}
	if deadline, ok := ctx.Deadline(); ok {
		options.Timeout = max(time.Until(deadline), time.Millisecond)
	}
	replies, err := o.session.Get(ctx, expr, "", nil, options)
	if err != nil {
		return zenoh.Sample{}, fault.Wrap(fault.Unavailable, err, "ask %s", key)
	}
	reply, some := <-replies
	if !some {
		return zenoh.Sample{}, fault.Wrap(fault.Unavailable, errNoAnswer, "no grid answers for %s", key)
	}
	if err := reply.Err(); err != nil {
		return zenoh.Sample{}, replyError(key, err)
	}
	return reply.Sample(), nil
}

func replyError(key string, err error) error {
	reply, ok := errors.AsType[*zenoh.ReplyError](err)
	if !ok || reply.Unwrap() != nil {
		return fault.Wrap(fault.Unavailable, err, "ask %s", key)
	}
	code := fault.Code(reply.Encoding().Schema())
	if code == "" {
		code = fault.Internal // of a grid that knows no codes
	}
	return fault.New(code, "%s: %s", key, reply.Payload())
}
