package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hpcclab/oaas-go/api/oprc"
)

// server is a process of this benchmark with an address for HTTP.
type server struct {
	addr, health string
	path         string
	args         []string
	cmd          *exec.Cmd
}

func (s *server) start(ctx context.Context) error {
	s.cmd = exec.Command(s.path, s.args...)
	s.cmd.Env = append(os.Environ(), "OPRC_ZENOH_SCOUTING_MULTICAST_ENABLED=false", "LOG_LEVEL=error")
	s.cmd.Stderr = io.Discard
	if err := s.cmd.Start(); err != nil {
		return err
	}
	if err := waitFor(ctx, "http://"+s.addr+s.health); err != nil {
		return fmt.Errorf("start %s: %w", s.path, err)
	}
	return nil
}

func (s *server) kill() {
	if s.cmd != nil {
		if s.cmd.Process != nil { // else it could not be started
			_ = s.cmd.Process.Kill()
			_ = s.cmd.Wait()
		}
		s.cmd = nil
	}
}

// get returns the answer of a server, or "" if there is none.
func (s *server) get(path string) string {
	response, err := http.Get("http://" + s.addr + path)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // an incomplete answer is not the expected one
	return string(text)
}

// group has three members.
type group []*server

func (g group) kill() {
	for _, s := range g {
		s.kill()
	}
}

// leader waits until one member serves and all of them have everything.
func (g group) leader(ctx context.Context) (*server, error) {
	for deadline := time.Now().Add(5 * time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		for _, s := range g {
			if s.cmd == nil || s.get("/readyz") != "ready" {
				continue
			}
			var all []struct {
				Voter   bool
				Applied uint64
			}
			if json.Unmarshal([]byte(s.get("/members")), &all) != nil || len(all) != len(g) {
				continue
			}
			slowest, first := all[0].Applied, all[0].Applied
			complete := true
			for _, m := range all {
				complete = complete && m.Voter
				slowest, first = min(slowest, m.Applied), max(first, m.Applied)
			}
			if complete && slowest+1000 > first {
				return s, nil
			}
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	return nil, errors.New("the members are not complete within 5 minutes")
}

// replicated has a router, a gateway, and three members that keep the data of one grid.
type replicated struct {
	*platform
	router, gate server
	members      group
	alone        server // the same grid with one copy
}

func startReplicated(ctx context.Context, p *platform, file string) (*replicated, error) {
	var ports [10]string
	for i := range ports {
		var err error
		if ports[i], err = freeAddress(); err != nil {
			return nil, err
		}
	}
	bin := func(name string) string { return filepath.Join(filepath.Dir(p.oaas), name) }
	connect := []string{"--mode", "client", "--connect", "tcp/" + ports[0], "--listen"}
	grid := func(addr, dir string, more ...string) server {
		return server{addr: addr, health: "/livez", path: bin("oaas-odgm"),
			args: slices.Concat(connect, []string{addr, "--package", file, "--data-dir", filepath.Join(p.dir, dir)}, more)}
	}
	r := &replicated{platform: p}
	r.router = server{addr: ports[1], health: "/healthz", path: bin("oaas-router"), args: []string{"--listen", "tcp/" + ports[0], "--metrics", ports[1]}}
	r.gate = server{addr: p.addr, health: "/livez", path: bin("oaas-gateway"), args: append(slices.Clone(connect), p.addr)}
	r.alone = grid(ports[2], "alone")
	r.alone.args = slices.Concat([]string{"--listen", ports[2]}, r.alone.args[6:]) // no gateway may find it
	list := fmt.Sprintf("m0=%s,m1=%s,m2=%s", ports[3], ports[4], ports[5])
	for i := range 3 {
		name := "m" + strconv.Itoa(i)
		r.members = append(r.members, new(grid(ports[6+i], name, "--members", list, "--member", name)))
	}
	for _, s := range append([]*server{&r.router, &r.gate, &r.alone}, r.members...) {
		if err := s.start(ctx); err != nil {
			return r, err
		}
	}
	return r, waitFor(ctx, "http://"+r.alone.addr+"/readyz")
}

func (r *replicated) stop() {
	r.members.kill()
	for _, s := range []*server{&r.alone, &r.gate, &r.router} {
		s.kill()
	}
}

// startEtcd starts three members of etcd in a folder, and returns the one that leads.
func startEtcd(ctx context.Context, binary, dir string) (all group, leader *server, err error) {
	var clients, peers [3]string
	var cluster []string
	for i := range 3 {
		var err2 error
		clients[i], err = freeAddress()
		peers[i], err2 = freeAddress()
		if err = errors.Join(err, err2); err != nil {
			return nil, nil, err
		}
		cluster = append(cluster, fmt.Sprintf("e%d=http://%s", i, peers[i]))
	}
	for i := range 3 {
		s := &server{addr: clients[i], health: "/metrics", path: binary, args: []string{
			"--name", fmt.Sprintf("e%d", i), "--data-dir", filepath.Join(dir, fmt.Sprintf("etcd%d", i)),
			"--listen-client-urls", "http://" + clients[i], "--advertise-client-urls", "http://" + clients[i],
			"--listen-peer-urls", "http://" + peers[i], "--initial-advertise-peer-urls", "http://" + peers[i],
			"--initial-cluster", strings.Join(cluster, ","), "--log-level", "error",
		}}
		all = append(all, s)
		s.cmd = exec.Command(s.path, s.args...)
		if err := s.cmd.Start(); err != nil {
			return all, nil, err
		}
	}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline) && ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		for _, s := range all {
			if strings.Contains(s.get("/metrics"), "\netcd_server_is_leader 1") {
				return all, s, nil
			}
		}
	}
	return all, nil, errors.New("etcd has no leader within a minute")
}

// etcdCalls returns requests to etcd whose messages have the object's name and further fields.
func etcdCalls(method string, fields ...[]byte) request {
	return calling("/etcdserverpb.KV/"+method, func(i int) proto.Message {
		var raw []byte
		for n, field := range append([][]byte{[]byte(*objectID(i))}, fields...) {
			raw = protowire.AppendTag(raw, protowire.Number(n+1), protowire.BytesType)
			raw = protowire.AppendBytes(raw, field)
		}
		m := &emptypb.Empty{}
		m.ProtoReflect().SetUnknown(raw)
		return m
	})
}

// replicas measures a grid that three members keep, beside etcd with three members and beside one
// copy.
func replicas(ctx context.Context, t *table, cfg config) error {
	etcd, err := exec.LookPath(cfg.etcd)
	if err != nil {
		return fmt.Errorf("%w: install Debian's etcd-server, or name a binary with -etcd", err)
	}
	p, err := newPlatform(cfg.oaas)
	if err != nil {
		return err
	}
	defer os.RemoveAll(p.dir) //nolint:errcheck // a folder of temporary files
	function, end, err := directFunction(ctx, p)
	if err != nil {
		return err
	}
	defer end()
	file := filepath.Join(p.dir, "oaas-package.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, processesPackage, function), 0o600); err != nil {
		return err
	}
	r, err := startReplicated(ctx, p, file)
	if r != nil {
		defer r.stop()
	}
	if err != nil {
		return err
	}
	for _, step := range []struct {
		name string
		run  func() error
	}{
		{"idle", func() error { return r.idle(ctx, t) }},
		{"etcd", func() error { return r.besideEtcd(ctx, t, cfg, etcd) }},
		{"kills", func() error { return r.kills(ctx, t, cfg.kills) }},
		{"missed", func() error { return r.catchUp(ctx, t, cfg) }},
	} {
		if strings.Contains(step.name, cfg.match) {
			if err := step.run(); err != nil {
				return fmt.Errorf("%s: %w", step.name, err)
			}
		}
	}
	return nil
}

func storing(size int) request {
	return calling(oprc.DataService_Set_FullMethodName, func(i int) proto.Message {
		return &oprc.SetObjectRequest{ClsId: "bench.record", ObjectId: objectID(i), Object: &oprc.ObjData{Entries: map[string]*oprc.ValData{"value": {Data: make([]byte, size)}}}}
	})
}

// besideEtcd compares writes, reads and calls with one client and with many.
func (r *replicated) besideEtcd(ctx context.Context, t *table, cfg config, binary string) error {
	others, peer, err := startEtcd(ctx, binary, r.dir)
	defer others.kill()
	if err != nil {
		return err
	}
	leader, err := r.members.leader(ctx)
	if err != nil {
		return err
	}
	add := calling(oprc.OprcFunction_InvokeObj_FullMethodName, func(i int) proto.Message {
		return &oprc.ObjectInvocationRequest{ClsId: "bench.record", ObjectId: objectID(i), FnId: "add"}
	})
	put := etcdCalls("Put", make([]byte, 256))
	for addr, write := range map[string]request{leader.addr: storing(256), r.alone.addr: storing(256), peer.addr: put} {
		var next atomic.Int64
		each := func(int, int) []byte { return write(0, int(next.Add(1))) }
		for next.Load() < 2*benchObjects { // so that there is something to read
			if _, err := run(ctx, addr, 64, time.Second, each, driveGRPC); err != nil {
				return err
			}
		}
	}
	at := &platform{addr: leader.addr}
	for _, clients := range []int{1, 64} {
		for _, c := range []pair{
			{what: "three members: write of 256 B", ours: storing(256), beside: put, besideAddr: peer.addr, besideName: "etcd"},
			{what: "three members: linearizable read of 256 B", ours: getting(), beside: etcdCalls("Range"), besideAddr: peer.addr, besideName: "etcd"},
			{what: "three members: durable method call", ours: add, beside: add, besideAddr: r.alone.addr, besideName: "one copy"},
		} {
			c.clients, c.drive = clients, driveGRPC
			if err := compare(ctx, t, cfg, at, c); err != nil {
				return fmt.Errorf("%s: %w", c.what, err)
			}
		}
	}
	return nil
}

// kills kills the leader again and again, while a client writes through the gateway.
func (r *replicated) kills(ctx context.Context, t *table, kills int) error {
	var longest atomic.Int64 // time between two successful writes
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	defer func() { stop(); <-ended }()
	go func() {
		var err error
		for last := time.Now(); ctx.Err() == nil; {
			if _, err = r.do(ctx, http.MethodPut, "/api/class/bench.record/_/objects/o1/entries/value", "text/plain", []byte("x")); err == nil {
				longest.Store(max(longest.Load(), int64(time.Since(last))))
				last = time.Now()
			}
		}
		ended <- err
	}()
	var gaps []time.Duration
	for range kills {
		leader, err := r.members.leader(ctx)
		if err != nil {
			return err
		}
		time.Sleep(500 * time.Millisecond)
		longest.Store(0)
		leader.kill()
		for longest.Load() < int64(100*time.Millisecond) && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		gaps = append(gaps, time.Duration(longest.Load()))
		if err := leader.start(ctx); err != nil {
			return err
		}
	}
	slices.Sort(gaps)
	t.note(fmt.Sprintf("three members: time without a successful write after kill -9 of the leader, p50 (longest) of %d", kills),
		fmt.Sprintf("%.2f s (%.2f s)", quantile(gaps, 0.5).Seconds(), gaps[len(gaps)-1].Seconds()))
	return nil
}

// fill writes this many MB of random values through the gateway, each to an object of its own.
func (r *replicated) fill(ctx context.Context, megabytes int) error {
	const size, clients = 64 << 10, 16
	var next atomic.Int64
	errs := make([]error, clients)
	var writing sync.WaitGroup
	for client := range clients {
		writing.Go(func() {
			random, value := rand.NewChaCha8([32]byte{byte(client)}), make([]byte, size)
			for n := next.Add(1); n*size <= int64(megabytes)<<20 && errs[client] == nil; n = next.Add(1) {
				_, _ = random.Read(value) // never fails
				_, errs[client] = r.do(ctx, http.MethodPut, fmt.Sprintf("/api/class/bench.record/_/objects/missed%06d/entries/value", n), "application/octet-stream", value)
			}
		})
	}
	writing.Wait()
	return errors.Join(errs...)
}

// catchUp compares the rate of writes while a member gets what it has missed with that afterwards,
// when there are as many members and as much data.
func (r *replicated) catchUp(ctx context.Context, t *table, cfg config) error {
	leader, err := r.members.leader(ctx)
	if err != nil {
		return err
	}
	late := r.members[(slices.Index(r.members, leader)+1)%3]
	late.kill()
	if err := r.fill(ctx, cfg.missed); err != nil {
		return err
	}
	time.Sleep(20 * time.Second) // the leader cuts its log, and rearranges its files
	if err := late.start(ctx); err != nil {
		return err
	}
	begun := time.Now()
	complete := make(chan error, 1)
	go func() {
		_, err := r.members.leader(ctx)
		complete <- err
	}()
	writes := 0
	for len(complete) == 0 {
		during, err := run(ctx, leader.addr, 64, time.Second, storing(256), driveGRPC)
		if err != nil {
			return err
		}
		writes += during.count
	}
	took := time.Since(begun)
	if err := <-complete; err != nil {
		return err
	}
	after, err := run(ctx, leader.addr, 64, 5*cfg.length, storing(256), driveGRPC)
	if err != nil {
		return err
	}
	rate := float64(writes) / took.Seconds()
	t.add(fmt.Sprintf("three members: writes of 64 clients while one gets %d MB that it has missed, in %.0f s", cfg.missed, took.Seconds()),
		fmt.Sprintf("%.0f/s", rate), fmt.Sprintf("afterwards: %.0f/s", after.rate), rate/after.rate)
	return nil
}

// idle measures a member that only keeps a copy while nothing happens.
func (r *replicated) idle(ctx context.Context, t *table) error {
	leader, err := r.members.leader(ctx)
	if err != nil {
		return err
	}
	idle := r.members[(slices.Index(r.members, leader)+1)%3]
	pid := idle.cmd.Process.Pid
	const length = 20
	before := ticks(pid)
	time.Sleep(length * time.Second)
	used := ticks(pid) - before
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, memory, _ := strings.Cut(string(status), "VmRSS:")
	memory, _, _ = strings.Cut(memory, "\n")
	_, goroutines, _ := strings.Cut(idle.get("/metrics"), "\ngo_goroutines ")
	goroutines, _, _ = strings.Cut(goroutines, "\n")
	t.note("an idle member that does not lead: memory, goroutines, processor",
		fmt.Sprintf("%s, %s, %.1f %% of a core", strings.TrimSpace(memory), goroutines, float64(used)/length))
	return nil
}
