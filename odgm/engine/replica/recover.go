package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hpcclab/oaas-go/odgm/engine"
)

// Recover makes this member the first one of a new group, with all changes that it has, and returns
// in words what may be lost. It is for a group whose majority is lost for good, and refuses if a
// majority answers, or if another member has later changes.
//
// Afterwards the member has to be closed and opened again. It then leads alone, and adds the wanted
// members that have empty folders. The lost members fail if they come back with their earlier data.
func (m *Member) Recover(ctx context.Context) (lost string, err error) {
	replies := m.askAll(ctx)
	voters := m.voters()
	there, missing := answering(voters, replies)
	last, lastTerm := m.last()
	switch {
	case ctx.Err() != nil: // the others had no time to answer
		return "", context.Cause(ctx)
	case len(voters) == 0:
		return "", errors.New("this member belongs to no group yet, so there is nothing to recover")
	case 2*len(there) > len(voters):
		return "", fmt.Errorf("%s answer, a majority of %d: the group goes on without a recovery", strings.Join(there, ", "), len(voters))
	}
	for _, r := range replies {
		if s := r.status; r.err == nil && s.Group == m.machine.group() && (s.LastTerm > lastTerm || s.LastTerm == lastTerm && s.Last > last) {
			return "", fmt.Errorf("member %s has later changes than %s: recover from that one", s.Name, m.cfg.Name)
		}
	}
	var newest time.Time
	if err = m.raft.Shutdown().Error(); err == nil {
		newest, err = m.applyRest()
	}
	if err == nil {
		err = m.beginAnew()
	}
	if err != nil {
		err = fmt.Errorf("recover: %w", err)
		m.fail(err)
		return "", err
	}
	lost = fmt.Sprintf("recovered from %s, whose newest change is of %s; later ones that only %s had are lost",
		m.cfg.Name, newest.UTC().Format(time.RFC3339), strings.Join(missing, ", "))
	m.log.Warn(lost)
	return lost, nil
}

// ID returns the id of this member. It is new if its folder is.
func (m *Member) ID() string { return string(m.id) }

// VoterIDs returns the ids of the members that decide, as this one knows them.
func (m *Member) VoterIDs() (ids []string) {
	for _, v := range m.voters() {
		ids = append(ids, string(v.ID))
	}
	return ids
}

// applyRest applies the entries of the log that no leader has confirmed, and returns the time of
// the last entry.
func (m *Member) applyRest() (newest time.Time, err error) {
	first, last := m.journal.bounds()
	for index := max(first, m.machine.applied.Load()+1); first > 0 && index <= last; index++ {
		var l raft.Log
		if err := m.journal.GetLog(index, &l); err != nil {
			return newest, err
		}
		if l.Type == raft.LogCommand {
			m.machine.Apply(&l)
		}
		if m.machine.broken != nil {
			return newest, m.machine.broken
		}
	}
	var l raft.Log
	if last > 0 {
		err = m.journal.GetLog(last, &l)
	}
	return l.AppendedAt, err
}

// beginAnew makes the copy that of a new group, with this member alone. Its place is after the last
// entry of the log, which the next start deletes for that reason: see journal.matches. It is also
// after the last entry in the copy, which can be later if it was received: entries up to that one
// are skipped.
func (m *Member) beginAnew() error {
	own, _ := m.peer(m.cfg.Name)
	id := newID(m.cfg.Name)
	last, _ := m.last()
	last = max(last, m.machine.applied.Load())
	members := raft.Configuration{Servers: []raft.Server{{ID: id, Address: raft.ServerAddress(own.Address)}}}
	text, err := json.Marshal(place{
		Index: last + 1, Term: m.raft.CurrentTerm(), MembersIndex: last + 1, Members: raft.EncodeConfiguration(members),
	})
	if err != nil {
		return err
	}
	replaced := strings.TrimPrefix(m.machine.text(replacedKey)+","+m.machine.group(), ",")
	err = m.machine.state.Update(func(tx engine.Tx) error {
		return errors.Join(tx.Put(snapshotKey, text), tx.Put(identityKey, []byte(id)),
			tx.Put(groupKey, []byte(newNumber())), tx.Put(replacedKey, []byte(replaced)))
	})
	return errors.Join(err, m.machine.state.Sync())
}

// isReplaced reports whether another member has begun a new group in place of this member's, which
// then fails.
func (m *Member) isReplaced(replies []reply) bool {
	group := m.machine.group()
	for _, r := range replies {
		if r.err == nil && group != "" && strings.Contains(r.status.Replaces, group) {
			m.fail(fmt.Errorf("the group was recovered by %s without this member: remove the folder %s to join it again", r.status.Name, m.machine.dir))
			return true
		}
	}
	return false
}

// isOutdated reports whether this member leads although another one has commits that it lacks, and
// then fails. Raft elects no such leader, unless a member was started with an old disk.
func (m *Member) isOutdated() bool {
	replies := *m.heard.Load()
	term, alone := m.raft.CurrentTerm(), len(m.voters()) == 1
	last, group := m.raft.LastIndex(), m.machine.group()
	if group == "" || m.raft.State() != raft.Leader || m.raft.CurrentTerm() != term {
		return false
	}
	for _, r := range replies {
		// in a later term, there may be another leader, unless no other member decides
		if s := r.status; r.err == nil && s.Group == group && s.Applied > last && (s.Term <= term || alone) {
			m.fail(fmt.Errorf("this member was elected with an old disk, or by a member with one, and lacks commits that %s has: "+
				"remove the folder %s to receive them", s.Name, m.machine.dir))
			return true
		}
	}
	return false
}
