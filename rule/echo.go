package rule

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// echoes remembers what rules have written to entries. The grid publishes such a change, and sends
// the events of its triggers, without saying what led to it, so that a rule that matches its own
// output would go on for ever.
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

// echo tells what an action writes to all rules that can get it back: those on the entries, and
// those that take events.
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
	entries := change.Puts
	for _, key := range change.Deletes {
		entries = append(entries, object.Entry{Key: key})
	}
	for _, entry := range entries {
		if at.Key, err = object.NormalizeKey(entry.Key); err != nil {
			return
		}
		m := &Message{Key: at.String()}
		for _, f := range flows {
			if r := f.rule.Load(); r.From.Event != nil || r.Takes(m) {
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
		maps.DeleteFunc(e.made, func(_ uint64, old echo) bool { return now.Sub(old.at) > echoTime })
		if len(e.made) > mostEchos*3/4 { // else the next writes would search again
			clear(e.made)
		}
	}
	e.made[e.hash(key, value)] = echo{depth, now}
}

// entryOf returns the address of the entry whose change a message can be.
func entryOf(m *Message) string {
	if m.Event == nil {
		return m.Key
	}
	var at device.Address
	at.Class, _ = m.Event.Extensions[event.AttrClass].(string)
	at.Object, _ = m.Event.Extensions[event.AttrObject].(string)
	at.Key, _ = m.Event.Extensions[event.AttrKey].(string)
	return at.String()
}

// take returns the depth of a message that is the echo of a write, and 0 for all others. Each write
// has one echo for each rule.
func (e *echoes) take(m *Message) uint32 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.made) == 0 {
		return 0
	}
	hash := e.hash(entryOf(m), m.Payload)
	found, ok := e.made[hash]
	if !ok || time.Since(found.at) > echoTime {
		return 0
	}
	delete(e.made, hash)
	return found.depth
}
