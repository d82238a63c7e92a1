// Package clustertest provides a Class Runtime Manager for tests. It is a real gRPC server that
// stores units in memory and reports the states that the test sets. It replaces the remote side of
// the network; the real one is tested on a cluster.
package clustertest

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/control"
	"github.com/hpcclab/oaas-go/test/port"
)

// CRM is the server. Set changes its behavior.
type CRM struct {
	control.UnimplementedDeploymentServiceServer
	control.UnimplementedCrmInfoServiceServer
	control.UnimplementedTopologyServiceServer
	control.UnimplementedOutputServiceServer

	t       *testing.T
	address string
	options []grpc.ServerOption
	server  *grpc.Server
	serving sync.WaitGroup

	mu    sync.Mutex
	units map[string]*Unit
	// Behavior can be changed with Set.
	Behavior
}

// Behavior determines how a CRM behaves.
type Behavior struct {
	// Refuse, if not nil, is the error that Deploy and DeleteDeployment return.
	Refuse error
	// Status returns the state of a unit. If it is nil, all units run.
	Status func(u *Unit) *control.ClassRuntimeStatus
	// Health is the answer of GetEnvHealth.
	Health *control.CrmEnvHealth
	// NoGenerations omits generations, like a Class Runtime Manager of OaaS-RS.
	NoGenerations bool
	// Flaky is the number of following calls that fail as unavailable.
	Flaky int
	// Gate, if not nil, blocks Deploy until it is closed or receives a value.
	Gate chan struct{}
	// Entered, if not nil, receives the id of the unit when Deploy is called.
	Entered chan string
	// Calls is the number of calls so far.
	Calls int
	// Purged lists the ids that were deleted with purge.
	Purged []string
	// Printed are the lines of the functions, by their keys.
	Printed map[string][]string
	// Silent makes requests for them hang.
	Silent bool
}

// Unit is a unit in the version that was requested last.
type Unit struct {
	Spec       *control.DeploymentUnit
	Generation int64
}

// Start starts a server on a free loopback port. It runs until the test ends.
func Start(t *testing.T, options ...grpc.ServerOption) *CRM {
	t.Helper()
	c := &CRM{t: t, options: options, address: port.Free(t), units: map[string]*Unit{}}
	c.Health = &control.CrmEnvHealth{EnvName: "test", Status: "Healthy"}
	c.Up()
	t.Cleanup(c.Down)
	return c
}

// Address returns the address as host:port.
func (c *CRM) Address() string { return c.address }

// Up starts the server on its port, again after Down.
func (c *CRM) Up() {
	c.t.Helper()
	l, err := net.Listen("tcp", c.address)
	if err != nil {
		c.t.Fatal(err)
	}
	c.server = grpc.NewServer(append(c.options, grpc.UnaryInterceptor(c.count))...)
	control.RegisterDeploymentServiceServer(c.server, c)
	control.RegisterCrmInfoServiceServer(c.server, c)
	control.RegisterTopologyServiceServer(c.server, c)
	control.RegisterOutputServiceServer(c.server, c)
	server := c.server
	c.serving.Go(func() { _ = server.Serve(l) })
}

// Down stops the server and closes all connections.
func (c *CRM) Down() {
	c.server.Stop()
	c.serving.Wait()
}

// Set changes the behavior of the server.
func (c *CRM) Set(change func(b *Behavior)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.Behavior)
}

// IDs returns the sorted ids of all units.
func (c *CRM) IDs() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.units))
}

// Unit returns a unit, or nil if it does not exist.
func (c *CRM) Unit(id string) *Unit {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.units[id]
}

// Forget removes all units.
func (c *CRM) Forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.units)
}

func (c *CRM) count(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	c.mu.Lock()
	c.Calls++
	flaky := c.Flaky > 0
	if flaky {
		c.Flaky--
	}
	c.mu.Unlock()
	if flaky {
		return nil, status.Error(codes.Unavailable, "flaky")
	}
	return next(ctx, req)
}

// Deploy implements control.DeploymentServiceServer. An unchanged unit keeps its generation.
func (c *CRM) Deploy(ctx context.Context, req *control.DeployRequest) (*control.DeployResponse, error) {
	c.mu.Lock()
	gate, entered := c.Gate, c.Entered
	c.mu.Unlock()
	if entered != nil {
		entered <- req.DeploymentUnit.Id
	}
	if gate != nil {
		select {
		case <-gate:
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Refuse != nil {
		return nil, c.Refuse
	}
	u := c.units[req.DeploymentUnit.Id]
	switch {
	case u == nil:
		u = &Unit{Spec: req.DeploymentUnit, Generation: 1}
	case !proto.Equal(u.Spec, req.DeploymentUnit):
		u = &Unit{Spec: req.DeploymentUnit, Generation: u.Generation + 1}
	}
	c.units[req.DeploymentUnit.Id] = u
	answer := &control.DeployResponse{DeploymentId: req.DeploymentUnit.Id, Message: proto.String("accepted"), Generation: u.Generation}
	if c.NoGenerations {
		answer.Generation = 0
	}
	return answer, nil
}

// DeleteDeployment implements control.DeploymentServiceServer.
func (c *CRM) DeleteDeployment(_ context.Context, req *control.DeleteDeploymentRequest) (*control.DeleteDeploymentResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Refuse != nil {
		return nil, c.Refuse
	}
	if req.Purge {
		c.Purged = append(c.Purged, req.DeploymentId)
	}
	if c.units[req.DeploymentId] == nil {
		return nil, status.Error(codes.NotFound, "deployment not found")
	}
	delete(c.units, req.DeploymentId)
	return &control.DeleteDeploymentResponse{Message: proto.String("deleted")}, nil
}

func (c *CRM) summary(u *Unit) *control.ClassRuntimeSummary {
	s := Running(u)
	if c.Status != nil {
		s = c.Status(u)
	}
	return &control.ClassRuntimeSummary{
		Id: u.Spec.Id, DeploymentUnitId: u.Spec.Id, PackageName: u.Spec.PackageName, ClassKey: u.Spec.PackageName + "." + u.Spec.ClassKey,
		TargetEnvironment: "oaas", Status: s, PartitionCount: 1,
	}
}

// Running returns the status of a unit that runs in the requested version.
func Running(u *Unit) *control.ClassRuntimeStatus {
	return &control.ClassRuntimeStatus{
		Condition: control.DeploymentCondition_RUNNING, Phase: control.DeploymentPhase_PHASE_RUNNING, Message: proto.String("Available"),
		Generation: u.Generation, ObservedGeneration: u.Generation,
		Functions: []*control.FunctionStatus{{
			FunctionKey: "add", Ready: proto.Bool(true), Replicas: proto.Uint32(2), ReadyReplicas: proto.Uint32(1),
			Revisions: []*control.RevisionStatus{{Name: "add-1", Percent: 100, Replicas: 2, ReadyReplicas: 1}},
		}},
	}
}

// Waiting returns the status of a unit that is starting.
func Waiting(u *Unit) *control.ClassRuntimeStatus {
	return &control.ClassRuntimeStatus{
		Condition: control.DeploymentCondition_DEPLOYING, Message: proto.String("Progressing"), Generation: u.Generation, ObservedGeneration: u.Generation - 1,
		Functions: []*control.FunctionStatus{{FunctionKey: "add", Ready: proto.Bool(false), Message: proto.String("the image is being pulled")}},
	}
}

// Failing returns the status of a unit that cannot start.
func Failing(u *Unit) *control.ClassRuntimeStatus {
	s := Waiting(u)
	s.ObservedGeneration, s.Condition, s.Failed, s.Message = u.Generation, control.DeploymentCondition_DOWN, true, proto.String("Degraded (ImageMissing): function add: no such image")
	return s
}

// GetClassRuntime implements control.DeploymentServiceServer.
func (c *CRM) GetClassRuntime(_ context.Context, req *control.GetClassRuntimeRequest) (*control.GetClassRuntimeResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	u := c.units[req.DeploymentId]
	if u == nil {
		return nil, status.Error(codes.NotFound, fmt.Sprintf("deployment %s not found", req.DeploymentId))
	}
	return &control.GetClassRuntimeResponse{Deployment: c.summary(u)}, nil
}

// ListClassRuntimes implements control.DeploymentServiceServer.
func (c *CRM) ListClassRuntimes(_ context.Context, req *control.ListClassRuntimesRequest) (*control.ListClassRuntimesResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := slices.Sorted(maps.Keys(c.units))
	ids = ids[min(int(req.GetOffset()), len(ids)):]
	if req.Limit != nil {
		ids = ids[:min(int(req.GetLimit()), len(ids))]
	}
	answer := &control.ListClassRuntimesResponse{}
	for _, id := range ids {
		answer.Items = append(answer.Items, c.summary(c.units[id]))
	}
	return answer, nil
}

// GetEnvHealth implements control.CrmInfoServiceServer.
func (c *CRM) GetEnvHealth(context.Context, *control.CrmEnvRequest) (*control.CrmEnvHealth, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return proto.CloneOf(c.Health), nil
}

// GetTopology implements control.TopologyServiceServer.
func (c *CRM) GetTopology(context.Context, *control.TopologyRequest) (*control.TopologySnapshot, error) {
	return &control.TopologySnapshot{
		Nodes: []*control.TopologyNode{{Id: "router::1", NodeType: "router", Status: "healthy"}}, Edges: []*control.TopologyEdge{{FromId: "router::1", ToId: "router::1"}},
		Timestamp: &control.Timestamp{Seconds: 1},
	}, nil
}

// Watch implements control.OutputServiceServer: it sends the lines of a function, of which each has a
// second of its own, and waits for the end of the client if it follows them.
func (c *CRM) Watch(req *control.OutputRequest, stream grpc.ServerStreamingServer[control.OutputLine]) error {
	c.mu.Lock()
	lines, known := c.Printed[req.FunctionKey]
	silent := c.Silent
	c.mu.Unlock()
	if silent {
		<-stream.Context().Done()
		return stream.Context().Err()
	}
	if !known {
		return status.Error(codes.NotFound, "no function "+req.FunctionKey)
	}
	if err := stream.SendHeader(metadata.MD{}); err != nil {
		return err
	}
	for i, text := range lines {
		if err := stream.Send(&control.OutputLine{Time: int64(i) * int64(time.Second), ClassKey: req.PackageName + ".cart", Pod: "pod-1", Text: text}); err != nil {
			return err
		}
	}
	if req.Follow {
		<-stream.Context().Done()
	}
	return nil
}
