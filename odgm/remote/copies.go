package remote

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/remote/message"
)

// CopyServer answers reads from a copy of a grid's data.
type CopyServer struct {
	// Age returns the time for which the copy may lack commits; known is false if there is no
	// limit.
	Age     func() (age time.Duration, known bool)
	Objects *odgm.Copy
	Logger  *slog.Logger
}

// lookForClasses is how often a CopyServer looks for classes that are new, or gone.
const lookForClasses = 2 * time.Second

// Run answers on a session until ctx is done.
func (s *CopyServer) Run(ctx context.Context, session *zenoh.Session) {
	declared := map[string]*declaredCopy{}
	ticker := time.NewTicker(lookForClasses)
	defer ticker.Stop()
	for {
		classes, err := s.Objects.Classes()
		for _, class := range classes {
			if declared[class] == nil && err == nil {
				declared[class], err = s.declare(ctx, session, class)
			}
		}
		for class, known := range declared {
			if !slices.Contains(classes, class) && err == nil {
				delete(declared, class)
				err = known.undeclare(ctx)
			}
		}
		if err != nil && ctx.Err() == nil {
			s.Logger.Warn("declare the classes of the copy; it is tried again", "error", err)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			for _, known := range declared {
				_ = known.undeclare(context.WithoutCancel(ctx)) // the session may be closed
			}
			return
		}
	}
}

// declaredCopy has the declarations for a class. The token shows clients that the class exists,
// also while no grid serves it.
type declaredCopy struct {
	queryable *zenoh.Queryable
	token     *zenoh.LivelinessToken
}

func (c *declaredCopy) undeclare(ctx context.Context) error {
	return errors.Join(c.token.Undeclare(ctx), c.queryable.Undeclare(ctx))
}

func (s *CopyServer) declare(ctx context.Context, session *zenoh.Session, class string) (*declaredCopy, error) {
	key, err := copyKey(class)
	existence, err2 := zenoh.NewKeyExpr(keys.Existence + class)
	if err = errors.Join(err, err2); err != nil {
		return nil, err
	}
	queryable, err := session.DeclareQueryable(ctx, key, zenoh.Closure[*zenoh.Query]{Call: func(q *zenoh.Query) {
		payload, err := proto.Marshal(s.answer(ctx, q.Payload()))
		if err == nil {
			err = q.Reply(ctx, q.KeyExpr(), payload, nil)
		}
		if err != nil {
			s.Logger.Debug("reply", "key", q.KeyExpr().String(), "error", err) // the client has disconnected
		}
	}}, &zenoh.QueryableOptions{Complete: true})
	if err != nil {
		return nil, err
	}
	token, err := session.Liveliness().DeclareToken(ctx, existence)
	if err != nil {
		return nil, errors.Join(err, queryable.Undeclare(ctx))
	}
	return &declaredCopy{queryable, token}, nil
}

func (s *CopyServer) answer(ctx context.Context, payload []byte) *message.Response {
	req, res := &message.Request{}, &message.Response{Age: -1}
	if age, known := s.Age(); known { // before the data is read
		res.Age = int64(age)
	}
	err := proto.Unmarshal(payload, req)
	if req.GetTimeout() > 0 { // the client then asks the grid
		var end context.CancelFunc
		ctx, end = context.WithTimeout(ctx, time.Duration(req.GetTimeout()))
		defer end()
	}
	if err != nil {
		err = fault.Wrap(fault.DecodeError, err, "request to a copy")
	} else {
		var reads bool
		if reads, err = read(ctx, s.Objects, req, res); !reads {
			err = fault.New(fault.InvalidArgument, "copies can only be read")
		}
	}
	if err != nil {
		res.Failure = failureOf(err)
	}
	return res
}

// stale implements odgm.StaleReads.
type stale struct {
	reads
	client *Client
	limit  time.Duration
	age    time.Duration
}

// copyPatience is how long a copy may take to answer, as a member may hang.
const copyPatience = 2 * time.Second

// Stale returns a reader for one request, which reads from any copy, also while no member leads. If
// none answers whose age is within the limit, it asks the grid itself.
func (c *Client) Stale(limit time.Duration) odgm.StaleReads {
	s := &stale{client: c, limit: limit}
	s.from = s
	return s
}

// Age implements odgm.StaleReads.
func (s *stale) Age() time.Duration { return s.age }

func (s *stale) askAbout(ctx context.Context, t odgm.Target, req *message.Request) (*message.Response, object.Ref, error) {
	res, answered, err := s.ask(ctx, t, req)
	if !answered {
		return s.client.askAbout(ctx, t, req)
	}
	m := res.GetObject().GetMeta()
	return res, object.Ref{Class: t.Class, Partition: m.GetPartition(), ID: m.GetId()}, err
}

func (s *stale) askPart(ctx context.Context, class string, partition int, req *message.Request) (*message.Response, error) {
	if res, answered, err := s.ask(ctx, odgm.Target{Class: class, Partition: partition}, req); answered {
		return res, err
	}
	return s.client.askPart(ctx, class, partition, req)
}

// ask asks a copy. If none has answered that is fresh enough, answered is false.
func (s *stale) ask(ctx context.Context, t odgm.Target, req *message.Request) (res *message.Response, answered bool, err error) {
	key, err := copyKey(t.Class)
	if err != nil {
		return nil, false, nil // the grid returns the proper error
	}
	req.Class, req.Partition, req.Object = t.Class, int32(t.Partition), t.ID
	asking, cancel := context.WithTimeout(ctx, copyPatience)
	defer cancel()
	res, err = s.client.query(asking, key, nil, req)
	if res == nil {
		return nil, false, nil
	}
	age := odgm.UnknownAge
	if res.GetAge() >= 0 {
		age = time.Duration(res.GetAge())
	}
	if age > s.limit {
		return nil, false, nil
	}
	s.age = max(s.age, age)
	return res, true, err
}
