package audit

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/internal/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// patience is the time for what happens in other goroutines.
const patience = 30 * time.Second

func open(t *testing.T, cfg Config) *Log {
	t.Helper()
	cfg.Logger = slog.New(slog.DiscardHandler)
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// finish closes a log, after which its events are in its files.
func finish(t *testing.T, l *Log) {
	t.Helper()
	ctx, stop := context.WithTimeout(context.Background(), patience)
	defer stop()
	l.Close(ctx)
}

// inFiles returns all events of a folder, with a log that only reads.
func inFiles(t *testing.T, dir string, since time.Time) (all []auth.Event) {
	t.Helper()
	cfg := Defaults()
	cfg.Dir = dir
	l := open(t, cfg)
	defer finish(t, l)
	if err := l.Read(context.Background(), since, false, func(e *auth.Event) error {
		all = append(all, *e)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return all
}

func TestEventHasWhatTheContextKnows(t *testing.T) {
	cfg := Defaults()
	cfg.Dir = filepath.Join(t.TempDir(), "audit")
	l := open(t, cfg)
	id := trace.TraceID{1, 2, 3}
	ctx := trace.ContextWithRemoteSpanContext(context.Background(), trace.NewSpanContext(trace.SpanContextConfig{TraceID: id, SpanID: trace.SpanID{1}}))
	ctx = auth.With(auth.Through(ctx, "http"), &auth.Caller{Subject: "alice", Issuer: "company"})
	l.Record(ctx, auth.Event{Action: auth.ActionCall, Target: "iot.thermostat/t1", Method: "reboot", Reason: "only the owner may"})
	keys := make([]string, 5000)
	for i := range keys {
		keys[i] = fmt.Sprint("key", i)
	}
	l.Record(context.Background(), auth.Event{Caller: strings.Repeat("é", 5000), Issuer: "x", Action: auth.ActionWrite, Entries: keys, Allowed: true})
	finish(t, l)
	l.Record(ctx, auth.Event{Action: auth.ActionCall}) // too late, and harmless

	all := inFiles(t, cfg.Dir, time.Time{})
	if len(all) != 2 {
		t.Fatalf("the log has %d events, want 2: %+v", len(all), all)
	}
	got := all[0]
	if since := time.Since(got.Time); since < 0 || since > patience {
		t.Errorf("the event is of %s", got.Time)
	}
	got.Time = time.Time{}
	want := auth.Event{
		Caller: "alice", Issuer: "company", Action: "call", Target: "iot.thermostat/t1", Method: "reboot", Reason: "only the owner may",
		Trace: id.String(), Entrance: "http",
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the log has %+v, want %+v", got, want)
	}
	if n, last := len(all[1].Entries), all[1].Entries[len(all[1].Entries)-1]; n != mostEntries+1 || last != "… 4900 more" {
		t.Errorf("of 5000 entries, %d are in the log, the last is %q", n, last)
	}
	if n := len(all[1].Caller); n > mostText+len("…") {
		t.Errorf("the name of the caller has %d bytes", n)
	}
	if runtime.GOOS == "windows" {
		return
	}
	for _, path := range []string{cfg.Dir, filepath.Join(cfg.Dir, names(t, cfg.Dir)[0])} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("others than the owner can reach %s: %v, %v", path, info.Mode(), err)
		}
	}
}

func names(t *testing.T, dir string) []string {
	t.Helper()
	list, err := (&files{dir: dir}).list()
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestNoLogRecordsNothing(t *testing.T) {
	l := open(t, Defaults())
	if l != nil {
		t.Fatalf("without settings, there is a log: %+v", l)
	}
	l.Record(context.Background(), auth.Event{Action: auth.ActionCall})
	l.Close(context.Background())
	answer := httptest.NewRecorder()
	l.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, Path, nil))
	if answer.Code != http.StatusNotFound || !strings.Contains(answer.Body.String(), "OAAS_AUDIT_DIR") {
		t.Errorf("the answer is %d %s, want 404 and the setting that helps", answer.Code, answer.Body)
	}
}

// Each file covers a part of the time and of the size; the oldest go first.
func TestOldEventsAreDeleted(t *testing.T) {
	const most = 64 << 10
	f := &files{dir: t.TempDir(), keep: time.Hour, most: most, changed: make(chan struct{})}
	defer f.close()
	for i := range 2000 {
		if _, err := f.write(t.Context(), []auth.Event{{Action: auth.ActionCall, Target: fmt.Sprint("a.b/", i), Allowed: true}}); err != nil {
			t.Fatal(err)
		}
	}
	total := int64(0)
	list := names(t, f.dir)
	for _, name := range list {
		info, err := os.Stat(filepath.Join(f.dir, name))
		if err != nil {
			t.Fatal(err)
		}
		total += info.Size()
	}
	if total > most+most/share || total < most/2 {
		t.Errorf("%d files have %d bytes together, want about %d", len(list), total, most)
	}
	all := inFiles(t, f.dir, time.Time{})
	if last := all[len(all)-1].Target; last != "a.b/1999" {
		t.Errorf("the last event is of %s", last)
	}
	for i := range all[1:] {
		if want := len(all[i].Target); len(all[i+1].Target) < want || len(all[i+1].Target) == want && all[i+1].Target <= all[i].Target {
			t.Fatalf("%s comes after %s", all[i+1].Target, all[i].Target)
		}
	}

	old := time.Now().Add(-2 * time.Hour)
	for _, name := range list[:len(list)-1] {
		if err := os.Chtimes(filepath.Join(f.dir, name), old, old); err != nil {
			t.Fatal(err)
		}
	}
	f.tidy()
	if left := names(t, f.dir); !slices.Equal(left, list[len(list)-1:]) {
		t.Errorf("after their time, %d of %d files are there", len(left), len(list))
	}
}

// A crash cuts the last line. What comes before and after it is read.
func TestCutLine(t *testing.T) {
	dir := t.TempDir()
	for i, text := range []string{
		`{"time":"2026-01-01T00:00:01Z","action":"call","target":"a.b/1","allowed":true}` + "\n" + `{"time":"2026-01-01T00:0`,
		`{"time":"2026-01-02T00:00:01Z","action":"call","target":"a.b/2","allowed":true}` + "\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("2026010%dT000000.000Z%s", i+1, extension)), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ since, want string }{
		{"2020-01-01T00:00:00Z", "a.b/1 a.b/2"},
		{"2026-01-01T00:00:02Z", "a.b/2"},
		{"2026-01-02T00:00:01Z", "a.b/2"},
		{"2026-01-02T00:00:02Z", ""},
	} {
		since, err := time.Parse(time.RFC3339, c.since)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range inFiles(t, dir, since) {
			got = append(got, e.Target)
		}
		if text := strings.Join(got, " "); text != c.want {
			t.Errorf("since %s, there is %q, want %q", c.since, text, c.want)
		}
	}
}

func TestFollow(t *testing.T) {
	cfg := Defaults()
	cfg.Dir, cfg.Size = t.TempDir(), 4<<10 // several files
	l := open(t, cfg)
	server := httptest.NewServer(l)
	defer server.Close()
	l.Record(t.Context(), auth.Event{Caller: "alice", Time: time.Now().Add(-time.Hour), Action: auth.ActionCall, Target: "a.b/old"})
	response, err := http.Get(server.URL + Path + "?since=10m&refused=true&follow=true")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	for i := range 200 {
		l.Record(t.Context(), auth.Event{Caller: "alice", Action: auth.ActionCall, Target: fmt.Sprint("a.b/", i), Allowed: i%2 == 0})
		if i%2 == 0 {
			continue
		}
		if !lines.Scan() {
			t.Fatalf("the stream ended after %d events: %v", i, lines.Err())
		}
		var e auth.Event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil || e.Target != fmt.Sprint("a.b/", i) {
			t.Fatalf("event %d is %s, %v", i, lines.Bytes(), err)
		}
	}
	finish(t, l)
	if lines.Scan() {
		t.Errorf("after the end, there is %s", lines.Bytes())
	}
	if err := lines.Err(); err != nil {
		t.Errorf("the stream does not end by itself: %v", err)
	}
	for _, query := range []string{"since=yesterday", "since=-1h", "follow=2", "refused=perhaps"} {
		response, err := http.Get(server.URL + Path + "?" + query)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if name, _, _ := strings.Cut(query, "="); response.StatusCode != http.StatusBadRequest || !strings.Contains(string(text), name+"=") {
			t.Errorf("%s: %d %s", query, response.StatusCode, text)
		}
	}
}

// While the files cannot be written, requests go on; later, the log says how much is missing.
func TestGap(t *testing.T) {
	cfg := Defaults()
	cfg.Dir = filepath.Join(t.TempDir(), "audit")
	if err := os.WriteFile(cfg.Dir, nil, 0o600); err != nil { // in the place of the folder
		t.Fatal(err)
	}
	var lines lockedText
	cfg.Logger = slog.New(slog.NewTextHandler(&lines, nil))
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		l.Record(t.Context(), auth.Event{Caller: "alice", Action: auth.ActionCall})
	}
	for end := time.Now().Add(patience); !strings.Contains(lines.String(), "loses events") || len(l.queues[0].events) > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("nothing reports that events are lost")
		}
	}
	if err := os.Remove(cfg.Dir); err != nil {
		t.Fatal(err)
	}
	l.Record(t.Context(), auth.Event{Caller: "alice", Action: auth.ActionCall, Target: "a.b/1"})
	finish(t, l)
	all := inFiles(t, cfg.Dir, time.Time{})
	if len(all) < 2 || all[0].Action != auth.ActionLost || all[0].Reason == "" || all[len(all)-1].Target != "a.b/1" {
		t.Fatalf("the log has %+v", all)
	}
	// The last of the three may have been written after the folder was there.
	if kept := uint64(len(all) - 2); all[0].Missed+kept != 3 {
		t.Errorf("of 3 events, %d are said to be missing and %d are there", all[0].Missed, kept)
	}
}

type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// The receiver is away first, refuses an event for good, and gets all others.
func TestSink(t *testing.T) {
	var mu sync.Mutex
	got := map[string]auth.Event{}
	attempts := map[string]int{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		events, err := eventing.Receive(r, eventing.Limits{})
		if err != nil || len(events) != 1 {
			t.Errorf("received %d events, %v", len(events), err)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		ev := events[0]
		attempts[ev.Subject]++
		switch {
		case attempts[ev.Subject] == 1 && ev.Subject != "":
			w.WriteHeader(http.StatusServiceUnavailable)
		case ev.Subject == "a.b/7":
			w.WriteHeader(http.StatusForbidden)
		default:
			var e auth.Event
			if err := json.Unmarshal(ev.Data, &e); err != nil || ev.Type != TypePrefix+e.Action || ev.Source != "/oaas/audit/gateway-1" {
				t.Errorf("the event is %+v, %v", ev, err)
			}
			got[e.Action+" "+e.Target] = e
		}
	}))
	defer server.Close()
	cfg := Defaults()
	cfg.Sink, cfg.Process = server.URL, "gateway-1"
	l := open(t, cfg)
	for i := range 20 {
		l.Record(t.Context(), auth.Event{Caller: "alice", Action: auth.ActionCall, Target: fmt.Sprint("a.b/", i)})
	}
	finish(t, l)
	mu.Lock()
	defer mu.Unlock()
	if len(got) != 20 { // 19 and the one about the gap
		t.Errorf("%d events arrived, want 20", len(got))
	}
	if gap := got["lost "]; gap.Missed != 1 || !strings.Contains(gap.Reason, "403") {
		t.Errorf("the gap is %+v", gap)
	}
}

// The events of one process arrive in the log of another one, which is away first.
func TestForward(t *testing.T) {
	manager := Defaults()
	manager.Dir = t.TempDir()
	log := open(t, manager)
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.URL.Path != Path || r.Header.Get("Authorization") != "Bearer key" {
			t.Errorf("the request is %s %s %v", r.Method, r.URL, r.Header)
		}
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		log.Collect(w, r)
	}))
	defer server.Close()
	cfg := Defaults()
	cfg.Manager, cfg.Key = server.URL+"/", "key"
	l := open(t, cfg)
	for i := range 1000 {
		l.Record(t.Context(), auth.Event{Caller: "alice", Issuer: "oaas", Action: auth.ActionCall, Target: fmt.Sprint("a.b/", i)})
	}
	finish(t, l)
	finish(t, log)
	all := inFiles(t, manager.Dir, time.Time{})
	if len(all) != 1000 || all[999].Target != "a.b/999" || all[999].Caller != "alice" || all[999].Time.IsZero() {
		t.Errorf("%d events arrived, the last is %+v", len(all), all[len(all)-1])
	}
	answer := httptest.NewRecorder()
	log.Collect(answer, httptest.NewRequest(http.MethodPost, Path, strings.NewReader("{\"action\":\"call\"}\n{")))
	if answer.Code != http.StatusBadRequest || !strings.Contains(answer.Body.String(), "event 2") {
		t.Errorf("half an event: %d %s", answer.Code, answer.Body)
	}
}

// A receiver that never answers costs memory for a bounded number of events, and no time.
func TestReceiverHangs(t *testing.T) {
	asked, release := make(chan struct{}, 1), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		asked <- struct{}{}
		<-release
	}))
	defer server.Close()
	defer close(release)
	cfg := Defaults()
	cfg.Sink = server.URL
	l := open(t, cfg)
	record := func() { l.Record(t.Context(), auth.Event{Caller: "alice", Action: auth.ActionCall}) }
	record()
	<-asked
	for range 2 * waiting {
		record()
	}
	if full := l.queues[0].full.Load(); full != waiting {
		t.Errorf("%d events found no room, want %d", full, waiting)
	}
	ctx, stop := context.WithCancel(context.Background())
	stop()
	l.Close(ctx) // returns, although the receiver hangs
}

func BenchmarkRecord(b *testing.B) {
	cfg := Defaults()
	cfg.Dir, cfg.Logger = b.TempDir(), slog.New(slog.DiscardHandler)
	l, err := Open(cfg)
	if err != nil {
		b.Fatal(err)
	}
	ctx := auth.With(auth.Through(b.Context(), "http"), &auth.Caller{Subject: "alice", Issuer: "company"})
	for b.Loop() {
		l.Record(ctx, auth.Event{Action: auth.ActionCall, Target: "iot.thermostat/t1", Method: "reboot", Allowed: true})
	}
	b.ReportMetric(float64(l.queues[0].full.Load())/float64(b.N), "lost/op")
	l.Close(context.Background())
}
