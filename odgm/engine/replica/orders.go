package replica

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hpcclab/oaas-go/api/fault"
)

// leaveTime is how long the grid of a leader may take to finish its work before another member
// leads.
const leaveTime = 10 * time.Second

// handOvers is how often a leader tries to hand the leadership over; raft gives up soon if the
// election is slow.
const handOvers = 5

// order is what one member asks another one to do.
type order struct {
	// HandOver is the member that is to lead instead of the one that gets the order.
	HandOver string `json:"handOver,omitempty"`
	// Drained is whether the member that gets the order is to be kept from leading.
	Drained bool `json:"drained,omitempty"`
}

// refusal is the answer to an order: empty, or the reason why nothing has changed.
type refusal struct {
	Code    fault.Code `json:"code,omitempty"`
	Message string     `json:"message,omitempty"`
}

// orderTime limits how long an order over HTTP may take.
const orderTime = 30 * time.Second

// Order carries out an order to a member as it comes over HTTP, such as "POST lead". Want says in
// the error for any other what there is.
func (m *Member) Order(ctx context.Context, name, what, want string) error {
	ctx, cancel := context.WithTimeout(ctx, orderTime)
	defer cancel()
	switch what {
	case "POST lead":
		return m.MakeLeader(ctx, name)
	case "POST drain":
		return m.Drain(ctx, name, true)
	case "DELETE drain":
		return m.Drain(ctx, name, false)
	}
	return fault.New(fault.NotFound, "%s of member %s: want %s", what, name, want)
}

// MakeLeader makes a member lead, and returns when it does. It can be called on any member.
func (m *Member) MakeLeader(ctx context.Context, name string) error {
	if err := m.known(name); err != nil {
		return err
	}
	for asked := false; ; asked = true {
		all := m.Status(ctx)
		leader := LeaderOf(all)
		at := slices.IndexFunc(all, func(s Status) bool { return s.Name == name })
		if at < 0 {
			return fault.New(fault.NotFound, "member %s was removed", name)
		}
		to := all[at]
		behind := slices.ContainsFunc(all, func(s Status) bool { return s.Name == leader && to.Applied+tolerated < s.Applied })
		switch {
		case leader == name:
			return nil
		case leader == "" && asked: // it is being elected
		case to.ID == "":
			return fault.New(fault.Unavailable, "member %s does not answer", name)
		case to.Drained:
			return fault.New(fault.Conflict, "member %s is drained, so it does not lead", name)
		case to.Unreachable:
			return fault.New(fault.Unavailable, "clients cannot reach member %s", name)
		case leader == "":
			return fault.New(fault.Unavailable, "no member leads")
		case behind:
			return fault.New(fault.Unavailable, "member %s has not received all data yet", name)
		default:
			if err := m.order(ctx, leader, order{HandOver: name}); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return fault.Wrap(fault.DeadlineExceeded, ctx.Err(), "member %s does not lead yet", name)
		case <-time.After(m.cfg.Patience / 10):
		}
	}
}

// Drain keeps a member from leading, until it is restarted or Drain is called with on = false. If
// it leads, it hands the leadership over first; if no other member is able to lead, nothing
// changes. A drained member still decides, so it can be elected while others lack data; then it
// hands the leadership over as soon as possible. It can be called on any member.
func (m *Member) Drain(ctx context.Context, name string, on bool) error {
	if err := m.known(name); err != nil {
		return err
	}
	return m.order(ctx, name, order{Drained: on})
}

// LeaderOf returns the name of the member that leads, or "".
func LeaderOf(all []Status) (name string) {
	term := uint64(0)
	for _, s := range all { // one that was cut off may believe that it still leads
		if s.Leader == s.Name && (name == "" || s.Term > term) {
			name, term = s.Name, s.Term
		}
	}
	return name
}

func (m *Member) known(name string) error {
	if _, known := m.peer(name); known {
		return nil
	}
	var names []string
	for _, p := range m.list.Load().peers {
		names = append(names, p.Name)
	}
	return fault.New(fault.NotFound, "there is no member %q; members are: %s", name, strings.Join(names, ", "))
}

// order has a member carry out an order.
func (m *Member) order(ctx context.Context, name string, o order) error {
	if name == m.cfg.Name {
		return m.obey(ctx, o)
	}
	to, _ := m.peer(name)
	conn, err := m.wire.connect(ctx, to.Address, forOrders)
	if err != nil {
		return fault.Wrap(fault.Unavailable, err, "member %s does not answer", name)
	}
	defer conn.Close()                                                           //nolint:errcheck // the answer is complete
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) }) //nolint:errcheck // it ends a read
	defer stop()
	var no refusal
	if err := errors.Join(json.NewEncoder(conn).Encode(o), json.NewDecoder(conn).Decode(&no)); err != nil {
		return fault.Wrap(fault.Unavailable, err, "member %s has not confirmed the order", name)
	}
	if no.Message != "" {
		return fault.New(no.Code, "%s", no.Message)
	}
	return nil
}

// takeOrder reads an order from a connection, carries it out and answers.
func (m *Member) takeOrder(conn net.Conn) {
	var o order
	if json.NewDecoder(conn).Decode(&o) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*leaveTime)
	defer cancel()
	var no refusal
	if err := m.obey(ctx, o); err != nil {
		f := fault.From(err)
		no = refusal{f.Code, f.Message}
	}
	_ = json.NewEncoder(conn).Encode(no) // the client may have disconnected
}

func (m *Member) obey(ctx context.Context, o order) error {
	if o.HandOver != "" {
		return m.handOver(ctx, o.HandOver)
	}
	if !o.Drained || m.raft.State() != raft.Leader {
		m.drained.Store(o.Drained)
		return nil
	}
	to := m.successor(m.askAll(ctx), able)
	if to == "" {
		return fault.New(fault.Unavailable, "member %s leads, and no other one is able to", m.cfg.Name)
	}
	if err := m.handOver(ctx, to); err != nil {
		return err
	}
	m.drained.Store(true)
	return nil
}

// isCutOff reports whether clients have not reached this member for so long that another one is to
// lead. When the network of all members restarts, one of them is connected a little earlier, which
// is no reason to interrupt the grid.
func (m *Member) isCutOff() bool {
	if m.cfg.Reachable() {
		m.cutOff = time.Time{}
	} else if m.cutOff.IsZero() {
		m.cutOff = time.Now()
	}
	return !m.cutOff.IsZero() && time.Since(m.cutOff) > 4*m.cfg.Patience
}

// The conditions for a successor.
func able(s Status) bool      { return !s.Drained && !s.Unreachable }
func reachable(s Status) bool { return !s.Unreachable }
func anybody(Status) bool     { return true }

// yield hands the leadership over if this member is drained, is to leave the group, or is not
// reached by clients.
func (m *Member) yield(ctx context.Context, replies []reply) {
	cutOff := m.isCutOff()
	if !m.drained.Load() && !m.leaves && !cutOff {
		return
	}
	to := m.successor(replies, able)
	if to == "" && cutOff {
		to = m.successor(replies, reachable)
	}
	if to == "" && m.leaves {
		to = m.successor(replies, anybody)
	}
	if to != "" {
		if err := m.handOver(ctx, to); err != nil && ctx.Err() == nil {
			m.log.Warn("this member cannot hand the leadership over yet", "to", to, "error", err)
		}
	}
}

// successor returns a member that stays, fits, and can lead instead of this one, or "". Those that
// have most are first. One that lacks much cannot lead soon, and the grid would stop in vain.
func (m *Member) successor(replies []reply, fits func(Status) bool) (name string) {
	applied, own := uint64(0), m.appliedWhenAsked(replies)
	for _, r := range replies {
		s := r.status
		if r.err == nil && s.Name != m.cfg.Name && s.Voter && !r.peer.Leaving && fits(s) && s.Applied > applied && s.Applied+tolerated >= own {
			name, applied = s.Name, s.Applied
		}
	}
	return name
}

// handOver makes another member lead instead of this one, after the grid has finished its work.
func (m *Member) handOver(ctx context.Context, name string) error {
	if !m.handing.CompareAndSwap(false, true) {
		return fault.New(fault.Conflict, "member %s is already handing the leadership over", m.cfg.Name)
	}
	defer m.handing.Store(false)
	voters := m.voters()
	at := slices.IndexFunc(voters, func(s raft.Server) bool { return nameOf(s.ID) == name })
	switch {
	case m.raft.State() != raft.Leader:
		return fault.New(fault.Unavailable, "member %s no longer leads", m.cfg.Name)
	case at < 0:
		return fault.New(fault.Unavailable, "member %s has not received all data yet", name)
	}
	if err := m.awaitLog(ctx, voters[at]); err != nil { // else the grid would stop in vain
		return err
	}
	m.mu.Lock()
	term := m.term
	m.mu.Unlock()
	if term != nil {
		term.askToLeave()
		select {
		case <-term.ctx.Done():
		case <-time.After(leaveTime):
		case <-ctx.Done():
		}
		term.end(ErrNotLeading)
	}
	var err error
	for range handOvers {
		if err := m.awaitLog(ctx, voters[at]); err != nil {
			return err
		}
		if err = m.raft.LeadershipTransferToServer(voters[at].ID, voters[at].Address).Error(); err == nil || m.raft.State() != raft.Leader {
			return nil
		}
	}
	return fault.Wrap(fault.Unavailable, err, "member %s is not able to lead", name)
}

// awaitLog returns when another member has the entries that this one has now, or an error after a
// while. Raft must not hand over to a member that takes no entries: it would refuse all commits
// until that one does, and for good if another one leads meanwhile.
func (m *Member) awaitLog(ctx context.Context, other raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, m.answerTime())
	defer cancel()
	last, lastTerm := m.last()
	for m.raft.State() == raft.Leader {
		s, err := m.wire.ask(ctx, nil, string(other.Address), everything)
		if err == nil && (s.Applied >= last || s.LastTerm == lastTerm && s.Last >= last) {
			break
		}
		select {
		case <-ctx.Done():
			return fault.New(fault.Unavailable, "member %s has not received all data yet", nameOf(other.ID))
		case <-time.After(m.cfg.Patience / 100):
		}
	}
	return nil
}
