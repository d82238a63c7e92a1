package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hpcclab/oaas-go/odgm/engine"
)

// wantWords fails a test unless an error has all words.
func wantWords(t *testing.T, what string, err error, words ...string) {
	t.Helper()
	for _, word := range words {
		if err == nil || !strings.Contains(err.Error(), word) {
			t.Errorf("%s: %v, want an error with %q", what, err, word)
		}
	}
}

// TestMajorityIsLost loses three of five members for good, and recovers from one of the others.
func TestMajorityIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 5)
		for i := range w.hosts {
			w.start(i)
		}
		leader := w.complete(5)
		behind, best := (leader+1)%5, (leader+2)%5
		_, err := w.running(best).member.Recover(t.Context())
		wantWords(t, "a recovery while all answer", err, "m0, m1, m2, m3, m4 answer", "majority")

		w.quit(behind)
		if err := set(open(t, w.term(leader), "shop.cart/0"), "k", "value"); err != nil {
			t.Fatal(err)
		}
		w.within(time.Minute, "another member has the change", func() bool {
			return w.running(best).member.machine.applied.Load() == w.running(leader).member.machine.applied.Load()
		})
		var lost []string
		for i := range w.hosts {
			if i != behind && i != best {
				w.kill(i, 100)
				lost = append(lost, w.peers[i].Name)
			}
		}
		w.start(behind)
		missing := strings.Join(lost, ", ") + " do not answer, and 3 of 5 members have to"
		w.within(time.Minute, "a member says who is missing", func() bool {
			err := w.running(behind).member.Ready(t.Context())
			return err != nil && strings.Contains(err.Error(), missing)
		})
		_, err = w.running(behind).member.Recover(t.Context())
		wantWords(t, "a recovery from a member that is behind", err, w.peers[best].Name+" has later changes")

		text, err := w.running(best).member.Recover(t.Context())
		if err != nil || !strings.Contains(text, "later ones that only "+strings.Join(append(lost, w.peers[behind].Name), ", ")) && !strings.Contains(text, lost[0]) {
			t.Fatalf("the recovery says %q, %v", text, err)
		}
		w.quit(best)
		w.start(best)
		if value := get(t, open(t, w.term(best), "shop.cart/0"), "k"); value != "value" {
			t.Errorf("after the recovery the entry is %q", value)
		}
		for i := range w.hosts { // with their earlier disks, the others must not lead a group of their own
			if i != best && w.running(i) == nil {
				w.start(i)
			}
		}
		w.within(time.Minute, "the others end", func() bool {
			return !slices.ContainsFunc(w.hosts, func(h *host) bool { return h.proc.host != best && !h.proc.failed.Load() })
		})
		for i := range w.hosts {
			if i != best {
				w.kill(i, 0)
				w.hosts[i].disk = vfs.NewCrashableMem()
				w.start(i)
			}
		}
		w.complete(5)
		if !w.sameCopies() {
			t.Error("the new members have other data")
		}
		w.end()
	})
}

// TestMembersDisagree starts members with different lists: no group begins.
func TestMembersDisagree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3)
		w.hosts[1].wanted = []Peer{w.peers[1], w.peers[0], w.peers[2]}
		for i := range w.hosts {
			w.start(i)
		}
		w.within(time.Minute, "a member says that the lists differ", func() bool {
			return strings.Contains(w.running(0).member.status().Problem, "m1 has the list m1=host:1,m0=host:0,m2=host:2")
		})
		time.Sleep(time.Minute)
		for i := range w.hosts {
			if s := w.running(i).member.status(); s.Member {
				t.Errorf("a group has begun: %+v", s)
			}
		}
		w.quit(1)
		w.hosts[1].wanted = nil
		w.start(1)
		w.complete(3)
		w.end()
	})
}

// TestAddressOfAnotherGroup starts a new group at the address of a member that was stopped. The
// group of that member must leave it alone.
func TestAddressOfAnotherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3)
		for i := range w.hosts {
			w.start(i)
		}
		moved := (w.complete(3) + 1) % 3
		w.kill(moved, 100)
		w.hosts[moved].disk, w.hosts[moved].wanted = vfs.NewCrashableMem(), []Peer{w.peers[moved]}
		w.start(moved)
		term := w.term(moved)
		e := open(t, term, "other.class/0")
		for n := range 20 {
			if err := set(e, "k", fmt.Sprint(n)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if get(t, e, "k") != "19" || term.Ended() {
			t.Error("the other group has interfered")
		}
		w.end()
	})
}

// TestFoldersThatAreRefused opens folders that a member must not use.
func TestFoldersThatAreRefused(t *testing.T) {
	g := newGroup(t, 2)
	again := func(name string) error {
		m, err := Open(Config{Dir: g.dirs[0], Name: name, Peers: g.peers, Listener: listen(t, "127.0.0.1:0")})
		if err == nil {
			err = m.Close()
			t.Errorf("member %s opens the folder of m0", name)
		}
		return err
	}
	g.start(0, 1)
	_, term := g.leader()
	e := open(t, term, "shop.cart/0")
	if err := set(e, "k", "value"); err != nil {
		t.Fatal(err)
	}
	wantWords(t, "a folder that another process uses", again("m0"), g.dirs[0], "in use")
	if err := set(e, "k", "later"); err != nil {
		t.Error(err)
	}
	g.stop(0)
	wantWords(t, "the folder of another member", again("m1"), "belongs to member m0, not to m1")

	err := g.start(0, 1).machine.state.Update(func(tx engine.Tx) error { return putNumber(tx, formatKey, copyFormat+1) })
	if err != nil {
		t.Fatal(err)
	}
	g.stop(0)
	wantWords(t, "a folder of a later release", again("m0"), "format 2")
}

// TestRecoverFromAReceivedCopy recovers from a member that has received a copy of everything, but
// not yet the entries of the log that the copy has already.
func TestRecoverFromAReceivedCopy(t *testing.T) {
	g := newGroup(t, 3)
	g.startAll()
	_, term := g.leader()
	if err := set(open(t, term, "shop.cart/0"), "k", "value"); err != nil {
		t.Fatal(err)
	}
	g.stop(1)
	g.stop(2)
	m := g.members[0]
	last, _ := m.last()
	err := m.machine.state.Update(func(tx engine.Tx) error { return putNumber(tx, appliedKey, last+logEntries) })
	if err != nil {
		t.Fatal(err)
	}
	m.machine.applied.Store(last + logEntries)
	var text string
	until(t, "it recovers", func() bool {
		text, err = m.Recover(t.Context())
		return err == nil
	})
	if !strings.Contains(text, "recovered from m0") {
		t.Error(text)
	}
	g.stop(0)
	g.start(0, 3)
	_, term = g.leader()
	if err := set(open(t, term, "shop.cart/0"), "k", "later"); err != nil || get(t, open(t, term, "shop.cart/0"), "k") != "later" {
		t.Error(err)
	}
}

// TestMajorityHasEmptyDisks checks that members which answer without their data are not reported as
// silent.
func TestMajorityHasEmptyDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3)
		for i := range w.hosts {
			w.start(i)
		}
		w.complete(3)
		for i := range 2 {
			w.kill(i, 0)
			w.hosts[i].disk = vfs.NewCrashableMem()
		}
		for i, want := range []string{"m1 do not answer, m0 lost their data", "lead: m0, m1 lost their data"} {
			w.start(i)
			w.within(time.Minute, want, func() bool { return strings.Contains(w.running(2).member.status().Problem, want) })
		}
		w.end()
	})
}

// TestRecoveryIsCancelled has the operator give up before the others have answered: they are not lost.
func TestRecoveryIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader := started(t, 3)
		defer w.end()
		ctx, cancel := context.WithTimeout(t.Context(), time.Microsecond)
		defer cancel()
		w.isolate(leader)
		if lost, err := w.running(leader).member.Recover(ctx); err == nil {
			t.Errorf("a group with a majority was replaced: %s", lost)
		}
	})
}

// TestRecoverFromSilentMachines loses machines that neither answer nor refuse.
func TestRecoverFromSilentMachines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader := started(t, 3)
		defer w.end()
		w.isolate(leader)
		ctx, cancel := context.WithTimeout(t.Context(), orderTime)
		defer cancel()
		if _, err := w.running(leader).member.Recover(ctx); err != nil || ctx.Err() != nil {
			t.Errorf("the recovery: %v; its client: %v", err, ctx.Err())
		}
	})
}
