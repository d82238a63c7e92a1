package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// started returns a world whose members all have everything, and the one that leads.
func started(t *testing.T, size int) (w *world, leader int) {
	w = newWorld(t, 1, size)
	for i := range w.hosts {
		w.start(i)
	}
	return w, w.complete(size)
}

// isolate has nothing arrive at a host, or from it.
func (w *world) isolate(i int) {
	for other := range w.hosts {
		w.setCut(i, other, other != i)
		w.setCut(other, i, other != i)
	}
}

// headerOf returns the header of the messages of a member.
func headerOf(m *Member) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(m.id), Addr: []byte(m.wire.address)}
}

// TestHeartbeatOfTheNextLeader has a heartbeat be the first that a leader hears of the next one,
// just before it commits. Its entry must not pass for one of the next leader.
func TestHeartbeatOfTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, first := started(t, 3)
		defer w.end()
		old, next := w.running(first).member, w.running((first+1)%3).member
		e := open(t, w.term(first), "shop.cart/0")
		w.isolate(first)
		next.stand()
		if err := set(open(t, w.term((first+1)%3), "shop.cart/0"), "k", "acknowledged"); err != nil {
			t.Error(err)
		}
		beat := &raft.AppendEntriesRequest{RPCHeader: headerOf(next), Term: next.raft.CurrentTerm()}
		if err := old.transport.AppendEntries(old.id, expecting(old.id, ""), beat, &raft.AppendEntriesResponse{}); err != nil {
			t.Error(err)
		}
		if err := set(e, "other", "refused"); err == nil {
			t.Error("a leader that was replaced has committed")
		}
		w.heal()
		w.complete(3)
		if !w.sameCopies() {
			t.Error("the copies differ")
		}
	})
}

// TestHeartbeatsPassASlowDisk has the disks of the others take longer than the leader waits for a
// sign of them.
func TestHeartbeatsPassASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader := started(t, 3)
		defer w.end()
		term := w.term(leader)
		for _, other := range []int{leader + 1, leader + 2} {
			w.running(other % 3).slow.Store(int64(4 * defaultPatience))
		}
		for range 3 {
			if err := set(open(t, term, "shop.cart/0"), "k", "value"); err != nil {
				t.Error(err)
			}
		}
	})
}

// TestCrashWithinAVote ends a member after it has recorded the term of a vote, but not the
// candidate. The candidate of an earlier vote must not get this one with a log that lacks commits.
func TestCrashWithinAVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader := started(t, 3)
		defer w.end()
		voter, earlier := (leader+1)%3, headerOf(w.running((leader+2)%3).member)
		m := w.running(voter).member
		term := m.raft.CurrentTerm() + 1
		w.isolate(voter)
		for _, err := range []error{
			m.journal.Set([]byte("LastVoteCand"), earlier.Addr),
			m.journal.SetUint64([]byte("CurrentTerm"), term), m.journal.SetUint64([]byte("LastVoteTerm"), term),
		} {
			if err != nil {
				t.Error(err)
			}
		}
		w.kill(voter, 0)
		w.start(voter)
		m = w.running(voter).member
		var answer raft.RequestVoteResponse
		err := m.transport.RequestVote(m.id, expecting(m.id, ""), &raft.RequestVoteRequest{RPCHeader: earlier, Term: term, LastLogIndex: 1, LastLogTerm: 1}, &answer)
		if err != nil || answer.Granted {
			t.Errorf("a candidate that lacks commits has the vote: %v, %v", answer.Granted, err)
		}
	})
}

// TestMemberCountsAsSoonAsItIsBack starts a member that was away for long, and stops another one,
// as an upgrade does.
func TestMemberCountsAsSoonAsItIsBack(t *testing.T) {
	for _, away := range []time.Duration{time.Minute, time.Minute + 5*time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w, leader := started(t, 3)
			defer w.end()
			e := open(t, w.term(leader), "shop.cart/0")
			w.kill((leader+1)%3, 100)
			time.Sleep(away)
			w.start((leader + 1) % 3)
			w.within(time.Minute, "it is ready", func() bool { return w.running((leader+1)%3).member.Ready(t.Context()) == nil })
			w.quit((leader + 2) % 3)
			begun := time.Now()
			if err := set(e, "k", "value"); err != nil || time.Since(begun) > defaultPatience {
				t.Errorf("a write takes %v: %v", time.Since(begun), err)
			}
		})
	}
}

// TestHandOverToAMemberThatHangs orders a member to lead that answers, but takes no entries. The
// grid goes on, and the leader can lead again later.
func TestHandOverToAMemberThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader := started(t, 3)
		defer w.end()
		hanging, other := (leader+1)%3, (leader+2)%3
		m := w.running(leader).member
		term := w.term(leader)
		w.running(hanging).slow.Store(int64(8 * time.Second))
		if err := set(open(t, term, "shop.cart/0"), "k", "value"); err != nil {
			t.Error(err)
		}
		for range 2 {
			wantWords(t, "the order", m.MakeLeader(t.Context(), w.peers[hanging].Name), "member "+w.peers[hanging].Name)
			time.Sleep(time.Millisecond)
		}
		if term.Ended() {
			t.Error("the grid was stopped in vain")
		}
		w.running(other).member.stand()
		w.term(other)
		w.heal()
		time.Sleep(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := m.MakeLeader(ctx, m.cfg.Name); err != nil {
			t.Error(err)
		}
		if _, err := m.Lead(ctx); err != nil {
			t.Errorf("it is elected, but never serves: %v", err)
		}
	})
}

// TestOrdersWhileAMemberIsSilent moves and drains leaders while a machine neither answers nor
// refuses.
func TestOrdersWhileAMemberIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader := started(t, 5)
		defer w.end()
		m, next := w.running(leader).member, w.peers[(leader+1)%5].Name
		w.isolate((leader + 2) % 5)
		for _, order := range []string{"POST lead", "POST drain"} {
			begun := time.Now()
			if err := m.Order(t.Context(), next, order, ""); err != nil || time.Since(begun) > 10*time.Second {
				t.Errorf("%s takes %v: %v", order, time.Since(begun), err)
			}
		}
	})
}

// TestJoinsWhileAMemberIsSilent replaces a disk under writes, while another machine does not
// answer.
func TestJoinsWhileAMemberIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader := started(t, 5)
		defer w.end()
		e, replaced := open(t, w.term(leader), "shop.cart/0"), (leader+1)%5
		w.isolate((leader + 2) % 5)
		w.wipe(replaced)
		w.start(replaced)
		for begun := time.Now(); !w.running(replaced).member.status().Voter; time.Sleep(10 * time.Millisecond) {
			if err := set(e, "k", "value"); err != nil || time.Since(begun) > 20*time.Second {
				t.Errorf("after %v, the member does not decide: %v", time.Since(begun), err)
				break
			}
		}
	})
}

// TestLogBeginsWithEntriesThatAreReplaced has a leader cut its log up to entries that it cannot
// commit. The next leader replaces them, although the log lacks the entry before them.
func TestLogBeginsWithEntriesThatAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, first := started(t, 3)
		defer w.end()
		term := w.term(first)
		w.isolate(first)
		for _, name := range []string{"shop.cart/0", "shop.cart/1"} {
			e := open(t, term, name)
			w.ending.Go(func() { _ = set(e, "k", "refused") }) // without a majority
		}
		time.Sleep(defaultPatience / 10)
		w.cutLog(first)
		w.running((first + 1) % 3).member.stand()
		w.fill((first+1)%3, "later")
		w.heal()
		w.within(time.Minute, "the member has everything", w.sameCopies)
	})
}
