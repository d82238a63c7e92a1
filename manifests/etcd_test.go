package manifests

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/pm/etcd"
	etcdtest "github.com/hpcclab/oaas-go/test/etcd"
	"github.com/hpcclab/oaas-go/test/port"
)

// member is one of the members of etcd, which run as processes on loopback. All of them are called
// localhost, in place of the names of their pods.
type member struct {
	name, client, peer, metrics, data string
	cmd                               *exec.Cmd
	log                               *os.File
}

func members(t *testing.T) []*member {
	t.Helper()
	free := func() string {
		_, at, _ := net.SplitHostPort(port.Free(t))
		return at
	}
	var all []*member
	for i := range 3 {
		m := &member{name: fmt.Sprintf("oaas-etcd-%d", i), client: free(), peer: free(), metrics: free(), data: t.TempDir()}
		var err error
		if m.log, err = os.Create(filepath.Join(t.TempDir(), "log")); err != nil {
			t.Fatal(err)
		}
		all = append(all, m)
		t.Cleanup(func() {
			m.stop()
			if text, _ := os.ReadFile(m.log.Name()); t.Failed() {
				t.Logf("%s:\n%s", m.name, text)
			}
			m.log.Close()
		})
	}
	return all
}

// start starts the members with the arguments of the StatefulSet, of which only the addresses and
// folders are others.
func start(t *testing.T, all []*member, objects map[string]kube.Object, certificates string) {
	t.Helper()
	var args []string
	for _, arg := range kube.At[[]any](kube.List(objects["StatefulSet/oaas-etcd"], "spec", "template", "spec", "containers")[0], "args") {
		args = append(args, fmt.Sprint(arg))
	}
	text := strings.Join(args, "\n")
	for _, m := range all {
		text = strings.ReplaceAll(text, m.name+".oaas-etcd-peers:2380", "localhost:"+m.peer)
	}
	for _, m := range all {
		own := strings.NewReplacer(
			"$(POD_NAME).oaas-etcd-peers:2379", "localhost:"+m.client, "0.0.0.0:2379", "127.0.0.1:"+m.client,
			"$(POD_NAME).oaas-etcd-peers:2380", "localhost:"+m.peer, "0.0.0.0:2380", "127.0.0.1:"+m.peer,
			"0.0.0.0:2381", "127.0.0.1:"+m.metrics, "$(POD_NAME)", m.name, "/data/etcd", m.data, etcdDir, certificates,
		).Replace(text)
		m.cmd = exec.Command(etcdtest.Binary(t), strings.Split(own, "\n")...)
		m.cmd.Stdout, m.cmd.Stderr = m.log, m.log
		if err := m.cmd.Start(); err != nil {
			t.Fatal(err)
		}
	}
}

func (m *member) stop() {
	if m.cmd != nil {
		_ = m.cmd.Process.Kill()
		_ = m.cmd.Wait()
		m.cmd = nil
	}
}

// reach writes a record at each member, with the settings of the Package Manager, and checks that all
// have those of the others.
func reach(t *testing.T, all []*member, objects map[string]kube.Object, certificates string, before int) {
	t.Helper()
	env := map[string]string{}
	for _, v := range kube.List(platform(objects).container("pm"), "env") {
		env[kube.At[string](v, "name")] = strings.Replace(kube.At[string](v, "value"), etcdDir, certificates, 1)
	}
	for i, m := range all {
		s, err := etcd.Open(t.Context(), etcd.Config{
			Endpoints: []string{strings.Replace(env["ETCD_ENDPOINTS"], "oaas-etcd:2379", "localhost:"+m.client, 1)}, Prefix: "/pm", Timeout: time.Minute,
			CA: env["ETCD_TLS_CA_CERT"], Cert: env["ETCD_TLS_CLIENT_CERT"], Key: env["ETCD_TLS_CLIENT_KEY"],
		})
		if err != nil {
			t.Fatalf("%s: %v", m.name, err)
		}
		defer s.Close()
		if err := s.Write(t.Context(), pm.Change{Key: fmt.Sprint(before + i), Value: []byte("x")}); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
		if records, err := s.List(t.Context(), ""); err != nil || len(records) != before+i+1 {
			t.Errorf("%s has %d records, %v", m.name, len(records), err)
		}
	}
}

func secretFolder(t *testing.T, entries map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range entries {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestEtcdSpeaksTLS checks with real processes that the members of etcd find each other and the
// Package Manager, with the arguments of the manifest and the certificates of an installation, and
// that they refuse those that have other certificates or none.
func TestEtcdSpeaksTLS(t *testing.T) {
	o := basic("ha")
	o.EtcdTLS = true
	objects, own, all := render(t, o), secretFolder(t, parts.Issue(EtcdNames()...)), members(t)
	start(t, all, objects, own)
	reach(t, all, objects, own, 0)

	other := secretFolder(t, parts.Issue(EtcdNames()...))
	for _, to := range []string{"localhost:" + all[0].client, "localhost:" + all[0].peer} {
		for _, c := range []struct {
			name, dir string
			accepted  bool
		}{{"none", "", false}, {"those of another installation", other, false}, {"those of this one", own, true}} {
			if err := greet(t, to, c.dir); (err == nil) != c.accepted {
				t.Errorf("%s, certificates: %s: %v", to, c.name, err)
			}
		}
		if resp, err := http.Get("http://" + to + "/version"); err == nil {
			resp.Body.Close()
			if resp.StatusCode != http.StatusBadRequest { // Go's answer to plain text
				t.Errorf("%s answers plain text with %s", to, resp.Status)
			}
		}
	}
}

// greet asks a member for its version, with the certificate for clients in a folder if there is one.
func greet(t *testing.T, to, dir string) error {
	t.Helper()
	config := &tls.Config{InsecureSkipVerify: true}
	if dir != "" {
		one, err := tls.LoadX509KeyPair(filepath.Join(dir, parts.ClientEntry), filepath.Join(dir, parts.ClientKeyEntry))
		if err != nil {
			t.Fatal(err)
		}
		// also to a server that names other authorities
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &one, nil }
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: time.Minute}
	defer client.CloseIdleConnections()
	resp, err := client.Get("https://" + to + "/version")
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// TestEtcdChangesToTLS checks the steps of docs/install.md for an etcd of an earlier release: the
// members are told their new addresses, and are then replaced all at once. Records stay, also with
// other certificates later.
func TestEtcdChangesToTLS(t *testing.T) {
	o := basic("ha")
	plain, all := render(t, o), members(t)
	start(t, all, plain, "")
	reach(t, all, plain, "", 0)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://localhost:" + all[0].client}, DialTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	list, err := client.MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range list.Members {
		if _, err := client.MemberUpdate(t.Context(), m.ID, []string{strings.Replace(m.PeerURLs[0], "http:", "https:", 1)}); err != nil {
			t.Fatalf("%s: %v", m.Name, err)
		}
	}
	for _, m := range all {
		m.stop()
	}
	o.EtcdTLS = true
	objects := render(t, o)
	for before := len(all); before <= 2*len(all); before += len(all) {
		own := secretFolder(t, parts.Issue(EtcdNames()...))
		start(t, all, objects, own)
		reach(t, all, objects, own, before)
		for _, m := range all {
			m.stop()
		}
	}
}
