package processes

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/test/program"
)

// members are grids that keep the data of one package together.
type members struct {
	t     *testing.T
	grids []*process
}

// memberNames returns the elements of a list of members.
func memberNames(t *testing.T, size int) (names []string) {
	for i := range size {
		names = append(names, fmt.Sprintf("m%d=%s", i, free(t)))
	}
	return names
}

func (c *cluster) startMembers(file string, size int) *members {
	return c.startListed(file, size, strings.Join(memberNames(c.t, size), ","))
}

// startListed starts grids with a list of members, or the name of a file with one.
func (c *cluster) startListed(file string, size int, list string) *members {
	m := &members{t: c.t}
	for i := range size {
		p := c.grid(file)
		p.args = append(p.args, "--members", list, "--member", fmt.Sprintf("m%d", i))
		m.grids = append(m.grids, p)
		p.start()
	}
	return m
}

// leader waits until a member leads and all of them have everything, and returns it.
func (m *members) leader() (leader *process) {
	m.t.Helper()
	until(m.t, "a member leads", func() bool {
		for _, p := range m.grids {
			if p.cmd == nil {
				continue
			}
			var all []struct {
				Name, Leader string
				Voter        bool
			}
			_, text := try(http.MethodGet, "http://"+p.addr+"/members", nil)
			if json.Unmarshal([]byte(text), &all) != nil {
				continue
			}
			for _, status := range all {
				if !status.Voter {
					return false
				}
			}
			for i, status := range all {
				if status.Name == status.Leader && m.grids[i].cmd != nil {
					leader = m.grids[i]
					return true
				}
			}
		}
		return false
	})
	return leader
}

// startWithMembers starts a cluster whose only class is kept by three members.
func startWithMembers(t *testing.T) (*cluster, *members) {
	t.Helper()
	c := startParts(t)
	file := filepath.Join(t.TempDir(), "oaas-package.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, packageFile, "shop", "counter", functions(t, "http://"+c.gate.addr)), 0o600); err != nil {
		t.Fatal(err)
	}
	c.router.start()
	m := c.startMembers(file, 3)
	c.gate.start()
	until(t, "the class is known", func() bool {
		_, text := try(http.MethodGet, c.url("/api/class"), nil)
		return strings.Contains(text, "shop.counter")
	})
	return c, m
}

// TestMembers kills and stops the leader of three members, while clients that do not retry send
// requests.
func TestMembers(t *testing.T) {
	t.Parallel()
	c, m := startWithMembers(t)
	under(t, c, workers(), func(step func(string, func(), int)) {
		for range 3 {
			p := m.leader()
			step("leader killed", func() { p.kill() }, 1)
			p.start()
		}
		p := m.leader()
		step("leader stopped", func() { p.stop(); p.cmd = nil }, 1)
		p.start()
	})
}

// TestMetricsOfMembers reads the metrics of all members: Prometheus takes a process without any for
// one that is down.
func TestMetricsOfMembers(t *testing.T) {
	t.Parallel()
	_, m := startWithMembers(t)
	shows := func(p *process, lines ...string) bool {
		_, text := try(http.MethodGet, "http://"+p.addr+"/metrics", nil)
		return !slices.ContainsFunc(lines, func(line string) bool { return !strings.Contains(text, "\n"+line+"\n") })
	}
	// stands reports whether one of these members leads, and all of them agree with it.
	stands := func(running []*process, missing string) bool {
		leaders := 0
		for _, p := range running {
			if !shows(p, "oaas_member_has_leader 1", "oaas_member_behind 0", "oaas_members_missing "+missing) {
				return false
			}
			if shows(p, "oaas_member_leads 1") {
				leaders++
			}
		}
		return leaders == 1
	}
	until(t, "all members are there", func() bool { return stands(m.grids, "0") })
	m.grids[0].kill()
	until(t, "one member is missing", func() bool { return stands(m.grids[1:], "1") })
	m.grids[1].kill()
	until(t, "no member leads", func() bool {
		return shows(m.grids[2], "oaas_member_has_leader 0", "oaas_member_leads 0", "oaas_members_missing 2")
	})
}

// TestLeaderLosesItsRouter has a router for each member, and kills that of the leader: the other
// members still reach it, but gateways do not, so another one has to lead.
func TestLeaderLosesItsRouter(t *testing.T) {
	t.Parallel()
	c := startParts(t)
	file := filepath.Join(t.TempDir(), "oaas-package.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, packageFile, "shop", "counter", functions(t, "http://"+c.gate.addr)), 0o600); err != nil {
		t.Fatal(err)
	}
	c.router.start()
	m := &members{t: t}
	var routers []*process
	list := strings.Join(memberNames(t, 3), ",")
	for i := range 3 {
		zenoh, metrics := "tcp/"+free(t), free(t)
		r := newProcess(t, "oaas-router", metrics, "--listen", zenoh, "--metrics", metrics, "--connect", c.connect[3])
		r.start()
		routers = append(routers, r)
		near := *c
		near.connect = []string{"--mode", "client", "--connect", zenoh}
		p := near.grid(file)
		p.args = append(p.args, "--members", list, "--member", fmt.Sprintf("m%d", i))
		p.start()
		m.grids = append(m.grids, p)
	}
	c.gate.start()
	until(t, "the class is known", func() bool {
		_, text := try(http.MethodGet, c.url("/api/class"), nil)
		return strings.Contains(text, "shop.counter")
	})
	under(t, c, workers(), func(step func(string, func(), int)) {
		for range 2 {
			first := m.leader()
			at := slices.Index(m.grids, first)
			step("the leader's router killed", routers[at].kill, 1)
			until(t, "another member leads", func() bool { return m.leader() != first })
			routers[at].start()
		}
	})
}

// TestStaleReads kills two of three members. Their data can still be read from the last one, by a
// gateway that has never seen a leader, too.
func TestStaleReads(t *testing.T) {
	t.Parallel()
	c, m := startWithMembers(t)
	object := c.object("shop.counter", "a")
	until(t, "an object is written", func() bool {
		status, _ := try(http.MethodPost, object+"/invokes/add", nil)
		return status == http.StatusOK
	})
	get := func(url, control string) (status int, age, body string) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Cache-Control", control)
		r.Header.Set("Oaas-Timeout", "3s")
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return 0, "", err.Error()
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, resp.Header.Get("Age"), string(text)
	}
	last := m.leader()
	until(t, "every copy has the object", func() bool {
		_, text := try(http.MethodGet, "http://"+last.addr+"/members", nil)
		var all []struct{ Applied uint64 }
		return json.Unmarshal([]byte(text), &all) == nil && len(all) == 3 && all[0].Applied == all[1].Applied && all[1].Applied == all[2].Applied
	})
	for _, p := range m.grids {
		if p != last {
			p.kill()
		}
	}
	for _, restarted := range []bool{false, true} {
		if restarted {
			last.kill()
			last.start()
			c.gate.kill()
			c.gate.start()
		}
		for _, path := range []string{"/entries/count", "/entries?values=10", ""} {
			until(t, "a copy answers "+path, func() bool {
				status, age, body := get(object+path, "max-stale")
				return status == http.StatusOK && age != "" && strings.Contains(body, "1")
			})
		}
		until(t, "a copy lists the objects", func() bool {
			status, _, body := get(c.url("/api/class/shop.counter/_/objects"), "no-cache, max-stale=86400")
			return status == http.StatusOK && strings.Contains(body, `"a"`)
		})
		cmd := exec.Command(program.Path("oaas"), "object", "get", "shop.counter", "a", "--stale", "--url", "http://"+c.gate.addr)
		cmd.Env = append(os.Environ(), "HOME="+t.TempDir())
		if text, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(text), "count") || !strings.Contains(string(text), "read from a copy") {
			t.Errorf("oaas object get --stale: %v\n%s", err, text)
		}
		if status, _, body := get(object+"/entries/count", ""); status < 500 {
			t.Errorf("a read that wants the newest state: %d %s", status, body)
		}
		if status, _, body := get(object+"/entries/count", "max-stale=0"); status < 500 {
			t.Errorf("a read that wants no stale state: %d %s", status, body)
		}
		if status, _, body := get(object+"/entries/count", "max-stale=soon"); status != http.StatusBadRequest {
			t.Errorf("a bad limit: %d %s", status, body)
		}
	}
	for _, p := range m.grids {
		if p.cmd == nil {
			p.start()
		}
	}
	until(t, "the members serve again", func() bool {
		status, _, _ := get(object+"/entries/count", "")
		return status == http.StatusOK
	})
}

// TestListOfMembers changes the file with the list of members while clients that do not retry send
// requests: a grid with one copy grows to three, and shrinks to one again.
func TestListOfMembers(t *testing.T) {
	t.Parallel()
	c := startParts(t)
	file, list := filepath.Join(t.TempDir(), "oaas-package.yaml"), filepath.Join(t.TempDir(), "members")
	write := func(file, text string) {
		if err := os.WriteFile(file+".new", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	write(file, fmt.Sprintf(packageFile, "shop", "counter", functions(t, "http://"+c.gate.addr)))
	names := memberNames(t, 3)
	write(list, names[0])
	c.router.start()
	m := c.startListed(file, 3, "@"+list)
	c.gate.start()
	until(t, "the class is known", func() bool {
		_, text := try(http.MethodGet, c.url("/api/class"), nil)
		return strings.Contains(text, "shop.counter")
	})
	roles := func(want string) {
		until(t, "the roles are "+want, func() bool {
			for _, p := range m.grids {
				var all []struct{ Role string }
				_, text := try(http.MethodGet, "http://"+p.addr+"/members", nil)
				if json.Unmarshal([]byte(text), &all) != nil {
					continue
				}
				got := make([]string, len(all))
				for i := range all {
					got[i] = all[i].Role
				}
				if strings.Join(got, ",") == want {
					return true
				}
			}
			return false
		})
	}
	under(t, c, workers(), func(step func(string, func(), int)) {
		step("growing", func() { write(list, strings.Join(names, "\n")); roles("voter,voter,voter") }, 1)
		step("the members left", func() { write(list, names[0]+",-"+names[1]+",-"+names[2]); roles("voter,,") }, 1)
		step("the list is short", func() { write(list, names[0]); roles("voter") }, 1)
		step("they ended", func() {
			for _, p := range m.grids[1:] {
				p.stop()
				p.cmd = nil
			}
		}, 0)
	})
	m.grids[0].stop()
	m.grids[0].start() // still a member, as its folder belongs to one
	roles("voter")
	must(t, http.StatusOK, http.MethodGet, c.object("shop.counter", "probe"), "")
}

// TestRestartWhileItGrows restarts the process with the only copy while the list names others that
// do not run yet: its objects are available until they do.
func TestRestartWhileItGrows(t *testing.T) {
	t.Parallel()
	c := startParts(t)
	file, list := filepath.Join(t.TempDir(), "oaas-package.yaml"), filepath.Join(t.TempDir(), "members")
	names := memberNames(t, 3)
	write := func(file, text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(file, fmt.Sprintf(packageFile, "shop", "counter", functions(t, "http://"+c.gate.addr)))
	write(list, names[0])
	c.router.start()
	m := c.startListed(file, 3, "@"+list)
	c.gate.start()
	entry := c.object("shop.counter", "kept") + "/entries/k"
	until(t, "an object is written", func() bool {
		status, _ := try(http.MethodPut, entry, []byte("value"))
		return status == http.StatusOK
	})
	for _, p := range m.grids {
		p.stop()
		p.cmd = nil
	}
	write(list, strings.Join(names, "\n"))
	m.grids[0].start()
	must(t, http.StatusOK, http.MethodGet, entry, "")
	var all []struct{ Name, Leader, Role, Wanted string }
	text := must(t, http.StatusOK, http.MethodGet, "http://"+m.grids[0].addr+"/members", "")
	if err := json.Unmarshal([]byte(text), &all); err != nil || len(all) != 3 || all[0].Leader != "m0" || all[0].Role != "voter" ||
		all[0].Wanted != strings.Join(names, ",") || all[1].Name != "m1" || all[1].Role != "" {
		t.Errorf("the only member that runs reports %s, %v", text, err)
	}
	for _, p := range m.grids[1:] {
		p.start()
	}
	m.leader()
	must(t, http.StatusOK, http.MethodGet, entry, "")
}

// TestMajorityIsLost loses two of three members with their disks, and goes on with the third.
func TestMajorityIsLost(t *testing.T) {
	t.Parallel()
	c, m := startWithMembers(t)
	entry := c.object("shop.counter", "kept") + "/entries/k"
	must(t, http.StatusOK, http.MethodPut, entry, "value")
	left := m.leader()
	var lost []*process
	for _, p := range m.grids {
		if p != left {
			p.kill()
			lost = append(lost, p)
		}
	}
	until(t, "the member says that it misses the others", func() bool {
		status, text := try(http.MethodGet, "http://"+left.addr+"/readyz", nil)
		return status == http.StatusServiceUnavailable && strings.Contains(text, "do not answer, and 2 of 3 members have to")
	})
	if status, text := try(http.MethodPut, entry, []byte("late"), "Oaas-Timeout", "1s"); status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout {
		t.Errorf("a write without a majority: %d %s", status, text)
	}
	name := left.args[slices.Index(left.args, "--member")+1]
	recovered, err := exec.Command(program.Path("oaas"), "grid", "recover", name, "--url", "http://"+left.addr).CombinedOutput()
	if err != nil || !strings.Contains(string(recovered), "recovered from "+name) {
		t.Errorf("the recovery: %v\n%s", err, recovered)
	}
	until(t, "the member serves", func() bool {
		status, text := try(http.MethodGet, entry, nil)
		return status == http.StatusOK && text == "value"
	})
	for _, p := range lost {
		if err := os.RemoveAll(p.args[slices.Index(p.args, "--data-dir")+1]); err != nil {
			t.Fatal(err)
		}
		p.start()
	}
	m.leader()
	must(t, http.StatusConflict, http.MethodPost, "http://"+left.addr+"/members/"+name+"/recover", "")
}
