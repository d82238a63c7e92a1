package platform

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hpcclab/oaas-go/test/cluster"
	"github.com/hpcclab/oaas-go/test/cluster/e2e"
)

// TestCopies runs a class on three nodes, during calls: it grows from one copy to three, loses the
// pod that leads, then the node of the one that leads next, has all pods replaced one after the
// other, grows to five copies, and shrinks to three and to one. No acknowledged call may be lost, or
// have two effects.
func TestCopies(t *testing.T) {
	p := prepare(t, cluster.Options{Name: "oaas-three", Nodes: 3, Bare: true})
	p.installBare()
	dir := p.counter("kept")
	file := filepath.Join(dir, "oaas-package.yaml")
	p.command(nil, "sh", "-c", `printf '%s\n' 'deployments:' '  - {key: kept-counter, class_key: counter, odgm: {replica_count: 1, log: info}}' >> `+file)
	p.deploy(dir)
	p.call("kept.counter", "k0", "get", "").want(t, http.StatusOK)
	l := p.load("kept.counter", clients, true)
	goesOn := func(what string) {
		t.Helper()
		before, repeated := l.good.Load(), l.retried.Load()
		p.Wait("calls to go on: "+what, func(context.Context) error {
			if now := l.good.Load(); now < before+100 {
				return fmt.Errorf("%d calls since, the last failure is %v", now-before, l.last.Load())
			}
			return nil
		})
		t.Logf("%s: %d calls repeated", what, l.retried.Load()-repeated)
	}
	change := func(from, to string) {
		t.Helper()
		p.command(nil, "sed", "-i", "s/"+from+"/"+to+"/", file)
		p.deploy(dir)
	}
	replicated := func() {
		t.Helper()
		p.Wait("three copies on three nodes", func(context.Context) error {
			return e2e.ConditionOf(p.runtimes("kept")["counter"], "Replicated")
		})
	}
	goesOn("one copy")

	change("replica_count: 1", "replica_count: 3")
	replicated()
	goesOn("three copies")

	for killed := false; ; killed = true {
		leader := p.leader("kept")
		if killed && leader.Spec.NodeName != "node1" { // which has the API server
			break
		}
		p.kill(leader.Name)
		goesOn("without " + leader.Name + ", which led")
		replicated()
	}
	leader := p.leader("kept")
	node := 2
	if leader.Spec.NodeName == "node3" {
		node = 3
	}
	if err := p.CutNode(p.Ctx, node); err != nil {
		t.Fatal(err)
	}
	goesOn("without the node of " + leader.Name + ", which led")
	if err := p.HealNode(p.Ctx, node); err != nil {
		t.Fatal(err)
	}
	replicated()

	p.command(nil, "sed", "-i", "s/log: info/log: debug/", file)
	p.Wait("a deployment, as the node may have had the Class Runtime Manager", func(context.Context) error {
		_, err := p.try(p.env(), p.bin, "func", "deploy", dir, "--timeout", "6m")
		return err
	})
	p.Wait("all pods to be replaced", func(ctx context.Context) error {
		pods, err := p.gridPods(ctx, "kept")
		for _, pod := range pods {
			for _, v := range pod.Spec.Containers[0].Env {
				if v.Name == "ODGM_LOG" && v.Value != "debug" {
					err = errors.Join(err, fmt.Errorf("%s is not", pod.Name))
				}
			}
		}
		return err
	})
	replicated()
	goesOn("new pods")

	change("replica_count: 3", "replica_count: 5")
	p.Wait("five copies on three nodes", func(ctx context.Context) error {
		err := e2e.ConditionOf(p.runtimes("kept")["counter"], "Replicated")
		if err != nil && strings.Contains(err.Error(), "of 5 copies, the class stops") {
			err = nil // the scheduler has put three of them on one node
		}
		pods, err2 := p.gridPods(ctx, "kept")
		if err := errors.Join(err, err2); err != nil || len(pods) != 5 {
			return fmt.Errorf("%d pods; %v", len(pods), err)
		}
		return nil
	})
	goesOn("five copies")
	change("replica_count: 5", "replica_count: 3")
	replicated()
	goesOn("three copies again")

	change("replica_count: 3", "replica_count: 1")
	p.Wait("one pod, with one volume", func(ctx context.Context) error {
		pods, err := p.gridPods(ctx, "kept")
		claims, err2 := p.Client.CoreV1().PersistentVolumeClaims(p.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "oaas.io/owner"})
		if err := errors.Join(err, err2); err != nil {
			return err
		}
		if len(pods) != 1 || len(claims.Items) != 1 {
			return fmt.Errorf("%d pods, %d volumes", len(pods), len(claims.Items))
		}
		return nil
	})
	goesOn("one copy again")
	l.end(p, "kept.counter", clients)
	p.delete("kept")
}

// gridPods returns the pods of the data grid of a package with one class.
func (p *platform) gridPods(ctx context.Context, pkg string) (pods []corev1.Pod, err error) {
	names, err := p.pods(ctx, pkg, "oaas.io/class")
	if err != nil {
		return nil, err
	}
	list, err := p.Client.CoreV1().Pods(p.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "oaas.io/class"})
	if err != nil {
		return nil, err
	}
	for _, pod := range list.Items {
		if strings.Contains(" "+strings.Join(names, " ")+" ", " "+pod.Name+" ") {
			pods = append(pods, pod)
		}
	}
	return pods, nil
}

// leader returns the pod that leads the data grid of a package.
func (p *platform) leader(pkg string) (leader corev1.Pod) {
	p.T.Helper()
	p.Wait("a pod to lead", func(ctx context.Context) error {
		pods, err := p.gridPods(ctx, pkg)
		if err != nil {
			return err
		}
		for _, pod := range pods {
			var members []struct{ Name, Leader string }
			a := p.request(http.MethodGet, "http://"+pod.Status.PodIP+":8080/members", "")
			if json.Unmarshal([]byte(a.body), &members) != nil {
				continue
			}
			for _, m := range members {
				if m.Name == pod.Name && m.Leader == pod.Name {
					leader = pod
					return nil
				}
			}
		}
		return errNotYet
	})
	return leader
}
