package rule

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/odgm/device"
)

// echoes remembers what rules have written to entries. The grid publishes such a change without
// saying what led to it, so that a rule that matches its own output would go on for ever.
type echoes struct {
	seed maphash.Seed
	mu   sync.Mutex
	made map[uint64]echo // by key and value
}

type echo struct {
	depth uint32
	at    time.Time
}

// Limits of what is remembered.
const (
	echoTime  = time.Minute
	mostEchos = 1 << 14
)

func newEchoes() *echoes { return &echoes{seed: maphash.MakeSeed(), made: map[uint64]echo{}} }

func (e *echoes) hash(key string, value []byte) uint64 {
	var h maphash.Hash
	h.SetSeed(e.seed)
	_, _ = h.WriteString(key) // never fails
	_ = h.WriteByte(0)
	_, _ = h.Write(value)
	return h.Sum64()
}

// echo tells all rules on the entries that an action writes what will be published there.
func (e *Engine) echo(a *Action) {
	at, err := device.Parse(a.Address)
	if err != nil {
		return // the write reports it
	}
	change, err := at.Change(a.Event.Data, time.Time{})
	if err != nil {
		return
	}
	flows := e.all()
	for _, entry := range change.Puts {
		at.Key = entry.Key
		m := &Message{Key: at.String()}
		for _, f := range flows {
			if f.rule.Load().Takes(m) {
				f.echoes.add(m.Key, entry.Data, a.depth)
			}
		}
	}
}

// add remembers a write.
func (e *echoes) add(key string, value []byte, depth uint32) {
	now := time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.made) >= mostEchos {
		for hash, old := range e.made {
			if now.Sub(old.at) > echoTime {
				delete(e.made, hash)
			}
		}
		if len(e.made) >= mostEchos {
			clear(e.made)
		}
	}
	e.made[e.hash(key, value)] = echo{depth, now}
}

// take returns the depth of a message that is the echo of a write, and 0 for all others. Each write
// has one echo for each rule.
func (e *echoes) take(key string, value []byte) uint32 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.made) == 0 {
		return 0
	}
	hash := e.hash(key, value)
	found, ok := e.made[hash]
	if !ok || time.Since(found.at) > echoTime {
		return 0
	}
	delete(e.made, hash)
	return found.depth
}
