package main

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/internal/process"
	"github.com/hpcclab/oaas-go/odgm/remote"
)

func TestExitCodes(t *testing.T) {
	noURL := filepath.Join(t.TempDir(), "oaas-package.yaml")
	text := "name: a\nversion: \"1.0\"\nclasses:\n  - key: b\n    function_bindings: [{name: f, function_key: main}]\nfunctions:\n  - {key: main, runtime: go}\n"
	if err := os.WriteFile(noURL, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	interrupted, stop := context.WithCancel(t.Context())
	stop()
	for _, c := range []struct {
		name      string
		ctx       context.Context
		args      []string
		env       map[string]string
		code      int
		out, said string
	}{
		{"help", t.Context(), []string{"--help"}, nil, process.OK, "", "ODGM_DATA_DIR"},
		{"print", t.Context(), []string{"--print-config", "-e", "tcp/a:1"}, map[string]string{"ODGM_HTTP_PORT": "99"}, process.OK, `"listen": ":99"`, ""},
		{"flag before variable", t.Context(), []string{"--print-config", "--listen", ":98"}, map[string]string{"ODGM_HTTP_PORT": "99"}, process.OK, `"listen": "--listen"`, ""},
		{"seconds", t.Context(), []string{"--print-config"}, map[string]string{"ODGM_DRAIN_TIMEOUT": "20"}, process.OK, `"drain_timeout": 20000000000`, ""},
		{"unknown flag", t.Context(), []string{"--nonsense"}, nil, process.BadUsage, "", "nonsense"},
		{"argument", t.Context(), []string{"start"}, nil, process.BadUsage, "", `"start"`},
		{"bad port", t.Context(), nil, map[string]string{"ODGM_HTTP_PORT": "x"}, process.BadUsage, "", `ODGM_HTTP_PORT="x"`},
		{"bad collection", t.Context(), nil, map[string]string{"ODGM_COLLECTION": "{"}, process.BadUsage, "", "ODGM_COLLECTION"},
		{"collection twice", t.Context(), nil, map[string]string{"ODGM_COLLECTION": `[{"name":"a.b"},{"name":"a.b"}]`}, process.BadUsage, "", "duplicate collection a.b"},
		{"bad endpoint", t.Context(), []string{"-e", "tcp"}, nil, process.BadUsage, "", "connect/endpoints"},
		{"bad locality", t.Context(), nil, map[string]string{"ODGM_ZENOH_EVENT_LOCALITY": "far"}, process.BadUsage, "", "far"},
		{"no package", t.Context(), []string{"--package", "none.yaml"}, nil, process.BadUsage, "", "none.yaml"},
		{"function without url", t.Context(), []string{"--package", noURL}, nil, process.BadUsage, "", "has no url"},
		{"bad package manager", t.Context(), []string{"--package-manager", "oaas-pm"}, nil, process.BadUsage, "", `package manager "oaas-pm"`},
		{"bad module host", t.Context(), nil, map[string]string{"ODGM_MODULE_HOSTS": "a,http://b"}, process.BadUsage, "", `module host "http://b"`},
		{"bad module limit", t.Context(), []string{"--module-limit", "1GiB"}, nil, process.BadUsage, "", `--module-limit="1GiB": want a whole number`},
		{"large module limit", t.Context(), []string{"--module-limit", "67108865"}, nil, process.BadUsage, "", `--module-limit="67108865": want a whole number from 1 to 67108864`},
		{"no module timeout", t.Context(), []string{"--module-timeout", "0s"}, nil, process.BadUsage, "", `--module-timeout="0s": want a duration`},
		{"module of OaaS-RS", t.Context(), nil, map[string]string{"ODGM_COLLECTION": `[{"name":"a.b","invocations":{"fn_routes":{"f":{"url":"wasm://f"}}}}]`},
			process.BadUsage, "", "components, which are not supported"},
		{"two members", t.Context(), []string{"--members", "a=h:1,b=h:2", "--member", "a", "--data-dir", "d"}, nil, process.BadUsage, "", "2 members: want an odd number"},
		{"a member twice", t.Context(), []string{"--members", "a=h:1,b=h:2,a=h:3", "--member", "a", "--data-dir", "d"}, nil, process.BadUsage, "", `"a=h:3": another member`},
		{"another member", t.Context(), []string{"--members", "a=h:1", "--member", "b", "--data-dir", "d"}, nil, process.BadUsage, "", `"b" is not in the list`},
		{"proxy without a key", t.Context(), []string{"tls-proxy"}, nil, process.BadUsage, "", "OAAS_SIGNATURE_KEY is not set"},
		{"proxy of no function", t.Context(), []string{"tls-proxy", "--function", "8080"}, map[string]string{"OAAS_SIGNATURE_KEY": "key"}, process.BadUsage, "", `--function="8080": want host:port`},
		{"interrupted", interrupted, nil, nil, process.Interrupted, "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out, errOut bytes.Buffer
			env := &process.Environment{Args: c.args, Out: &out, Err: &errOut, Lookup: func(name string) (string, bool) { v, ok := c.env[name]; return v, ok }}
			if code := process.Code("oaas-odgm", env, run(c.ctx, env)); code != c.code {
				t.Errorf("exit code %d, want %d: %s", code, c.code, errOut.String())
			}
			if !strings.Contains(out.String(), c.out) || !strings.Contains(errOut.String(), c.said) {
				t.Errorf("out %s, said %s", out.String(), errOut.String())
			}
		})
	}
}

// TestCopiesAreWarnedOf checks that a collection which requests replication is served with a single
// warning, and any other collection without one.
func TestCopiesAreWarnedOf(t *testing.T) {
	stopped, stop := context.WithCancel(t.Context())
	stop()
	for _, c := range []struct{ fields, said string }{
		{`"replica_count":3`, "replica_count=3"},
		{`"shard_type":"raft"`, "shard_type=raft"},
		{`"shard_type":"mst","replica_count":2`, "replica_count=2, shard_type=mst"},
		{`"shard_assignments":[{"primary":1,"replica":[1],"shard_ids":[1]},{"primary":2,"replica":[2,1],"shard_ids":[2]}]`, "shard_assignments to nodes [1 2]"},
		{`"replica_count":1,"shard_type":"basic","shard_assignments":[{"primary":1,"replica":[1],"shard_ids":[1]},{"primary":null,"replica":[]}]`, ""},
	} {
		vars := map[string]string{"ODGM_COLLECTION": `[{"name":"a.b",` + c.fields + `},{"name":"plain"}]`}
		var log bytes.Buffer
		env := &process.Environment{Out: &bytes.Buffer{}, Err: &log, Lookup: func(name string) (string, bool) { v, ok := vars[name]; return v, ok }}
		if err := run(stopped, env); !errors.Is(err, process.ErrInterrupted) {
			t.Errorf("%s: %v", c.fields, err)
		}
		lines := strings.Count(log.String(), "only copy")
		if c.said == "" && lines != 0 || c.said != "" && (lines != 1 || !strings.Contains(log.String(), c.said) || !strings.Contains(log.String(), "a.b")) {
			t.Errorf("%s: want %q once, said\n%s", c.fields, c.said, log.String())
		}
	}
}

// TestLinesOfStrangers checks that a protected grid gives lines only to parts of the platform, also
// if it has no key by which it could recognize them.
func TestLinesOfStrangers(t *testing.T) {
	for _, c := range []struct {
		name      string
		key       string
		authority *auth.Authority
		status    int
	}{
		{"open", "", nil, http.StatusNotFound}, // as it is another node
		{"with a key", "key", nil, http.StatusForbidden},
		{"with a file that says who has access", "", auth.NewAuthority(auth.Config{}), http.StatusForbidden},
	} {
		s := &server{cfg: newConfig(), authority: c.authority, calls: &remote.Server{}}
		s.cfg.Access.Key = c.key
		w := httptest.NewRecorder()
		s.line(w, httptest.NewRequest(http.MethodGet, remote.LinePath+"?node=other", nil))
		if w.Code != c.status {
			t.Errorf("%s: got %d %s", c.name, w.Code, w.Body)
		}
	}
}

// TestAddressOf checks which address gateways get for their lines.
func TestAddressOf(t *testing.T) {
	for _, c := range []struct {
		listen, connected, want string
	}{
		{":8080", "tcp/10.0.0.5:41234", "10.0.0.5:8080"},
		{":8080", "tls/[fd00::5]:41234", "[fd00::5]:8080"},
		{":8080", "tcp/[::ffff:10.0.0.5]:41234", "10.0.0.5:8080"},
		{":8080", "", ""}, // not connected yet
		{":0", "tcp/10.0.0.5:41234", ""},
		{":8080", "unixsock-stream/run/zenoh tcp/10.0.0.5:41234", "10.0.0.5:8080"},
		{":8080", "tcp/127.0.0.1:41234 tcp/10.0.0.5:41234", "10.0.0.5:8080"},
		{":8080", "tcp/127.0.0.1:41234", "127.0.0.1:8080"},
		{":8080", "tcp/[fe80::1%eth0]:41234", ""},
		{"0.0.0.0:8080", "tcp/[fd00::5]:41234 tcp/10.0.0.5:41234", "10.0.0.5:8080"},
		{"[::]:8080", "tcp/10.0.0.5:41234", "10.0.0.5:8080"},
		{"10.0.0.6:8080", "tcp/10.0.0.5:41234", "10.0.0.6:8080"},
		{"127.0.0.1:8080", "tcp/10.0.0.5:41234", ""},
		{"127.0.0.1:8080", "tcp/10.0.0.5:41234 tcp/127.0.0.1:41234", "127.0.0.1:8080"},
		{"localhost:8080", "tcp/[::1]:41234", "localhost:8080"},
		{"localhost:8080", "tcp/10.0.0.5:41234", ""},
	} {
		if got := addressOf(c.listen, strings.Fields(c.connected)); got != c.want {
			t.Errorf("%s, connected from %s: got %q, want %q", c.listen, c.connected, got, c.want)
		}
	}
}
