package auth

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/internal/plain/plaintest"
	"github.com/hpcclab/oaas-go/test/port"
)

const patience = time.Minute

// manager is a Package Manager that tells the document at an address.
type manager struct {
	address string
	server  *http.Server

	mu      sync.Mutex
	current Document
	changed chan struct{}
}

func (m *manager) set(d Document) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d.Revision = m.current.Revision + 1
	m.current = d
	if m.changed != nil {
		close(m.changed)
	}
	m.changed = make(chan struct{})
}

func (m *manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != documentPath || r.Header.Get("Authorization") != "Bearer key" {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	for {
		m.mu.Lock()
		d, changed := m.current, m.changed
		m.mu.Unlock()
		if r.FormValue("after") != strconv.FormatUint(d.Revision, 10) {
			_ = json.NewEncoder(w).Encode(d)
			return
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}

func (m *manager) start(t *testing.T) {
	t.Helper()
	listener, err := net.Listen("tcp", m.address)
	if err != nil {
		t.Fatal(err)
	}
	m.server = &http.Server{Handler: m}
	go m.server.Serve(listener) //nolint:errcheck // it ends with Close
	t.Cleanup(m.stop)
}

func (m *manager) stop() { _ = m.server.Close() }

// becomes waits until a credential has a result: the code of the error, or a role.
func becomes(t *testing.T, a *Authority, credential, want string) {
	t.Helper()
	var got string
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		c, err := a.Authenticate(t.Context(), credential)
		got = string(fault.CodeOf(err))
		if err == nil {
			got = c.Role("").String()
		}
		if got == want {
			return
		}
	}
	t.Fatalf("the credential is %s, want %s", got, want)
}

// The process starts before the Package Manager, follows its changes, and goes on while it is away.
func TestSourceFollowsTheManager(t *testing.T) {
	address := port.Free(t)
	m := &manager{address: address}
	var log lines
	s := Source{URL: "http://" + address + "/", Key: "key"}
	a, err := s.Authority(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	token, text := NewToken(Token{Name: "ci", Role: Viewer}, time.Now())
	becomes(t, a, text, "UNAVAILABLE")
	log.await(t, "everybody is refused until")
	m.set(Document{Protected: true, Tokens: []Token{token}})
	m.start(t)
	becomes(t, a, text, "viewer")
	began := time.Now()
	for range 50 { // far more of them than a client that polls would notice
		m.set(Document{Protected: true})
		becomes(t, a, text, "UNAUTHENTICATED")
		m.set(Document{Protected: true, Tokens: []Token{token}})
		becomes(t, a, text, "viewer")
	}
	t.Logf("100 changes took %s", time.Since(began))
	m.stop()
	log.await(t, "the last one holds")
	becomes(t, a, text, "viewer")
	token.Role = Operator
	m.set(Document{Protected: true, Tokens: []Token{token}})
	m.start(t)
	becomes(t, a, text, "operator")
	log.await(t, "is there again")
}

// An answer that is no document does not open the platform, and does not end the last one.
func TestSourceWithStrangeAnswers(t *testing.T) {
	token, text := NewToken(Token{Name: "ci", Role: Viewer}, time.Now())
	good, err := json.Marshal(Document{Revision: 1, Protected: true, Tokens: []Token{token}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		status       int
		answer, want string
	}{
		{200, "{}", `want \"protected\": true or false`},
		{200, "null", `want \"protected\": true or false`},
		{200, "", "it is no document"},
		{200, "<html>", "it is no document"},
		{200, `{"protected":true,"issuers":[{}]}`, "want a name"},
		{200, string(good[:len(good)/2]), "it is no document"},
		{404, "", "want the address of a Package Manager"},
		{401, "", "refuses OAAS_ACCESS_KEY"},
	} {
		var answers sync.Map
		var asked atomic.Int64
		answers.Store("status", c.status)
		answers.Store("answer", c.answer)
		address := port.Free(t)
		server := &http.Server{Addr: address, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			status, _ := answers.Load("status")
			answer, _ := answers.Load("answer")
			w.WriteHeader(status.(int))
			_, _ = w.Write([]byte(answer.(string)))
		})}
		go server.ListenAndServe() //nolint:errcheck // it ends with Close
		var log lines
		ctx, stop := context.WithCancel(t.Context())
		s := Source{URL: "http://" + address, Key: "key"}
		a, err := s.Authority(ctx, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		log.await(t, c.want)
		becomes(t, a, text, "UNAVAILABLE")
		if c.want == "want a name" { // it stays unusable, although there is no newer one
			for before := asked.Load(); asked.Load() < before+2; {
				time.Sleep(5 * time.Millisecond)
			}
			if strings.Contains(log.String(), "is there again") {
				t.Errorf("the log says that the document can be used: %s", &log)
			}
		}
		answers.Store("status", 200)
		answers.Store("answer", string(good))
		becomes(t, a, text, "viewer")
		stop()
		_ = server.Close()
	}
}

func TestSourceFollowsAFile(t *testing.T) {
	dir := t.TempDir()
	token, text := NewToken(Token{Name: "ci", Role: Viewer}, time.Now())
	write := func(name string, d Document) {
		t.Helper()
		content, err := json.Marshal(d)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("a", Document{Protected: true, Tokens: []Token{token}})
	write("b", Document{Protected: true})
	file := filepath.Join(dir, "access.json") // a link, as in a volume of Kubernetes
	link := func(to string) {
		t.Helper()
		if err := os.Symlink(to, file+".new"); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	link("a")
	var log lines
	s := Source{File: file}
	a, err := s.Authority(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	becomes(t, a, text, "viewer")
	link("b")
	becomes(t, a, text, "UNAUTHENTICATED")
	write("b", Document{Protected: true, Tokens: []Token{token}})
	becomes(t, a, text, "viewer")
	if err := os.WriteFile(filepath.Join(dir, "b"), []byte(`{"protected":`), 0o600); err != nil {
		t.Fatal(err)
	}
	log.await(t, "the last one holds")
	becomes(t, a, text, "viewer")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	log.await(t, "no such file")
	becomes(t, a, text, "viewer")
	link("a")
	log.await(t, "is there again")
}

func TestDocumentForms(t *testing.T) {
	for form, data := range plaintest.Forms("{\n \"protected\": true,\n \"tokens\": [{\"id\": \"büro\"}]\n}\n") {
		if d, err := ParseDocument(data); err != nil || !d.Protected || d.Tokens[0].ID != "büro" {
			t.Errorf("%s: %+v, %v", form, d, err)
		}
	}
}

func TestSourceSettings(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "none")
	for _, c := range []struct {
		env  map[string]string
		want string
	}{
		{nil, ""},
		{map[string]string{"OAAS_ACCESS_KEY": "k"}, ""},
		{map[string]string{"OAAS_ACCESS_URL": "http://pm"}, "OAAS_ACCESS_KEY is missing"},
		{map[string]string{"OAAS_ACCESS_URL": "pm", "OAAS_ACCESS_KEY": "k"}, `OAAS_ACCESS_URL="pm": want an address`},
		{map[string]string{"OAAS_ACCESS_URL": "http://pm", "OAAS_ACCESS_FILE": "f"}, "want one of them"},
		{map[string]string{"OAAS_ACCESS_FILE": missing}, missing},
	} {
		var s Source
		if err := s.Settings().Load(nil, func(name string) (string, bool) { v, ok := c.env[name]; return v, ok }); err != nil {
			t.Fatal(err)
		}
		a, err := s.Authority(t.Context(), slog.New(slog.DiscardHandler))
		if c.want == "" && (a != nil || err != nil) || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v: %v, %v, want %q", c.env, a, err, c.want)
		}
		if text, err := json.Marshal(s); err != nil || strings.Contains(string(text), `"k"`) {
			t.Errorf("the key is shown: %s, %v", text, err)
		}
	}
}

// A part with the key of a protected platform, but without its document, says that it is open.
func TestKeyWithoutSource(t *testing.T) {
	for source, warns := range map[Source]bool{{}: false, {Key: "k"}: true} {
		var log lines
		if a, err := source.Authority(t.Context(), slog.New(slog.NewTextHandler(&log, nil))); a != nil || err != nil {
			t.Fatal(a, err)
		}
		if warns != (strings.Contains(log.text, "level=WARN") && strings.Contains(log.text, "OAAS_ACCESS_URL")) {
			t.Errorf("%+v: the log has %q", source, log.text)
		}
	}
}

// lines is a log.
type lines struct {
	mu   sync.Mutex
	text string
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text += string(p)
	return len(p), nil
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text
}

// await waits until the log has a text, and removes everything up to it.
func (l *lines) await(t *testing.T, want string) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		l.mu.Lock()
		_, rest, found := strings.Cut(l.text, want)
		if found {
			l.text = rest
		}
		text := l.text
		l.mu.Unlock()
		if found {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the log has no %q:\n%s", want, text)
		}
	}
}
