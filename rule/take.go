package rule

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
)

// taker identifies this flow among those of all processes.
func (f *flow) taker() string { return f.e.process + "-" + f.queue.name }

// offer declares that messages can be passed to the rule with an answer, below [keys.Take].
func (f *flow) offer(ctx context.Context, r *Rule) (*zenoh.Queryable, error) {
	key, err := zenoh.NewKeyExpr(keys.Take + r.keys.expr.String())
	if err != nil {
		return nil, err
	}
	answer := func(q *zenoh.Query) { f.answer(q, r.keys.expr) } // by then, the rule may have no keys
	return f.e.cfg.Session.DeclareQueryable(ctx, key, zenoh.Closure[*zenoh.Query]{Call: answer}, nil)
}

// answer takes a message and answers when it is on disk or delivered, with the keys of the rule.
// Only senders of messages that can be taken later get an error; all others are counted, as for
// publications.
func (f *flow) answer(q *zenoh.Query, on zenoh.KeyExpr) {
	key, meant := strings.CutPrefix(q.KeyExpr().String(), keys.Take)
	beside, err := keys.DecodeAttachment(q.Attachment())
	if err != nil || !meant {
		return // it is not from a gateway
	}
	m := &Message{Key: key, Payload: q.Payload(), ID: beside[keys.MessageID], Time: time.Now()}
	if at, err := time.Parse(time.RFC3339Nano, beside[keys.Time]); err == nil {
		m.Time = at
	}
	if _, deleted := beside[keys.Deleted]; deleted {
		m.Payload = nil
	} else if m.Payload == nil {
		m.Payload = []byte{}
	}
	q.Hold()
	f.acceptOnce(m, func(err error) {
		go func() { // the caller commits for all rules, and the connection can be slow
			defer q.Drop()
			if err != nil && isBusy(err) {
				err = q.ReplyErr(q.Context(), []byte(err.Error()), &zenoh.ReplyErrOptions{
					Encoding: zenoh.EncodingZenohString.WithSchema(string(fault.CodeOf(err))),
				})
			} else {
				err = q.Reply(q.Context(), q.KeyExpr(), []byte(on.String()), &zenoh.ReplyOptions{
					Attachment: keys.EncodeAttachment(map[string]string{keys.Taker: f.taker()}),
				})
			}
			if err != nil {
				f.log.Debug("the sender of a message has gone", "key", m.Key, "error", err)
			}
		}()
	})
}

// has reports whether the flow has taken a publication already, as the attachment says.
func (f *flow) has(beside map[string]string) bool {
	return slices.Contains(strings.Fields(beside[keys.Taker]), f.taker())
}
