// Package crmtest provides a real API server with the ClassRuntime resource, for tests of the
// control plane on Kubernetes.
package crmtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/manifests"
	"github.com/hpcclab/oaas-go/test/cluster"
)

// Server is an API server with the ClassRuntime definition of the source tree.
type Server struct {
	Config *rest.Config
	// Kubeconfig is the path of a kubeconfig with administrator rights.
	Kubeconfig string
}

// shared is the server that all tests of a process use.
var shared struct {
	once   sync.Once
	server *Server
	stop   func() error
	err    error
}

// Main runs the tests of a package, stops the server if it was started, and returns the exit code
// for TestMain.
func Main(m *testing.M) (code int) {
	code = m.Run()
	if shared.stop != nil {
		if err := shared.stop(); err != nil {
			fmt.Fprintln(os.Stderr, "end the API server:", err)
			return 1
		}
	}
	return code
}

// Get returns the server, which it starts on the first call. It skips the test if the server's
// binaries are missing and are not to be built.
func Get(t testing.TB) *Server {
	t.Helper()
	ctx := context.Background()
	if os.Getenv("CI") == "" && os.Getenv("OAAS_E2E") == "" && !(cluster.Built(ctx, "etcd") && cluster.Built(ctx, "kube-apiserver")) {
		t.Skip("kube-apiserver and etcd are not built; OAAS_E2E=1 builds them, which takes minutes")
	}
	shared.once.Do(func() { shared.server, shared.stop, shared.err = start(ctx) })
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return shared.server
}

func start(ctx context.Context) (_ *Server, stop func() error, err error) {
	dir, err := os.MkdirTemp("", "crmtest")
	if err != nil {
		return nil, nil, err
	}
	config, stopServers, err := cluster.ControlPlane(ctx, dir)
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	stop = func() error { return errors.Join(stopServers(), os.RemoveAll(dir)) }
	if err := Install(ctx, config); err != nil {
		return nil, nil, errors.Join(err, stop())
	}
	return &Server{config, filepath.Join(dir, "admin.conf")}, stop, nil
}

// Scheme returns a scheme with the core types and ClassRuntimes.
func Scheme() *runtime.Scheme {
	s := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{corev1.AddToScheme, classruntime.AddToScheme} {
		if err := add(s); err != nil {
			panic(err) // the types of this program contradict each other
		}
	}
	return s
}

// Client returns a client with administrator rights.
func (s *Server) Client(t testing.TB) client.Client {
	t.Helper()
	c, err := client.New(s.Config, client.Options{Scheme: Scheme()})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Namespace creates a namespace for a test.
func (s *Server) Namespace(t testing.TB) string {
	t.Helper()
	n := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}}
	if err := s.Client(t).Create(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	return n.Name
}

// Install installs the definitions of this project in an API server, and waits until ClassRuntimes
// are served.
func Install(ctx context.Context, config *rest.Config) error {
	definitions, err := manifests.Definitions()
	if err != nil {
		return err
	}
	applier, err := cluster.NewApplier(config)
	if err != nil {
		return err
	}
	for _, d := range definitions {
		if err := applier.Apply(ctx, &unstructured.Unstructured{Object: d}); err != nil {
			return err
		}
	}
	return cluster.Until(ctx, time.Minute, "the CRD to be served", func(ctx context.Context) error {
		c, err := client.New(config, client.Options{Scheme: Scheme()})
		if err != nil {
			return err
		}
		return c.List(ctx, &classruntime.ClassRuntimeList{})
	})
}
