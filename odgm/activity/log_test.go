package activity

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"runtime"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/record"
)

func TestLogKeepsTheNewest(t *testing.T) {
	a := &Log{}
	for range Kept + 10 {
		a.Add(Activity{Kind: KindCall})
	}
	all, _ := a.Since(0)
	if len(all) != Kept || all[0].Seq != 11 || all[0].Missed != 10 || all[len(all)-1].Seq != Kept+10 {
		t.Errorf("%d activities from %d, %d missed", len(all), all[0].Seq, all[0].Missed)
	}
	if news, _ := a.Since(Kept + 10); len(news) != 0 {
		t.Errorf("after the newest there is %+v", news)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var got []uint64
	err := a.Follow(ctx, nil, Kept+8, func(n Activity) error {
		if got = append(got, n.Seq); len(got) == 2 {
			go a.Add(Activity{})
		}
		if len(got) == 3 {
			cancel()
		}
		return nil
	})
	if !errors.Is(err, context.Canceled) || len(got) != 3 || got[2] != Kept+11 {
		t.Errorf("followed %v, %v", got, err)
	}
	full := errors.New("full")
	if err := a.Follow(t.Context(), nil, 0, func(Activity) error { return full }); !errors.Is(err, full) {
		t.Errorf("a reader that fails: %v", err)
	}
}

// A slow reader also learns what others had missed before: a gateway reads the logs of all grids.
func TestMissedTwice(t *testing.T) {
	l := &Log{}
	for range 3 * Kept {
		l.Add(Activity{Missed: 9})
	}
	all, _ := l.Since(0)
	for _, from := range []uint64{0, 20, all[0].Seq, all[Kept-2].Seq} {
		news, _ := l.Since(from)
		sum := from + uint64(len(news))
		for _, a := range news {
			sum += a.Missed
		}
		if sum != 30*Kept {
			t.Errorf("from %d on, %d activities are there or counted, want %d", from, sum-from, 30*Kept-from)
		}
	}
}

func TestWarningsAreTold(t *testing.T) {
	var text bytes.Buffer
	a := &Log{}
	log := a.Errors(slog.New(slog.NewTextHandler(&text, nil))).With("class", "shop.cart")
	log.Debug("nobody wants to know")
	log.Info("all is well")
	log.WithGroup("g").Error("disk full", "path", "/data", "object", "o1", "error", io.ErrShortWrite, "hint", "make room")
	told, _ := a.Since(0)
	if len(told) != 1 {
		t.Fatalf("told %+v", told)
	}
	want := Activity{Seq: 1, Time: told[0].Time, Kind: KindError, Class: "shop.cart", Object: "o1", Message: "disk full path=/data: short write", Hint: "make room"}
	if told[0] != want {
		t.Errorf("told %+v, want %+v", told[0], want)
	}
	if got := text.String(); strings.Contains(got, "nobody") || !strings.Contains(got, "all is well") || !strings.Contains(got, "g.path=/data") {
		t.Errorf("logged %s", got)
	}
	a.Errors(slog.New(slog.DiscardHandler)).Warn("seen all the same")
	if told, _ := a.Since(1); len(told) != 1 {
		t.Errorf("told %+v", told)
	}
}

// calls is a grid whose calls take no time.
type calls struct{ Calls }

func (calls) Invoke(context.Context, call.Call, odgm.Target) (call.Answer, error) {
	return call.Answer{}, nil
}

// What clients send as a name does not fill the memory.
func TestLongNames(t *testing.T) {
	l, long := &Log{}, strings.Repeat("ä", 1<<20)
	if _, err := l.Invoke(t.Context(), calls{}, call.Call{Method: long}, odgm.Target{Class: long, ID: long}); err != nil {
		t.Fatal(err)
	}
	all, _ := l.Since(0)
	if a := all[0]; len(a.Class) > 1003 || a.Class != strings.Repeat("ä", 500)+"…" || a.Object != a.Class || a.Method != a.Class {
		t.Errorf("%.60q, %.60q, %.60q", a.Class, a.Object, a.Method)
	}
}

// Neither do the texts of functions and of errors, also if only their first lines are kept.
func TestLongTexts(t *testing.T) {
	text := strings.Repeat("ä", 1<<19)
	for _, line := range []string{"", "short\n"} {
		l, failed := &Log{}, func() error { return errors.New(line + strings.Clone(text)) }
		for name, add := range map[string]func(){
			"call":  func() { l.AsyncEnded(odgm.AsyncEnd{Call: &record.Invocation{}, Err: failed()}) },
			"event": func() { l.Delivered(odgm.Delivery{Event: &record.Event{}, Err: failed()}) },
			"trigger": func() {
				l.Delivered(odgm.Delivery{Event: &record.Event{Type: event.TypeTriggerError, Data: []byte(text)}})
			},
			"log": func() { l.Errors(slog.New(slog.DiscardHandler)).Error("failed", "error", failed()) },
		} {
			for range 10 {
				add()
			}
			if all, _ := l.Since(0); len(all[len(all)-1].Message) > 1003 {
				t.Errorf("%s: the message has %d bytes", name, len(all[len(all)-1].Message))
			}
		}
		var memory runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&memory)
		if memory.HeapAlloc > 10<<20 {
			t.Errorf("%d activities keep %d bytes", 40, memory.HeapAlloc)
		}
		runtime.KeepAlive(l)
	}
}

func TestNoPasswordOfSink(t *testing.T) {
	l := &Log{}
	l.Delivered(odgm.Delivery{Event: &record.Event{Type: "t", Target: &record.Target{Sink: "http://me:secret@shop/in"}}})
	if all, _ := l.Since(0); !strings.HasSuffix(all[0].Message, ", to sink http://me:xxxxx@shop/in") {
		t.Errorf("the message is %q", all[0].Message)
	}
}

// BenchmarkInvoke measures what a call pays for being recorded, while somebody watches and while nobody
// does.
func BenchmarkInvoke(b *testing.B) {
	for name, watched := range map[string]bool{"watched": true, "unwatched": false} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			l, c, t := &Log{}, call.Call{Method: "add"}, odgm.Target{Class: "shop.cart", ID: "a"}
			l.Watched.Store(watched)
			for b.Loop() {
				if _, err := l.Invoke(b.Context(), calls{}, c, t); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
