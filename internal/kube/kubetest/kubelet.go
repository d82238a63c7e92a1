package kubetest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/manifests"
)

// Kubelet is the server of a node from which the API server reads the logs of pods. Each pod has the
// container function.
type Kubelet struct {
	// Following receives the name of the pod for every request that follows a log.
	Following chan string

	server *Server
	mu     sync.Mutex
	said   map[string]string
	cut    chan struct{}
}

// Cut ends all requests that follow a log, as a node does that is restarted. The containers go on.
func (k *Kubelet) Cut() {
	k.mu.Lock()
	defer k.mu.Unlock()
	close(k.cut)
	k.cut = make(chan struct{})
}

// Lost makes the request for the log of a pod fail, if the pod says it.
const Lost = "lost"

// Says sets the lines of a pod. Those before its last restart are set for "POD before".
func (k *Kubelet) Says(pod, lines string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.said[pod] = lines
}

// ServeHTTP returns the log of a pod.
func (k *Kubelet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	part := strings.Split(r.URL.Path, "/") // /containerLogs/NAMESPACE/POD/CONTAINER
	if len(part) != 5 || part[1] != "containerLogs" || part[4] != "function" {
		http.NotFound(w, r)
		return
	}
	name := part[3]
	if r.URL.Query().Get("previous") == "true" {
		name += " before"
	}
	k.mu.Lock()
	said, cut := k.said[name], k.cut
	k.mu.Unlock()
	if said == Lost {
		http.Error(w, "the log is lost", http.StatusInternalServerError)
		return
	}
	_, _ = io.WriteString(w, said) // the reader may have gone
	if r.URL.Query().Get("follow") == "true" {
		_ = http.NewResponseController(w).Flush()
		k.Following <- name
		select {
		case <-r.Context().Done():
		case <-cut:
		}
	}
}

const podText = `apiVersion: v1
kind: Pod
metadata:
  name: %[1]s
  namespace: oaas
  labels: {oaas.io/owner: shop-cart, oaas.io/function: %[2]s, serving.knative.dev/service: shop-cart-%[2]s, serving.knative.dev/revision: shop-cart-%[2]s-00001}
spec: {nodeName: node, containers: [{name: function, image: i}, {name: queue-proxy, image: q}]}
`

// Pod creates a pod of a function of the class shop.cart, which runs in the container with the given id.
// More is added to the status of the container.
func (k *Kubelet) Pod(t testing.TB, name, function, id, more string) {
	t.Helper()
	k.server.Create(t, fmt.Sprintf(podText, name, function))
	k.server.PodStatus(t, "oaas", name, fmt.Sprintf(`{"phase":"Running","conditions":[{"type":"Ready","status":"True"}],"containerStatuses":[
		{"name":"function","image":"i","imageID":"","ready":true,"restartCount":0,"containerID":%q%s}]}`, id, more))
}

// Shop creates the namespace oaas with the class shop.cart and its functions: fn is ready, slow waits for
// its image, and mod is a module without pods. It returns the kubelet of their node.
func (s *Server) Shop(t testing.TB) *Kubelet {
	t.Helper()
	k := &Kubelet{server: s, said: map[string]string{}, cut: make(chan struct{}), Following: make(chan string, 8)}
	node := httptest.NewTLSServer(k)
	t.Cleanup(node.Close)
	_, port, _ := strings.Cut(node.Listener.Addr().String(), ":")
	s.Create(t, "apiVersion: v1\nkind: Node\nmetadata: {name: node}\n---\napiVersion: v1\nkind: Namespace\nmetadata: {name: oaas}\n")
	s.NodeStatus(t, "node", `{"addresses":[{"type":"InternalIP","address":"127.0.0.1"}],"daemonEndpoints":{"kubeletEndpoint":{"Port":`+port+`}}}`)
	definitions, err := manifests.Definitions()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range definitions {
		if _, err := s.Client.Apply(t.Context(), d, "test", false); err != nil {
			t.Fatal(err)
		}
	}
	s.Create(t, "apiVersion: oaas.io/v1alpha1\nkind: ClassRuntime\nmetadata: {name: shop-cart, namespace: oaas}\nspec: {package_class_key: shop.cart}\n")
	one := `{"function_key":%q,"service":%q,"port":80,"predicted_url":"","template":"knative","ready":%v,"message":%q}`
	s.Status(t, kube.Ref{GroupVersionKind: kube.RuntimeKind, Namespace: "oaas", Name: "shop-cart"}, `{"functions":[`+
		fmt.Sprintf(one, "fn", "shop-cart-fn", true, "")+","+fmt.Sprintf(one, "slow", "shop-cart-slow", false, "pulling")+","+fmt.Sprintf(one, "mod", "", true, "")+`]}`)
	return k
}
