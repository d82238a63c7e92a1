package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// TestGrid controls the nodes of an oaas dev. A busy machine may elect another leader at any time,
// so nothing depends on which one leads by itself.
func TestGrid(t *testing.T) {
	url, _ := platformOf(t, 3)
	checked := loadSchemas(t)
	run := func(code int, want, line string) {
		t.Helper()
		args := append(strings.Fields(line), "--url", url)
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
			done := command(t, "", nil, args...)
			if done.code == code && strings.Contains(done.out+done.err, want) {
				checked.check(t, append([]string{"oaas"}, args...), done)
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("oaas %s: exit %d, want %d and %q\n%s%s", line, done.code, code, want, done.out, done.err)
			}
		}
	}
	run(exitOK, `"healthy": true`, "grid status -o json")
	run(exitOK, `"leader": "2"`, "grid move 2 -o json")
	run(exitOK, "member 2 is killed", "grid kill 2")
	run(exitFailed, "node 2 is stopped", "grid kill 2")
	run(exitOK, "→ if another member fails, there is no majority; start it with: oaas grid start 2", "grid status")
	run(exitOK, "1 of 3 nodes are stopped: 2", "doctor")
	run(exitOK, "", "object set shop.cart alice total=5")
	run(exitOK, "total", "object get shop.cart alice --stale") // until node 1 has it
	run(exitOK, `"member": "3"`, "grid kill 3 -o json")
	run(exitFailed, "→ 2 of 3 members are missing, so there is no majority, and all requests fail; start it with: oaas grid start 2", "grid status")
	run(exitFailed, "2 of 3 nodes are stopped", "object get shop.cart alice")
	run(exitFailed, "2 of 3 nodes are stopped: 2, 3; without a majority, all requests fail", "doctor")
	run(exitOK, "total", "object get shop.cart alice --stale")
	run(exitOK, `"member": "2"`, "grid start 2 -o json")
	run(exitOK, "member 3 is running", "grid start 3")
	run(exitOK, "total", "object get shop.cart alice")
	run(exitOK, "member 1 is drained", "grid drain 1")
	run(exitFailed, "member 1 is drained, so it does not lead", "grid move 1")
	run(exitOK, `"member": "1"`, "grid drain 1 --end -o json")
	run(exitOK, "member 1 leads", "grid move 1")
	run(exitFailed, `there is no node "7"; nodes are: 1, 2, 3`, "grid move 7")
	run(exitUsage, "MEMBER is missing", "grid drain")
}

// TestGridWithoutMembers asks platforms that keep one copy, or are none.
func TestGridWithoutMembers(t *testing.T) {
	url, _ := platform(t)
	done := command(t, "", nil, "grid", "status", "--url", url)
	if done.code != exitFailed || !strings.Contains(done.err, "keeps one copy of its data; start it with: oaas dev --nodes 3") {
		t.Errorf("exit %d\n%s%s", done.code, done.out, done.err)
	}
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	done = command(t, "", nil, "grid", "kill", "1", "--url", other.URL)
	if done.code != exitFailed || !strings.Contains(done.err, "is no oaas dev") {
		t.Errorf("exit %d\n%s%s", done.code, done.out, done.err)
	}
}

// TestGridOfCluster reads and orders the members of a class over a stand-in for an API server that
// forwards requests to pods, of which the first does not answer.
func TestGridOfCluster(t *testing.T) {
	all := []replica.Status{{Name: "cart-odgm-0"}, {Name: "cart-odgm-1", ID: "1", Term: 3, Leader: "cart-odgm-1", Voter: true, Applied: 9}, {Name: "cart-odgm-2", ID: "2", Term: 3, Leader: "cart-odgm-1", Applied: 4}}
	answer := func(w http.ResponseWriter, value any) {
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(value); err != nil {
			t.Error(err)
		}
	}
	type object = map[string]any
	pod := func(name string) object {
		owner, _, _ := strings.Cut(name, "-")
		return object{"metadata": object{"name": name, "labels": object{"oaas.io/owner": owner}}, "spec": object{"containers": []object{
			{"name": "odgm", "ports": []object{{"name": "http", "containerPort": 8080}}},
		}}}
	}
	const pods = "/api/v1/namespaces/shop/pods"
	server := http.NewServeMux()
	server.HandleFunc("GET /api/v1", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, object{"resources": []object{{"name": "pods", "kind": "Pod", "namespaced": true}, {"name": "secrets", "kind": "Secret", "namespaced": true}}})
	})
	server.HandleFunc("GET /apis/oaas.io/v1alpha1", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, object{"resources": []object{{"name": "classruntimes", "kind": "ClassRuntime", "namespaced": true}}})
	})
	server.HandleFunc("GET /apis/oaas.io/v1alpha1/namespaces/shop/classruntimes", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, object{"items": []object{{"metadata": object{"name": "cart"}, "spec": object{"package_class_key": "shop.cart"}},
			{"metadata": object{"name": "note"}, "spec": object{"package_class_key": "shop.note"}}}})
	})
	server.HandleFunc("GET /api/v1/namespaces/shop/secrets/oaas-access", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, object{"data": object{"key": "a2V5IG9mIHRoZSBwYXJ0cw=="}})
	})
	server.HandleFunc("GET "+pods, func(w http.ResponseWriter, _ *http.Request) {
		answer(w, object{"items": []object{pod("cart-odgm-1"), pod("cart-odgm-0"), pod("note-odgm-0"), {"metadata": object{"name": "fn", "labels": object{"oaas.io/owner": "cart"}}}}})
	})
	server.HandleFunc(pods+"/{pod}/proxy/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "error trying to reach service", http.StatusBadGateway)
	})
	server.HandleFunc("GET "+pods+"/cart-odgm-1:8080/proxy/members", func(w http.ResponseWriter, _ *http.Request) { answer(w, all) })
	server.HandleFunc("GET "+pods+"/note-odgm-0:8080/proxy/members", func(w http.ResponseWriter, _ *http.Request) {
		backup.Refuse(w, fault.New(fault.Conflict, "this grid keeps one copy of its data"))
	})
	server.HandleFunc("POST "+pods+"/cart-odgm-1:8080/proxy/members/cart-odgm-0/drain", func(w http.ResponseWriter, r *http.Request) {
		_, path, _ := strings.Cut(r.URL.Path, "/proxy")
		pod := httptest.NewRequest(r.Method, path, nil)
		pod.Header = r.Header
		if !parts.Ordered("key of the parts", pod, time.Now()) {
			t.Error("the order has no proof")
		}
		all[0] = replica.Status{Name: "cart-odgm-0", ID: "0", Drained: true, Voter: true}
		w.WriteHeader(http.StatusNoContent)
	})
	api := httptest.NewServer(server)
	defer api.Close()
	config := filepath.Join(t.TempDir(), "config")
	text := `{"clusters": [{"name": "c", "cluster": {"server": "` + api.URL + `"}}], "contexts": [{"name": "c", "context": {"cluster": "c"}}], "current-context": "c"}`
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		line string
		want []string
	}{
		{"status shop.cart", []string{"cart-odgm-1  leader  ok", "cart-odgm-2  copy    receives all data  5", "→ shop.cart: if another member fails, there is no majority; start cart-odgm-0"}},
		{"status", []string{"cart-odgm-1  leader  ok", "note-odgm-0  leader  ok"}},
		{"status shop.other", []string{"no grid of class shop.other runs in namespace shop"}},
		{"move cart-odgm-9", []string{`there is no pod "cart-odgm-9" with a grid in namespace shop`}},
		{"drain cart-odgm-0", []string{"member cart-odgm-0 is drained\nmember cart-odgm-1 leads"}},
	} {
		done := command(t, "", nil, append(strings.Fields("grid "+c.line), "--kubeconfig", config, "-n", "shop")...)
		for _, part := range c.want {
			if !strings.Contains(done.out+done.err, part) {
				t.Errorf("oaas grid %s: no %q in\n%s%s", c.line, part, done.out, done.err)
			}
		}
	}
}

// TestGridAdvice shows members of which some answer, but do not vote.
func TestGridAdvice(t *testing.T) {
	const lacking = "no member can lead: as the member says"
	away := func(name string) replica.Status { return replica.Status{Name: name} }
	empty := func(name string) replica.Status { return replica.Status{Name: name, ID: name} }
	voter := func(name, leader, problem string, last uint64) replica.Status {
		return replica.Status{Name: name, ID: name, Member: true, Voter: true, Term: 1, Leader: leader, Problem: problem, Last: last}
	}
	for what, c := range map[string]struct {
		all  []replica.Status
		code int
		want string
	}{
		"new members": {
			[]replica.Status{away("a1"), away("a2"), voter("a3", "", lacking, 5), empty("a4"), empty("a5")},
			exitFailed, "→ " + lacking + "; start a1 and a2; if their data is lost for good: oaas grid recover a3\n",
		},
		"before the members have noticed": {
			[]replica.Status{voter("a1", "", "", 5), empty("a2"), away("a3")}, exitFailed, "→ no member leads",
		},
		"two empty disks": {
			[]replica.Status{empty("a1"), empty("a2"), voter("a3", "", lacking, 5)},
			exitFailed, "→ " + lacking + "; if their data is lost for good: oaas grid recover a3\n",
		},
		"no group yet": {
			[]replica.Status{{Name: "a1", ID: "1", HasData: true, Problem: "still missing: a3"}, empty("a2"), away("a3")},
			exitFailed, "→ still missing: a3; start a3\n",
		},
		"the latest copy": {
			[]replica.Status{voter("a1", "", lacking, 4), voter("a2", "", lacking, 5), away("a3"), away("a4"), away("a5")},
			exitFailed, "oaas grid recover a2\n",
		},
		"a leader and new members": {
			[]replica.Status{away("a1"), voter("a2", "a2", "", 5), voter("a3", "a2", "", 5), empty("a4"), empty("a5")},
			exitOK, "→ if another member fails, there is no majority; start a1\n",
		},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/members" {
				http.NotFound(w, r)
			} else if err := json.NewEncoder(w).Encode(c.all); err != nil {
				t.Error(err)
			}
		}))
		done := command(t, "", nil, "grid", "status", "--url", server.URL)
		server.Close()
		if done.code != c.code || !strings.Contains(done.out, c.want) || c.code == exitFailed && strings.Contains(done.out, memberReceives) {
			t.Errorf("%s: exit %d, want %d and %q\n%s%s", what, done.code, c.code, c.want, done.out, done.err)
		}
	}
}

// TestGridThatGrows describes a leader whose new members do not run yet. It serves, and there is
// nothing to recover.
func TestGridThatGrows(t *testing.T) {
	all := []replica.Status{{Name: "a1", ID: "a1", Leader: "a1", Voter: true, Role: replica.Voter, HasData: true}, {Name: "a2"}, {Name: "a3"}}
	if v := describeMembers("", all, false); v.Leader != "a1" || v.Todo != "start a2 and a3" {
		t.Errorf("%q leads, and the advice is %q", v.Leader, v.Todo)
	}
}
