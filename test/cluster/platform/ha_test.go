package platform

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hpcclab/oaas-go/image"
	"github.com/hpcclab/oaas-go/manifests"
	"github.com/hpcclab/oaas-go/test/cluster"
	"github.com/hpcclab/oaas-go/test/cluster/e2e"
)

// sharedVolume is a volume that all Package Managers can write. It is a folder on the node, because
// the cluster does not provide such volumes.
const sharedVolume = `
apiVersion: v1
kind: PersistentVolume
metadata: {name: %[1]s-pm}
spec:
  accessModes: [ReadWriteMany]
  capacity: {storage: 10Gi}
  storageClassName: local-path
  persistentVolumeReclaimPolicy: Retain
  claimRef: {namespace: %[1]s, name: oaas-pm}
  hostPath: {path: %[2]s}
`

// TestHA installs two replicas of every part and three of etcd. It checks that the two Package
// Managers behave like one, even if pods of all parts are killed during deployments.
func TestHA(t *testing.T) {
	p := prepare(t, cluster.Options{})
	p.loadEtcd()
	shared := t.TempDir()
	if err := os.Chmod(shared, 0o777); err != nil { // the pods run as another user
		t.Fatal(err)
	}
	p.Apply(sharedVolume, p.Namespace, shared)
	t.Cleanup(func() {
		if err := p.Client.CoreV1().PersistentVolumes().Delete(context.WithoutCancel(p.Ctx), p.Namespace+"-pm", metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
	p.Apply(plainVolume)
	p.install("--overlay", "ha")
	for _, part := range []struct {
		name string
		run  func(*testing.T, *platform)
	}{{"etcd with TLS", testEtcdChangesToTLS}, {"as one", testAsOne}, {"killed", testKilledInTheMiddle}, {"uninstall", testUninstall}} {
		t.Run(part.name, func(t *testing.T) { part.run(t, p.of(t)) })
	}
}

// plainVolume is what an installation of an earlier release has left of its etcd. A new one then has an
// etcd in plain text.
const plainVolume = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-oaas-etcd-0, labels: {app.kubernetes.io/name: oaas-etcd, app.kubernetes.io/part-of: oaas}}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 2Gi}}
`

// testEtcdChangesToTLS follows docs/install.md, with its API in place of etcdctl, and checks that the
// records stay.
func testEtcdChangesToTLS(t *testing.T, p *platform) {
	p.request(http.MethodPost, p.pm+"/api/v1/packages", fmt.Sprintf(haPackage, "kept")).want(t, http.StatusCreated)
	encrypted := func() bool {
		t.Helper()
		set, err := p.Client.AppsV1().StatefulSets(p.Namespace).Get(p.Ctx, "oaas-etcd", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return set.Labels[manifests.TLSLabel] != ""
	}
	if encrypted() {
		t.Error("the volume has members without TLS")
	}
	claims, label := p.Client.CoreV1().PersistentVolumeClaims(p.Namespace), fmt.Sprintf(`{"metadata":{"labels":{%q:"true"}}}`, manifests.TLSLabel)
	for i := range 3 {
		if _, err := claims.Patch(p.Ctx, fmt.Sprintf("data-oaas-etcd-%d", i), types.MergePatchType, []byte(label), metav1.PatchOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	ips, err := p.podIPs(p.Ctx, "app.kubernetes.io/name=oaas-etcd")
	if err != nil {
		t.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + ips["oaas-etcd-0"] + ":2379"}, DialTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	members, err := client.MemberList(p.Ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range members.Members {
		if _, err := client.MemberUpdate(p.Ctx, m.ID, []string{"https://" + m.Name + ".oaas-etcd-peers:2380"}); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Client.AppsV1().StatefulSets(p.Namespace).Delete(p.Ctx, "oaas-etcd", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	p.oaas("upgrade", "-n", p.Namespace, "--version", "e2e", "--wait", "8m")
	if !encrypted() {
		t.Error("the upgrade keeps etcd in plain text")
	}
	p.eventually("the package to be there", func() answer { return p.request(http.MethodDelete, p.pm+"/api/v1/packages/kept", "") },
		func(a answer) bool { return a.status == http.StatusNoContent })
}

// loadEtcd builds the image of etcd that the overlay names from the etcd binary of the cluster.
func (p *platform) loadEtcd() {
	p.T.Helper()
	file, err := cluster.Binary(p.Ctx, "etcd")
	if err != nil {
		p.T.Fatal(err)
	}
	store := &image.Store{Dir: p.T.TempDir()}
	var layers []v1.Layer
	for _, files := range [][]image.File{image.Root(), {{Path: "usr/local/bin/etcd", Mode: 0o755, From: file}}} {
		layer, err := store.Layer(p.Ctx, files)
		if err != nil {
			p.T.Fatal(err)
		}
		layers = append(layers, layer)
	}
	img, err := image.New(image.Spec{
		Name: "etcd", Platform: v1.Platform{OS: "linux", Architecture: runtime.GOARCH}, Layers: layers, Entrypoint: []string{"/usr/local/bin/etcd"},
	})
	if err != nil {
		p.T.Fatal(err)
	}
	tag, err := name.NewTag("registry.k8s.io/etcd:3.6.4-0")
	if err != nil {
		p.T.Fatal(err)
	}
	archive := filepath.Join(p.T.TempDir(), "etcd.tar")
	if err := img.SaveArchive(p.Ctx, archive, tag); err != nil {
		p.T.Fatal(err)
	}
	if err := p.LoadImages(p.Ctx, archive); err != nil {
		p.T.Fatal(err)
	}
}

// managers returns the addresses of the two Package Managers by the names of their pods.
func (p *platform) managers() map[string]string {
	p.T.Helper()
	var ips map[string]string
	p.Wait("two Package Managers to be ready", func(ctx context.Context) (err error) {
		if ips, err = p.podIPs(ctx, "app.kubernetes.io/name=oaas-pm"); err != nil {
			return err
		}
		ready := 0
		for pod, ip := range ips {
			ips[pod] = "http://" + ip + ":8080"
			if p.request(http.MethodGet, ips[pod]+"/readyz", "").status == http.StatusOK {
				ready++
			}
		}
		if len(ips) != 2 || ready != 2 {
			return fmt.Errorf("%d of %d are ready", ready, len(ips))
		}
		return nil
	})
	return ips
}

// haPackage is a package with a class that has state but no functions.
const haPackage = `{"name":"%[1]s","version":"1.0","classes":[{"key":"box","state_spec":{"key_specs":[{"name":"x","key_type":"JSON"}]}}]}`

func deployment(key string) string {
	return fmt.Sprintf(`{"key":%[1]q,"package_name":%[1]q,"class_key":"box"}`, key)
}

// writes writes an entry of an object as soon as the class is available.
func (p *platform) writes(class string) {
	p.T.Helper()
	p.eventually("an object of "+class+" to be written", func() answer {
		return p.request(http.MethodPut, p.gateway+"/api/class/"+class+"/_/objects/o/entries/x", `"kept"`)
	}, func(a answer) bool { return a.status/100 == 2 })
	p.eventually("an object of "+class+" to be read", func() answer { return p.entry(class, "o", "x") }, func(a answer) bool { return a.body == `"kept"` })
}

// testAsOne alternates between the two Package Managers with each step.
func testAsOne(t *testing.T, p *platform) {
	patient := *p.client
	patient.Timeout = e2e.Patience // the answer to wait=true arrives when the class runs
	p.client = &patient
	at := slices.Sorted(maps.Values(p.managers()))
	p.request(http.MethodPost, at[0]+"/api/v1/packages", fmt.Sprintf(haPackage, "one")).want(t, http.StatusCreated)
	p.request(http.MethodPost, at[1]+"/api/v1/deployments?wait=true", deployment("one")).want(t, http.StatusOK)
	p.writes("one.box")
	if got := p.request(http.MethodGet, at[0]+"/api/v1/deployments/one", "").want(t, http.StatusOK); !strings.Contains(got.body, `"RUNNING"`) {
		t.Errorf("the other one says %s", got.body)
	}
	// an update, not another unit
	p.request(http.MethodPost, at[0]+"/api/v1/deployments?wait=true", deployment("one")).want(t, http.StatusOK)
	if n := len(p.runtimes("one")); n != 1 {
		t.Errorf("%d runtimes", n)
	}
	blob := "pushed to one, pulled from the other"
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(blob)))
	p.request(http.MethodPost, at[1]+"/v2/one/blobs/uploads/?digest="+digest, blob, "Content-Type", "application/octet-stream").want(t, http.StatusCreated)
	if got := p.request(http.MethodGet, at[0]+"/v2/one/blobs/"+digest, "").want(t, http.StatusOK); got.body != blob {
		t.Errorf("the blob is %q", got.body)
	}
	p.request(http.MethodDelete, at[1]+"/api/v1/deployments/one?purge=true", "").want(t, http.StatusOK)
	p.gone("one")
	p.request(http.MethodDelete, at[0]+"/api/v1/packages/one", "").want(t, http.StatusNoContent)
	p.request(http.MethodGet, at[1]+"/api/v1/packages/one", "").want(t, http.StatusNotFound)
}

// testKilledInTheMiddle kills the Package Manager that received a request, the leaders of other
// parts, and a pod of each part, while a class is being deployed and while it is being deleted. It
// checks that every request is completed exactly once.
func testKilledInTheMiddle(t *testing.T, p *platform) {
	for asked, at := range p.managers() {
		p.request(http.MethodPost, at+"/api/v1/packages", fmt.Sprintf(haPackage, "two")).want(t, http.StatusCreated)
		answered := make(chan answer, 1)
		go func() { answered <- p.request(http.MethodPost, at+"/api/v1/deployments?wait=true", deployment("two")) }()
		p.recorded("two")
		p.killParts(asked)
		t.Logf("the killed manager's client got %+v", <-answered)
		break
	}
	p.writes("two.box")
	p.eventually("the deployment to run", func() answer { return p.request(http.MethodGet, p.pm+"/api/v1/deployments/two", "") },
		func(a answer) bool { return strings.Contains(a.body, `"RUNNING"`) })
	if n := len(p.runtimes("two")); n != 1 {
		t.Errorf("%d runtimes", n)
	}
	for asked, at := range p.managers() {
		answered := make(chan answer, 1)
		go func() { answered <- p.request(http.MethodDelete, at+"/api/v1/deployments/two?purge=true", "") }()
		p.kill(asked)
		<-answered
		break
	}
	at := slices.Sorted(maps.Values(p.managers()))
	p.eventually("the deployment to be gone", func() answer { return p.request(http.MethodDelete, at[0]+"/api/v1/deployments/two?purge=true", "") },
		func(a answer) bool { return a.status == http.StatusNotFound })
	p.gone("two")
	p.Wait("its volumes to be gone", func(ctx context.Context) error {
		claims, err := p.Client.CoreV1().PersistentVolumeClaims(p.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "oaas.io/owner"})
		if err == nil && len(claims.Items) > 0 {
			err = fmt.Errorf("%d are left", len(claims.Items))
		}
		return err
	})
	p.request(http.MethodDelete, at[1]+"/api/v1/packages/two", "").want(t, http.StatusNoContent)
}

// recorded waits until a deployment is in the records. From then on it will be completed, whichever
// process is killed.
func (p *platform) recorded(key string) {
	p.T.Helper()
	p.eventually("the deployment to be recorded", func() answer { return p.request(http.MethodGet, p.pm+"/api/v1/deployments/"+key, "") },
		func(a answer) bool { return a.status == http.StatusOK })
}

// killParts kills a pod of each part: the given Package Manager, the leader of the Class Runtime
// Managers, and one pod of each other part.
func (p *platform) killParts(manager string) {
	p.T.Helper()
	p.kill(manager)
	lease, err := p.Client.CoordinationV1().Leases(p.Namespace).List(p.Ctx, metav1.ListOptions{})
	if err != nil {
		p.T.Fatal(err)
	}
	leader := ""
	for _, l := range lease.Items {
		if l.Spec.HolderIdentity != nil && strings.HasPrefix(*l.Spec.HolderIdentity, "oaas-crm") {
			leader, _, _ = strings.Cut(*l.Spec.HolderIdentity, "_")
		}
	}
	if leader == "" {
		p.T.Fatalf("no Class Runtime Manager leads: %+v", lease.Items)
	}
	p.kill(leader)
	for _, part := range []string{"oaas-etcd", "oaas-gateway", "oaas-router"} {
		ips, err := p.podIPs(p.Ctx, "app.kubernetes.io/name="+part)
		if err != nil || len(ips) == 0 {
			p.T.Fatalf("%s has no pods: %v", part, err)
		}
		p.kill(slices.Sorted(maps.Keys(ips))[0])
	}
}
