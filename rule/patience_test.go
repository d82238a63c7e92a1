package rule

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p patience
		first := p.context(10 * time.Second)
		time.Sleep(999 * time.Millisecond)
		if p.context(10*time.Second) != first {
			t.Error("two operations that begin together have two timers")
		}
		if p.context(time.Second) == first {
			t.Error("an operation has the timeout of another one")
		}
		second := p.context(10 * time.Second)
		time.Sleep(10 * time.Second)
		if second.Err() != nil {
			t.Error("an operation has less than its time")
		}
		time.Sleep(time.Second)
		synctest.Wait() // its timer ends at this moment
		if second.Err() != context.DeadlineExceeded {
			t.Errorf("after its time: %v", second.Err())
		}
	})
}
