package endpoint

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
)

const (
	// maxAsked is the maximum number of queries to devices that wait for an answer.
	maxAsked = 1024
	// answerTime is how long a device can take if its method has no timeout.
	answerTime = 10 * time.Minute
)

// parameterID has the id of a call in the query to a device.
const parameterID = "id"

// ask sends an open call to the device as a query too, for devices that have a queryable for the
// method, and writes the reply as their answer. Without a queryable, the query ends at once.
func (c *class) ask(ctx context.Context, id, entry string, payload []byte) {
	method, call, _ := strings.Cut(strings.TrimPrefix(entry, object.Call), ":")
	key, err := zenoh.NewKeyExpr(device.Address{Class: c.name, Object: id, Key: object.Call + method}.String())
	if err != nil {
		return
	}
	select {
	case c.e.asked <- struct{}{}:
	default:
		c.e.ignored(key, fault.New(fault.Busy, "%d queries to devices wait for an answer, which is the limit; the device has got the call only as a publication", maxAsked))
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.spec.Load().Methods[method].Timeout, answerTime))
	// The query is sent here, so that the device gets its calls in their order.
	replies, err := c.e.session.Get(ctx, key, zenoh.Parameters(parameterID+"="+call), nil, &zenoh.GetOptions{
		Target: zenoh.QueryTargetAll, Consolidation: zenoh.ConsolidationNone, Timeout: answerTime, Payload: payload, AllowedDestination: zenoh.LocalityRemote,
		Attachment: keys.EncodeAttachment(map[string]string{keys.Version: "0"}), // by which other grids know that it is not for them
	})
	begun := err == nil && c.e.begin(func() { // without a connection, the publication waits for one
		defer func() { <-c.e.asked }()
		defer cancel()
		answer, ok := answerIn(replies)
		if !ok {
			return
		}
		answer.Key += method + ":" + call
		c.do(key, "answer", "", nil, func(ctx context.Context) error {
			t := odgm.Target{Class: c.name, Partition: odgm.AnyPartition, ID: id}
			_, err := c.e.grid.Write(auth.With(ctx, auth.Platform), t, object.Change{Puts: []object.Entry{answer}}, odgm.WriteOptions{})
			return err
		})
	})
	if !begun {
		cancel()
		<-c.e.asked
	}
}

// answerIn returns the first reply of a device to a call, with the beginning of its entry's key.
func answerIn(replies <-chan zenoh.Reply) (answer object.Entry, ok bool) {
	for reply := range replies {
		refused, isError := errors.AsType[*zenoh.ReplyError](reply.Err())
		switch {
		case !isError:
			return object.Entry{Key: object.Result, Data: reply.Sample().Payload()}, true
		case refused.Unwrap() == nil:
			return object.Entry{Key: object.Error, Data: refused.Payload()}, true
		}
	}
	return answer, false
}
