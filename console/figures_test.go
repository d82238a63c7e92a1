//go:build unix

package console_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/performance"
	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

const (
	manyObjects  = 1_000_000
	manyChanges  = 1000 // a second
	changePeriod = 15 * time.Second
)

// rooms is a class as users have it: on disk, with an index for one of four entries.
const rooms = `name: house
classes:
  - key: room
    state_spec:
      persistent: true
      key_specs: [{name: temperature, key_type: number, index: true}]
`

// BenchmarkFigures measures what docs/performance.md says of the console.
func BenchmarkFigures(t *testing.B) {
	dir, project := t.TempDir(), t.TempDir()
	furnishRooms(t, filepath.Join(dir, "classes"))
	if err := os.WriteFile(filepath.Join(project, "oaas-package.yaml"), []byte(rooms), 0o644); err != nil {
		t.Fatal(err)
	}
	url := startIn(t, dir, 0)
	send(t, http.MethodPost, url+"/api/v1/projects", strings.NewReader(`{"dir":"`+project+`"}`))
	class := url + "/ui/#/classes/house.room"

	for _, page := range []string{url + "/ui/#/", class} {
		p := browser.Open(t, "about:blank")
		p.Do(chromedp.Navigate(page))
		ms, err := chromedp.Run(p.Ctx, chromedp.Poll[float64](`document.querySelector("main:not([aria-busy]) td a") && performance.now()`))
		if err != nil {
			t.Fatal(err)
		}
		p.Loaded()
		loaded := browser.Get[[]float64](p, `(() => {
			const all = [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")];
			return [all.length, all.reduce((sum, e) => sum + e.transferSize, 0)];
		})()`)
		t.Logf("%s, cold: content after %.0f ms, %.0f requests, %.0f KB", page, ms, loaded[0], loaded[1]/1000)
		p.Do(chromedp.Navigate("about:blank")) // it would follow the changes
	}

	p := browser.Open(t, "about:blank")
	p.Do(chromedp.Navigate(class))
	p.Sees("1,000,000 objects")
	browser.Get[bool](p, waits+"; true")
	for _, to := range []string{"0.5", "1", "0"} {
		t.Logf("scroll to %s of the list: rows after %.0f ms", to, browser.Get[float64](p, `(async () => {
			const list = document.querySelector(".long"), begun = performance.now(), frame = () => new Promise(requestAnimationFrame);
			list.scrollTop = list.scrollHeight * `+to+`;
			await frame();
			await frame();
			await until(() => !list.innerText.includes("…"));
			return performance.now() - begun;
		})()`))
	}
	for _, where := range []string{"temperature > 39", "temperature > 30 && online", "temperature > 10", "temperature > 390", "temperature > 10 && visits == -1"} {
		times := browser.Get[[]float64](p, `(async () => {
			const field = document.querySelector("input[type=search]"), state = document.querySelector(".state"), begun = performance.now();
			let sign = 0;
			field.value = `+browser.Quote(where)+`;
			field.dispatchEvent(new Event("change"));
			await until(() => {
				if (state.innerText.includes("searching")) sign ||= performance.now() - begun;
				return window.asking === 0;
			});
			return [performance.now() - begun, sign];
		})()`)
		t.Logf("filter %s: the first rows, or all of them, after %.0f ms; a sign that it goes on after %.0f ms: %s", where, times[0], times[1], browser.Get[string](p, `document.querySelector(".state").innerText`))
	}

	quiet, _ := measure(t, nil)
	t.Logf("without changes: %.0f %% of a processor in the platform", 100*quiet)
	all := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct {
		name string
		next func() int
	}{
		{"random objects", func() int { return all.IntN(manyObjects) }},
		{"the first twenty objects", func() int { return all.IntN(20) }},
	} {
		p.Do(chromedp.Navigate("about:blank"))
		written, stop := change(t, url, c.next)
		alone, _ := measure(t, nil)
		p.Do(chromedp.Navigate(class))
		p.Sees("1,000,000 objects")
		p.Sees("live")
		browser.Get[bool](p, waits+"; true")
		before := written.Load()
		watched, tab := measure(t, p)
		t.Logf("%.0f changes a second of %s: the platform with the clients that write takes %.0f %% of a processor, with the table open %.0f %%; the tab %.0f %%, "+
			"longest task %.0f ms, %.1f MB of memory in scripts", float64(written.Load()-before)/changePeriod.Seconds(), c.name, 100*alone, 100*watched, 100*tab,
			browser.Get[float64](p, "window.longest"), metric(p, "JSHeapUsedSize")/1e6)
		stop()
	}
	runtime.GC()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	t.Logf("the platform has %d MB of memory in use", memory.HeapAlloc/1e6)
	t.Logf("the pages add %.2f MB to oaas", float64(sizeOfPages(t))/1e6)
}

// waits has what the scripts of the benchmark use: until waits for a condition, and longest is the longest
// time in ms for which the page did not react.
const waits = `
	window.until = async (holds) => { while (!holds()) await new Promise(requestAnimationFrame); };
	window.longest = 0;
	new PerformanceObserver((list) => { for (const task of list.getEntries()) window.longest = Math.max(window.longest, task.duration); }).observe({ entryTypes: ["longtask"] })`

// furnishRooms writes the objects into the folder of a grid, as that is faster than over HTTP.
func furnishRooms(t testing.TB, dir string) {
	grid, err := odgm.Open(odgm.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	class := odgm.Class{Name: "house.room", Engine: backend.Pebble, Entries: []*record.EntryType{{Key: "temperature", Type: record.ValueType_VALUE_TYPE_NUMBER, Index: true}}}
	if err := grid.Deploy(t.Context(), class); err != nil {
		t.Fatal(err)
	}
	var writers sync.WaitGroup
	for w := range 256 {
		writers.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(w)))
			for i := w; i < manyObjects && !t.Failed(); i += 256 {
				entry := func(key string, value any) object.Entry { return object.Entry{Key: key, Data: fmt.Append(nil, value)} }
				puts := []object.Entry{
					entry("temperature", math.Round(10*(21+4*random.NormFloat64()))/10), entry("online", random.IntN(10) > 0),
					entry("floor", []string{"ground", "first", "top"}[random.IntN(3)]), entry("visits", random.IntN(100_000)),
				}
				if _, err := grid.Write(t.Context(), odgm.Target{Class: class.Name, ID: roomID(i)}, object.Change{Puts: puts}, odgm.WriteOptions{}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	if err := grid.Close(t.Context()); err != nil || t.Failed() {
		t.Fatal(err)
	}
}

func roomID(i int) string { return fmt.Sprintf("room-%07d", i) }

// change writes to objects over HTTP, manyChanges times a second, until stop is called.
func change(t testing.TB, url string, next func() int) (written *atomic.Int64, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	written = &atomic.Int64{}
	ids := make(chan int)
	var writers sync.WaitGroup
	writers.Go(func() {
		defer close(ids)
		for begun, n := time.Now(), 0; ctx.Err() == nil; n++ {
			time.Sleep(time.Until(begun.Add(time.Duration(n) * time.Second / manyChanges)))
			ids <- next()
		}
	})
	for range 64 {
		writers.Go(func() {
			for i := range ids {
				send(t, http.MethodPut, url+"/api/class/house.room/_/objects/"+roomID(i)+"/entries/visits", strings.NewReader(fmt.Sprint(written.Add(1))))
			}
		})
	}
	return written, func() { cancel(); writers.Wait() }
}

// measure returns the parts of a processor that this process and, if there is one, a tab take.
func measure(t testing.TB, p *browser.Tab) (server, tab float64) {
	timeOf := func() float64 {
		if p == nil {
			return 0
		}
		return metric(p, "ProcessTime")
	}
	begun, busy := processorTime(t), timeOf()
	time.Sleep(changePeriod)
	return (processorTime(t) - begun) / changePeriod.Seconds(), (timeOf() - busy) / changePeriod.Seconds()
}

// sizeOfPages returns by how many bytes oaas is larger than with empty files for the pages.
func sizeOfPages(t testing.TB) int64 {
	dir := t.TempDir()
	empty, overlay := filepath.Join(dir, "empty"), filepath.Join(dir, "overlay.json")
	replace := map[string]string{}
	err := filepath.WalkDir("static", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		full, err := filepath.Abs(name)
		replace[full] = empty
		return err
	})
	text, _ := json.Marshal(map[string]any{"Replace": replace}) // texts always encode
	if err := errors.Join(err, os.WriteFile(empty, nil, 0o644), os.WriteFile(overlay, text, 0o644)); err != nil {
		t.Fatal(err)
	}
	build := func(flags ...string) int64 {
		to := filepath.Join(dir, "oaas")
		args := append([]string{"build", "-ldflags", "-s -w", "-o", to}, flags...)
		if out, err := exec.CommandContext(t.Context(), "go", append(args, "../cmd/oaas")...).CombinedOutput(); err != nil {
			t.Fatalf("build oaas: %v\n%s", err, out)
		}
		built, err := os.Stat(to)
		if err != nil {
			t.Fatal(err)
		}
		return built.Size()
	}
	return build() - build("-overlay", overlay)
}

// processorTime returns the processor time of this process in seconds.
func processorTime(t testing.TB) float64 {
	var use syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &use); err != nil {
		t.Fatal(err)
	}
	return time.Duration(use.Utime.Nano() + use.Stime.Nano()).Seconds()
}

// metric returns what the browser has measured of a tab.
func metric(p *browser.Tab, name string) (value float64) {
	p.T.Helper()
	p.Do(chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		if _, err := cdp.Call(ctx, target, performance.Enable, performance.EnableParams{}); err != nil {
			return err
		}
		got, err := cdp.Call(ctx, target, performance.GetMetrics, cdp.Empty{})
		for _, m := range got.Metrics {
			if m.Name == name {
				value = m.Value
			}
		}
		return err
	}))
	return value
}
