package replica

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hpcclab/oaas-go/odgm/engine"
)

// saveDisk takes a snapshot of the disk of a host. The function that it returns ends the process
// there, and puts the snapshot back.
func (w *world) saveDisk(i int) (putBack func()) {
	saved := w.hosts[i].disk.CrashClone(vfs.CrashCloneCfg{})
	return func() {
		w.kill(i, 0)
		w.hosts[i].disk = saved
		w.oldDisks.Store(true)
	}
}

// fill commits some entries with a value.
func (w *world) fill(leader int, value string) {
	e := open(w.t, w.term(leader), "shop.cart/0")
	for n := range 20 {
		if err := set(e, value+strconv.Itoa(n), value); err != nil {
			w.t.Error(err)
		}
	}
}

// has reports whether the copy of a member has the last entry of a fill.
func (w *world) has(i int, value string) (found bool) {
	err := w.running(i).member.Copy().View("shop.cart/0", func(r engine.Reader) (err error) {
		_, found, err = r.Get([]byte(value + "19"))
		return err
	})
	return found && err == nil
}

// TestOldDisk gives a member the disk that it had earlier. It gets what it lacks.
func TestOldDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader := started(t, 3)
		defer w.end()
		for _, old := range []int{(leader + 1) % 3, leader} {
			putBack := w.saveDisk(old)
			w.fill(leader, "later"+strconv.Itoa(old))
			w.complete(3)
			putBack()
			w.start(old)
			w.complete(3)
			if !w.sameCopies() || !w.has(old, "later"+strconv.Itoa(old)) {
				t.Error("the member lacks commits")
			}
		}
	})
}

// TestOldDiskOfTheOnlyMember gives a member the disk of the time before the group grew. It needs no
// votes to lead, but must neither serve that data nor overwrite the copies of the others.
func TestOldDiskOfTheOnlyMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3)
		defer w.end()
		w.hosts[0].wanted = w.peers[:1]
		w.start(0)
		w.fill(0, "early")
		w.quit(0)
		putBack := w.saveDisk(0)
		w.hosts[0].wanted = nil
		for i := range w.hosts {
			w.start(i)
		}
		w.fill(w.complete(3), "later")
		w.complete(3)
		w.quit(1)
		w.quit(2)
		putBack()
		w.start(0)
		w.start(1)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := w.running(0).member.Lead(ctx); err == nil || !w.running(0).failed.Load() {
			t.Error("the member serves its old data")
		}
		w.wipe(0)
		w.start(0)
		w.start(2)
		w.complete(3)
		if !w.sameCopies() || !w.has(0, "later") {
			t.Error("commits are lost")
		}
	})
}

// TestOldDiskInAMajority has a member with an old disk and one that was away elect a leader, while
// the only one with all commits is stopped. That one keeps its copy for a recovery, instead of
// mixing it with theirs.
func TestOldDiskInAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, best := started(t, 3)
		defer w.end()
		old, away := (best+1)%3, (best+2)%3
		putBack := w.saveDisk(old)
		w.quit(away)
		w.fill(best, "later")
		putBack()
		w.quit(best)
		w.start(old)
		w.start(away)
		w.within(time.Minute, "they elect a leader", func() bool { return w.leader() != nil })
		w.fill(w.leader().host, "other")
		w.fill(w.leader().host, "more")
		w.start(best)
		w.within(time.Minute, "a member notices it", func() bool {
			return slices.ContainsFunc(w.hosts, func(h *host) bool { return h.proc.failed.Load() })
		})
		if !w.has(best, "later") || w.has(best, "more") {
			t.Error("the copy has parts of both histories")
		}
		w.wipe(old)
		w.wipe(away)
		w.kill(best, 100)
		w.start(best)
		if _, err := w.running(best).member.Recover(t.Context()); err != nil {
			t.Error(err)
		}
		w.quit(best)
		for i := range w.hosts {
			w.start(i)
		}
		w.complete(3)
		if !w.sameCopies() || !w.has(old, "later") {
			t.Error("commits are lost")
		}
	})
}
