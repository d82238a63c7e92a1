package replica

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCopyIsPacedWhileClientsWrite(t *testing.T) {
	for writes, want := range map[uint64]time.Duration{0: 0, 1: 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var applied atomic.Uint64
			begun, part := time.Now(), make([]byte, 64<<10)
			p := &paced{to: io.Discard, applied: &applied, begun: begun}
			for range 2 * copyRate / len(part) {
				applied.Add(writes)
				if n, err := p.Write(part); n != len(part) || err != nil {
					t.Fatal(n, err)
				}
			}
			if took := time.Since(begun); took != want {
				t.Errorf("with %d writes between its parts, a copy takes %s, want %s", writes, took, want)
			}
		})
	}
}
