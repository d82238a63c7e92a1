package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// news is what a grid says about the activities in its log, as JSON.
type news struct {
	// Log is a name that no other log has, also none of the same node after a restart.
	Log        string              `json:"log"`
	Activities []activity.Activity `json:"activities"`
}

const (
	// newsPause is the time from one publication of news to the next. The log keeps what happens
	// meanwhile.
	newsPause = 100 * time.Millisecond
	// mostNews is the number of activities that are published at once. People cannot read more, and a
	// hundred busy grids would keep a gateway from its work.
	mostNews = 100
)

// offerActivity answers questions about the past of the log and, until ctx is done, publishes what
// happens while somebody subscribes to it.
func (s *Server) offerActivity(ctx context.Context) (*zenoh.Queryable, error) {
	key, err := activityKey(s.node)
	if err != nil {
		return nil, err
	}
	log := fmt.Sprintf("%s %d", s.node, time.Now().UnixNano())
	// The newest are lost if the network is busy: it has more important things to carry.
	publisher, err := s.session.DeclarePublisher(ctx, key, &zenoh.PublisherOptions{CongestionControl: zenoh.CongestionControlDrop})
	if err != nil {
		return nil, err
	}
	watched, err := publisher.DeclareMatchingListener(zenoh.NewRingChannel[zenoh.MatchingStatus](1))
	if err != nil {
		return nil, err
	}
	s.follows.Go(func() {
		defer publisher.Drop()
		defer s.grid.Log.Watched.Store(false)
		s.publishActivity(ctx, watched.Handler(), func(latest []activity.Activity) {
			text, err := json.Marshal(news{log, latest})
			if err == nil {
				err = publisher.Put(ctx, text, nil)
			}
			if err != nil { // clients count what they miss
				s.log.Debug("publish activities", "error", err)
			}
		})
	})
	return s.session.DeclareQueryable(ctx, key, zenoh.Closure[*zenoh.Query]{Call: func(q *zenoh.Query) {
		text, err := json.Marshal(news{log, s.grid.Log.Past()})
		if err == nil {
			err = q.Reply(ctx, key, text, nil)
		}
		if err != nil { // the client has disconnected
			s.log.Debug("reply with activities", "error", err)
		}
	}}, nil)
}

// publishActivity passes what happens to publish while the log is watched, until ctx is done.
func (s *Server) publishActivity(ctx context.Context, watched <-chan zenoh.MatchingStatus, publish func([]activity.Activity)) {
	log, last := s.grid.Log, uint64(0)
	var more <-chan struct{} // nil while nobody watches
	for {
		select {
		case <-ctx.Done():
			return
		case now, open := <-watched:
			if !open {
				return // the session is closed
			}
			log.Watched.Store(now.Matching)
		case <-more:
			select {
			case <-time.After(newsPause):
			case <-ctx.Done():
				return
			}
		}
		if more = nil; !log.Watched.Load() {
			continue
		}
		var latest []activity.Activity
		if latest, more = log.Since(last); len(latest) > 0 {
			latest = latest[max(len(latest)-mostNews, 0):]
			latest[0].Missed = latest[0].Seq - last - 1
			last = latest[len(latest)-1].Seq
			publish(latest)
		}
	}
}

// pastTime is how long grids may take to say what has happened. Those that do not answer, as they hang or
// are of an earlier release, only delay the others by that.
const pastTime = time.Second

// Activity returns a log of what happens in all grids, also in those that begin to serve later. It
// begins with what they have kept, and grows until ctx is done, or not at all unless follow is set.
func (c *Client) Activity(ctx context.Context, follow bool) (*activity.Log, error) {
	key, err := activityKey("*")
	if err != nil {
		return nil, err
	}
	t := &tail{last: map[string]uint64{}, read: func(payload zenoh.ZBytes) (n news, ok bool) {
		if err := json.Unmarshal(payload, &n); err != nil {
			c.log.Warn("activities do not decode", "error", err)
			return n, false
		}
		return n, true
	}}
	if follow { // before the past is read, so that nothing is between the two
		subscriber, err := c.session.DeclareSubscriber(ctx, key, zenoh.Closure[zenoh.Sample]{Call: func(s zenoh.Sample) { t.add(s.Payload()) }}, nil)
		if err != nil {
			return nil, unavailable("follow what happens: %v", err)
		}
		context.AfterFunc(ctx, subscriber.Drop)
	}
	replies, err := c.session.Get(ctx, key, "", nil, &zenoh.GetOptions{Target: zenoh.QueryTargetAll, Consolidation: zenoh.ConsolidationNone, Timeout: pastTime})
	if err != nil {
		c.log.Debug("read past activities", "error", err) // there is no connection, which may come back
		replies = nil
	}
	t.begin(replies)
	return &t.log, nil
}

// tail merges the logs of several grids.
type tail struct {
	log  activity.Log
	read func(zenoh.ZBytes) (news, bool)

	mu    sync.Mutex
	begun bool
	early []news            // came before the past
	last  map[string]uint64 // number of the last activity of each log
}

// add adds what a grid has published.
func (t *tail) add(payload zenoh.ZBytes) {
	n, ok := t.read(payload)
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !ok:
	case t.begun:
		t.addAll(t.take(n))
	default:
		t.early = append(t.early, n)
	}
}

// begin adds the past of all grids, in the order of time, and then what they have published meanwhile.
func (t *tail) begin(replies <-chan zenoh.Reply) {
	var past []news
	if replies != nil {
		for r := range replies {
			if !r.IsOk() {
				continue
			}
			if n, ok := t.read(r.Sample().Payload()); ok {
				past = append(past, n)
			}
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []activity.Activity
	for _, n := range append(past, t.early...) {
		all = append(all, t.take(n)...)
	}
	slices.SortStableFunc(all, func(a, b activity.Activity) int { return a.Time.Compare(b.Time) })
	t.addAll(all[max(len(all)-activity.Kept, 0):])
	t.begun, t.early = true, nil
}

// take returns the activities that are new, and notes how many before them were lost. The caller holds
// mu.
func (t *tail) take(n news) []activity.Activity {
	last, known := t.last[n.Log]
	fresh := n.Activities[:0]
	for _, a := range n.Activities {
		if known && a.Seq <= last {
			continue
		}
		if known { // otherwise, it is what the grid has left out
			a.Missed = a.Seq - last - 1
		}
		fresh, last, known = append(fresh, a), a.Seq, true
	}
	t.last[n.Log] = last
	return fresh
}

func (t *tail) addAll(list []activity.Activity) {
	for _, a := range list {
		t.log.Add(a)
	}
}
