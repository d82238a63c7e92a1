package replica

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"

	"github.com/hpcclab/oaas-go/odgm/engine/backend"
)

// BenchmarkWrites measures writes of 256 bytes by 64 clients to a shard with three members in this
// process.
func BenchmarkWrites(b *testing.B) {
	g := newGroup(b, 3)
	g.startAll()
	_, term := g.leader()
	e, err := term.Open(backend.Pebble, "a.b/0")
	if err != nil {
		b.Fatal(err)
	}
	s, err := shard.Open(shard.Config{Class: "a.b", Engine: e, Conditions: condition.NewCache(16)})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	var next atomic.Int64
	var clients sync.WaitGroup
	b.ResetTimer()
	for range 64 {
		clients.Go(func() {
			for n := next.Add(1); n <= int64(b.N); n = next.Add(1) {
				_, err := s.Do(b.Context(), &record.Command{Body: &record.Command_Write{Write: &record.Write{
					Object: strconv.FormatInt(n%1000, 10), Puts: []*record.Put{{Key: "k", Data: make([]byte, 256)}},
				}}})
				if err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
}
