package replica

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// Status is what a member reports about itself.
type Status struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	// Term is raft's term, which only grows.
	Term uint64 `json:"term"`
	// Leader is the name of the member that leads, or empty if this member knows none.
	Leader string `json:"leader,omitempty"`
	// Group is the id of the group to which the copy belongs.
	Group string `json:"group,omitempty"`
	// Voter reports that this member decides, as it has received everything. With a majority of
	// those, the others go on.
	Voter bool `json:"voter"`
	// Role is what the member that leads counts this one as, whether or not it answers: a voter, a
	// learner, which only receives yet, or nothing. Only the answer of the leader has it.
	Role string `json:"role,omitempty"`
	// Applied is the index of the last entry with data in this member's copy.
	Applied uint64 `json:"applied"`
	// Member reports that this member belongs to a group, and HasData that it does not, but has
	// data of a grid without members.
	Member  bool `json:"member"`
	HasData bool `json:"hasData,omitempty"`
	// Wanted is this member's list of members.
	Wanted string `json:"wanted,omitempty"`
	// Revision is the number of this list, if it has one.
	Revision int64 `json:"revision,omitempty"`
	// Belongs has the ids of all members of the group, if this member leads.
	Belongs []string `json:"belongs,omitempty"`
	// Last and LastTerm are the index and raft's term of the last entry in the log.
	Last     uint64 `json:"last,omitempty"`
	LastTerm uint64 `json:"lastTerm,omitempty"`
	// Replaces has the ids of groups that were replaced by this one, separated by commas: see
	// Recover.
	Replaces string `json:"replaces,omitempty"`
	// Problem is the reason why no member leads, or why the members are not those that are wanted.
	Problem string `json:"problem,omitempty"`
	// Drained reports that this member does not lead, as long as another one is able to.
	Drained bool `json:"drained,omitempty"`
	// Unreachable reports that clients do not reach this member.
	Unreachable bool `json:"unreachable,omitempty"`
}

// status returns the status of this member.
func (m *Member) status() Status {
	_, leader := m.raft.LeaderWithID()
	m.mu.Lock()
	problem := m.problem
	m.mu.Unlock()
	last, lastTerm := m.last()
	list := m.list.Load()
	applied := m.machine.applied.Load() // before the term, so that the entry is of no later one
	return Status{
		Name: m.cfg.Name, ID: string(m.id), Term: m.raft.CurrentTerm(), Leader: nameOf(leader), Applied: applied,
		Member: m.raft.LastIndex() > 0, HasData: m.single, Group: m.machine.group(), Replaces: m.machine.text(replacedKey),
		Wanted: ListOf(list.peers), Revision: list.revision, Belongs: m.belongs(), Last: last, LastTerm: lastTerm, Problem: problem, Drained: m.drained.Load(),
		Unreachable: !m.cfg.Reachable(),
		Voter:       slices.ContainsFunc(m.voters(), func(s raft.Server) bool { return s.ID == m.id }),
	}
}

// answer answers a question of another member.
func (m *Member) answer(question byte) Status {
	if question == onlyTerm {
		return Status{ID: string(m.id), Term: m.raft.CurrentTerm()}
	}
	return m.status()
}

func (m *Member) wanted() string { return ListOf(m.list.Load().peers) }

// belongs returns the ids of all members, if this one leads.
func (m *Member) belongs() (ids []string) {
	future := m.raft.GetConfiguration()
	if m.raft.State() != raft.Leader || future.Error() != nil {
		return nil
	}
	for _, s := range future.Configuration().Servers {
		ids = append(ids, string(s.ID))
	}
	return ids
}

// ListOf returns a list of members as text, as it is in Status.Wanted.
func ListOf(peers []Peer) string {
	var all []string
	for _, p := range peers {
		text := p.Name + "=" + p.Address
		if p.Leaving {
			text = "-" + text
		}
		all = append(all, text)
	}
	return strings.Join(all, ",")
}

// ParsePeer returns a member from its text in a list: NAME=HOST:PORT, with a "-" before it if the
// member leaves.
func ParsePeer(text string) (Peer, error) {
	rest, leaving := strings.CutPrefix(text, "-")
	name, address, found := strings.Cut(rest, "=")
	if _, _, err := net.SplitHostPort(address); !found || name == "" || err != nil {
		return Peer{}, fmt.Errorf("member %q: want NAME=HOST:PORT", rest)
	}
	return Peer{Name: name, Address: address, Leaving: leaving}, nil
}

// learnPeers takes a newer list of members from another one. On a cluster, the agent of a node
// updates the list, and the members go on while it has failed.
func (m *Member) learnPeers(replies []reply) {
	for _, r := range replies {
		if own := m.list.Load().revision; r.err != nil || own == 0 || r.status.Revision <= own {
			continue
		}
		var peers []Peer
		for text := range strings.SplitSeq(r.status.Wanted, ",") {
			p, err := ParsePeer(text)
			if err != nil {
				m.log.Warn("a newer list of members cannot be read", "from", r.status.Name, "error", err)
				return
			}
			peers = append(peers, p)
		}
		m.log.Info("took a newer list of members", "from", r.status.Name, "members", len(peers))
		m.SetPeers(peers, r.status.Revision)
	}
}

// isLetGo reports whether a member leads the group, and this one does not belong to it any more.
func (m *Member) isLetGo(replies []reply) bool {
	return slices.ContainsFunc(replies, func(r reply) bool {
		s := r.status
		return r.err == nil && s.Group == m.machine.group() && len(s.Belongs) > 0 && !slices.Contains(s.Belongs, string(m.id))
	})
}

// last returns the index and raft's term of the last entry in the log.
func (m *Member) last() (index, term uint64) {
	if _, index = m.journal.bounds(); index > 0 {
		var l raft.Log
		if m.journal.GetLog(index, &l) == nil {
			return index, l.Term
		}
	}
	p, _ := m.machine.place() // a copy that cannot be read has nothing
	return p.Index, p.Term
}

// Status returns the status of all wanted members, and of those that still decide although they are
// not wanted. The latter, and members that do not answer, have no ID.
func (m *Member) Status(ctx context.Context) []Status {
	replies := m.askAll(ctx)
	all := make([]Status, len(replies))
	roles := m.roles()
	for i, reply := range replies {
		if reply.err == nil {
			all[i] = reply.status
		}
		all[i].Name, all[i].Role = reply.peer.Name, roles[reply.peer.Name]
		if all[i].Name == m.cfg.Name && all[i].Leader == m.cfg.Name && roles == nil {
			all[i].Leader = "" // it has lost the lead while the others were asked, so it knows no roles
		}
	}
	for _, v := range m.voters() {
		if name := nameOf(v.ID); !slices.ContainsFunc(replies, func(r reply) bool { return r.peer.Name == name }) {
			all = append(all, Status{Name: name, Voter: true, Role: roles[name]})
		}
	}
	return all
}

// The roles of members.
const (
	Voter   = "voter"
	Learner = "learner"
)

// roles returns the roles of all members by their names, if this one leads.
func (m *Member) roles() map[string]string {
	future := m.raft.GetConfiguration()
	if m.raft.State() != raft.Leader || future.Error() != nil {
		return nil
	}
	all := map[string]string{}
	for _, s := range future.Configuration().Servers {
		if all[nameOf(s.ID)] = Learner; s.Suffrage == raft.Voter {
			all[nameOf(s.ID)] = Voter
		}
	}
	return all
}

// tolerated is the number of entries that a member may lack and still be ready: under load, each of
// them lacks some.
const tolerated = 1024

// Ready returns an error if this member belongs to a group, but knows no leader or lacks much of
// what the leader has: then no other member should be stopped. A new member that waits for the
// others is ready, so that those can be started after it, and so is one that the group has let go.
func (m *Member) Ready(ctx context.Context) error {
	s := m.status()
	if !s.Member || m.letGo.Load() {
		return nil
	}
	address, leader := m.raft.LeaderWithID()
	if leader == "" {
		return errors.New(cmp.Or(s.Problem, "no member leads"))
	}
	if leader == m.id {
		return nil
	}
	if has, err := m.wire.ask(ctx, nil, string(address), everything); err == nil && has.Applied > s.Applied+tolerated {
		return fmt.Errorf("it has %d of %d entries", s.Applied, has.Applied)
	}
	return nil
}

type reply struct {
	peer   Peer
	status Status
	err    error
}

// answerTime is how long a member may take to answer.
func (m *Member) answerTime() time.Duration { return 4 * m.cfg.Patience }

// askAll asks all wanted members at the same time, and waits for answerTime at most.
func (m *Member) askAll(ctx context.Context) []reply {
	ctx, cancel := context.WithTimeout(ctx, m.answerTime())
	defer cancel()
	peers := m.list.Load().peers
	replies := make([]reply, len(peers))
	done := make(chan struct{})
	for i, p := range peers {
		replies[i].peer = p
		go func() { // ends with ctx
			defer func() { done <- struct{}{} }()
			if p.Name == m.cfg.Name {
				replies[i].status = m.status()
			} else {
				replies[i].status, replies[i].err = m.wire.ask(ctx, nil, p.Address, everything)
			}
		}()
	}
	for range peers {
		<-done
	}
	return replies
}

// newID returns the id of a member with a new folder.
func newID(name string) raft.ServerID { return raft.ServerID(name + "/" + newNumber()) }

// newNumber returns a random number as text.
func newNumber() string {
	var number [8]byte
	rand.Read(number[:]) //nolint:errcheck // never fails
	return hex.EncodeToString(number[:])
}

// nameOf returns the name of the member with an id, which is the name and a random number.
func nameOf(id raft.ServerID) string {
	name, _, _ := strings.Cut(string(id), "/")
	return name
}

// voters returns the members that decide, as raft knows them.
func (m *Member) voters() []raft.Server {
	future := m.raft.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(future.Configuration().Servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// leadsStill reports whether no other member has begun to lead in a later term of raft. A later
// leader has the votes of a majority, and members report the highest term for which they have
// voted. So if a majority reports this term, nobody has a later one. If a member reports a later
// one, outvoted is true.
func (m *Member) leadsStill(ctx context.Context, term uint64) (sure, outvoted bool) {
	voters := m.voters()
	terms := make(chan uint64, len(voters)) // 0 if a member does not answer
	enough := make(chan struct{})
	defer close(enough) // else a slow member would have a queue of all questions
	for _, v := range voters {
		if v.ID == m.id {
			terms <- m.raft.CurrentTerm()
			continue
		}
		go func() { // also goes on when a majority has answered; cancelling would cut the connection
			ctx, cancel := context.WithTimeout(ctx, m.cfg.Patience)
			defer cancel()
			if status, err := m.wire.ask(ctx, enough, string(v.Address), onlyTerm); err == nil && status.ID == string(v.ID) {
				terms <- status.Term
			} else {
				terms <- 0
			}
		}()
	}
	agreed := 0
	for range voters {
		switch reported := <-terms; {
		case reported > term:
			return false, true
		case reported == term:
			agreed++
		}
		if 2*agreed > len(voters) {
			return true, false
		}
	}
	return false, false
}

// keepMembers makes the wanted members the actual ones, one step at a time, until ctx is done.
func (m *Member) keepMembers(ctx context.Context) {
	ticker := time.NewTicker(m.cfg.Patience)
	defer ticker.Stop()
	for first := true; ; first = false {
		asked, list := time.Now(), m.list.Load()
		replies := m.askAll(ctx)
		m.fresh.observe(asked, replies, m.machine.applied.Load())
		m.heard.Store(&replies)
		if ctx.Err() != nil || m.isReplaced(replies) || m.isOutdated() {
			return
		}
		if first {
			close(m.asked)
		}
		m.learnPeers(replies)
		m.letGo.Store(m.isLetGo(replies))
		var problem string
		switch {
		case m.list.Load() != list: // the others in the list have not been asked
		case m.letGo.Load():
		case m.raft.LastIndex() == 0:
			problem = m.found(replies)
		case m.raft.State() == raft.Leader:
			problem = m.reconcile(replies)
			m.yield(ctx, replies)
		default:
			problem = m.lacking(replies)
		}
		m.setProblem(problem)
		m.limitLog()
		m.machine.syncNew()
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// setProblem sets the problem that the status shows, and logs it if it is new.
func (m *Member) setProblem(problem string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if problem != m.problem && problem != "" {
		m.log.Warn(problem)
	}
	m.problem = problem
}

// lacking returns which members are missing if so many do not answer that none can lead.
func (m *Member) lacking(replies []reply) string {
	if _, leader := m.raft.LeaderWithID(); leader != "" {
		return ""
	}
	voters := m.voters()
	there, missing := answering(voters, replies)
	if 2*len(there) > len(voters) {
		return ""
	}
	var silent, empty []string
	for _, name := range missing {
		if slices.ContainsFunc(replies, func(r reply) bool { return r.err == nil && r.status.Name == name && !r.status.Member }) {
			empty = append(empty, name)
		} else {
			silent = append(silent, name)
		}
	}
	if len(empty) > 0 {
		why := strings.Join(empty, ", ") + " lost their data"
		if len(silent) > 0 {
			why = strings.Join(silent, ", ") + " do not answer, " + why
		}
		return fmt.Sprintf("no member can lead: %s, and %d of %d members have to answer with theirs", why, len(voters)/2+1, len(voters))
	}
	return fmt.Sprintf("no member can lead: %s do not answer, and %d of %d members have to",
		strings.Join(missing, ", "), len(voters)/2+1, len(voters))
}

// answering divides members by whether they answer, and returns their names.
func answering(members []raft.Server, replies []reply) (there, missing []string) {
	for _, s := range members {
		if slices.ContainsFunc(replies, func(r reply) bool { return r.err == nil && r.status.ID == string(s.ID) }) {
			there = append(there, nameOf(s.ID))
		} else {
			missing = append(missing, nameOf(s.ID))
		}
	}
	return there, missing
}

// disagreement returns how the lists of wanted members differ, or "". Until all lists are the same,
// the members stay as they are.
func (m *Member) disagreement(replies []reply) string {
	for _, r := range replies {
		p := r.peer
		switch {
		case r.err != nil:
		case r.status.Name != p.Name:
			return fmt.Sprintf("the member at %s is %s, not %s: correct the list of members", p.Address, r.status.Name, p.Name)
		case r.status.Wanted != "" && r.status.Wanted != m.wanted(): // earlier releases do not report it
			return fmt.Sprintf("the members stay as they are, because %s has the list %s, and %s has %s", p.Name, r.status.Wanted, m.cfg.Name, m.wanted())
		}
	}
	return ""
}

// found begins the group with this member alone, if no wanted member belongs to one. All of them
// have to say so: one that does not answer may have data that everybody else has lost. The member
// with data of a grid without members begins, else the first one. With such data, those that are to
// leave need not answer, as they would only get it. It returns what prevents the beginning.
func (m *Member) found(replies []reply) (problem string) {
	if problem := m.disagreement(replies); problem != "" {
		return problem
	}
	founder := ""
	var owners, silent, leaving []string
	for _, r := range replies {
		switch {
		case r.err != nil && r.peer.Leaving:
			leaving = append(leaving, r.peer.Name)
		case r.err != nil:
			silent = append(silent, r.peer.Name)
		case r.status.Member:
			return ""
		case r.status.HasData:
			owners = append(owners, r.status.Name)
		case founder == "" && !r.peer.Leaving:
			founder = r.status.Name
		}
	}
	if len(owners) == 1 {
		founder = owners[0]
	}
	if len(owners) == 0 {
		silent = append(silent, leaving...)
	}
	switch {
	case len(owners) > 1:
		return fmt.Sprintf("%s have data of a grid without members: remove the folders of all but one", strings.Join(owners, " and "))
	case len(silent) > 0:
		return "a new group begins when all members answer; still missing: " + strings.Join(silent, ", ")
	case founder != m.cfg.Name:
		return ""
	}
	if m.single {
		if err := m.setTakeover([]byte{}); err != nil {
			m.fail(err)
			return ""
		}
	}
	own, _ := m.peer(m.cfg.Name)
	first := raft.Configuration{Servers: []raft.Server{{ID: m.id, Address: raft.ServerAddress(own.Address)}}}
	err := m.journal.SetUint64([]byte("CurrentTerm"), 0) // raft has set it if a crash has interrupted an earlier attempt
	if err == nil {
		err = m.raft.BootstrapCluster(first).Error()
	}
	if err != nil {
		return "begin a group of members: " + err.Error()
	}
	m.log.Info("began a group of members", "wanted", len(replies))
	return ""
}

// reconcile makes one step towards the wanted members: it removes a member that has lost its data
// and has a new id; adds a wanted one, which first only receives; and lets one decide that has
// received everything. When all wanted members decide and answer, it removes the others. If this
// member is one of those, the next leader removes it. It returns what prevents a step.
func (m *Member) reconcile(replies []reply) (problem string) {
	m.leaves = false // until all others have everything
	future := m.raft.GetConfiguration()
	group := m.machine.group()
	if group == "" || future.Error() != nil {
		return ""
	}
	if problem := m.disagreement(replies); problem != "" {
		return problem
	}
	actual := future.Configuration().Servers
	find := func(id string) int {
		return slices.IndexFunc(actual, func(s raft.Server) bool { return string(s.ID) == id })
	}
	complete := true // all wanted members decide and answer
	for _, r := range replies {
		if r.peer.Leaving {
			continue
		}
		if r.err != nil {
			complete = false
			continue
		}
		at := find(r.status.ID)
		switch {
		case at < 0 && r.status.Member && r.status.Group != group:
			problem = fmt.Sprintf("%s belongs to another group: stop it, and remove its folder %s to add it here", r.status.Name, FolderName)
			complete = false
			continue
		case at < 0 && r.status.HasData:
			problem = fmt.Sprintf("%s has data of a grid without members, which this group would not use: remove the folders of its classes to add it", r.status.Name)
			complete = false
			continue
		case at < 0:
			for _, s := range actual {
				if s.Address == raft.ServerAddress(r.peer.Address) || nameOf(s.ID) == r.status.Name {
					m.log.Info("remove a member that has lost its data", "name", r.status.Name)
					m.change(m.raft.RemoveServer(s.ID, future.Index(), 0))
					return problem
				}
			}
			m.log.Info("add a member", "name", r.status.Name)
			m.change(m.raft.AddNonvoter(raft.ServerID(r.status.ID), raft.ServerAddress(r.peer.Address), future.Index(), 0))
			return problem
		case actual[at].Suffrage != raft.Voter && r.status.Applied+64 >= m.appliedWhenAsked(replies):
			m.change(m.raft.AddVoter(actual[at].ID, actual[at].Address, future.Index(), 0))
			return problem
		case string(actual[at].Address) != r.peer.Address:
			// this keeps the right to decide
			m.change(m.raft.AddNonvoter(actual[at].ID, raft.ServerAddress(r.peer.Address), future.Index(), 0))
			return problem
		case actual[at].Suffrage != raft.Voter:
			complete = false
		}
	}
	if !complete {
		return problem
	}
	unwanted := func(name string) bool {
		p, listed := m.peer(name)
		return !listed || p.Leaving
	}
	for _, s := range actual {
		if s.ID != m.id && unwanted(nameOf(s.ID)) {
			m.log.Info("remove a member", "name", nameOf(s.ID))
			m.change(m.raft.RemoveServer(s.ID, future.Index(), 0))
			return problem
		}
	}
	m.leaves = unwanted(m.cfg.Name)
	return problem
}

// appliedWhenAsked returns the last entry that this member had when the others were asked. It can
// have many more by now, if one of them was silent.
func (m *Member) appliedWhenAsked(replies []reply) uint64 {
	for _, r := range replies {
		if r.peer.Name == m.cfg.Name {
			return r.status.Applied
		}
	}
	return m.machine.applied.Load()
}

func (m *Member) change(future raft.IndexFuture) {
	if err := future.Error(); err != nil {
		m.log.Warn("change the members", "error", err)
	}
}

// limitLog sets how many entries are kept, so that large ones do not fill the disk.
func (m *Member) limitLog() {
	size, ok := m.journal.average()
	if !ok {
		return
	}
	cfg := m.raft.ReloadableConfig()
	keep := max(64, min(logEntries, logBytes/(size+1)))
	cfg.TrailingLogs, cfg.SnapshotThreshold = keep, keep
	if err := m.raft.ReloadConfig(cfg); err != nil {
		m.log.Warn("limit the log", "error", err)
	}
}
