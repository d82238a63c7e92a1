// Package dev runs the whole platform in one process: the object data grid, the function runner,
// the gateway and the control API, with one data directory. It is composed of the same packages as
// the processes of a cluster and reimplements none of them.
//
// Guarantee: acknowledged writes and successful deployments survive every kind of process exit.
// Only one process can use a data directory at a time. If a deployment fails, the previous version
// keeps serving. No function is running when Run returns.
package dev

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/console"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/dev/project"
	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/gateway/rpc"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/runtime/builder"
)

// The defaults of Config.
const (
	DefaultListen  = "127.0.0.1:8080"
	DefaultDataDir = ".oaas"
)

// drainTimeout is the maximum duration of a graceful shutdown. After it, remaining requests are
// aborted.
const drainTimeout = 20 * time.Second

// Config configures a platform. The zero value is valid.
type Config struct {
	// Listen is the address of the gateway and the control API; port 0 selects a free port.
	// Default: DefaultListen.
	Listen string
	// Zenoh is the address of the Zenoh router, such as 127.0.0.1:17447 or tcp/127.0.0.1:17447.
	// Default: the address in the OPRC_ZENOH_* variables, otherwise DefaultZenoh, or a free port if
	// that port is in use.
	Zenoh string
	// MQTT is the address for MQTT clients. Default: DefaultMQTT, or a free port if that is in use.
	MQTT string
	// DataDir is the directory for all data. It is created if it does not exist. Default:
	// DefaultDataDir.
	DataDir string
	// Nodes is the number of nodes that keep copies of the data; see [CheckNodes]. 0 means as many
	// as the data has, which is one for new data.
	Nodes int
	// Projects are directories to deploy at startup, in addition to the projects that are already
	// deployed.
	Projects []string
	// Rules is a file of rules between Zenoh, CloudEvents and objects; "" means none.
	Rules string
	// ScaleToZeroGrace is the time without calls after which the last instance of a function stops.
	// Default: the runner's, which is that of Knative.
	ScaleToZeroGrace time.Duration
	// FunctionErrorsOK returns status 200 for failures of a function itself, like the gateway of
	// OaaS-RS.
	FunctionErrorsOK bool
	// Version is the version that the platform reports to clients.
	Version string
	// Logger receives the log records. Default: records are discarded.
	Logger *slog.Logger
	// Screen displays the activity of the platform; nil disables it.
	Screen *Screen
	// OnReady is called when the platform accepts requests.
	OnReady func(control.Status)
}

func (c Config) withDefaults() Config {
	if c.Listen == "" {
		c.Listen = DefaultListen
	}
	if c.DataDir == "" {
		c.DataDir = DefaultDataDir
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.OnReady == nil {
		c.OnReady = func(control.Status) {}
	}
	return c
}

// Run runs a platform until ctx is cancelled. It then waits for running requests to finish and
// stops everything.
func Run(ctx context.Context, cfg Config) error {
	cfg = cfg.withDefaults()
	begun := time.Now()
	if cfg.Nodes != 0 {
		if err := CheckNodes(cfg.Nodes); err != nil {
			return err
		}
	}
	folders, err := projectFolders(cfg.Projects)
	if err != nil {
		return err
	}
	vars := newVariables()
	if err := vars.read(os.LookupEnv); err != nil {
		return err
	}
	flush, err := vars.telemetry.Setup(ctx)
	if err != nil {
		return err
	}
	dataDir, lock, err := openDataDir(ctx, cfg.DataDir)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // the lock goes with the process anyway
	listener, err := listen(ctx, cfg.Listen)
	if err != nil {
		return fmt.Errorf("start the gateway: %w", err)
	}
	defer listener.Close() //nolint:errcheck // closed already when the gateway served
	token, err := protectNew(dataDir, listener.Addr())
	if err != nil {
		return err
	}
	if origins, err := readSetting(dataDir, originsName); err != nil {
		return err
	} else if origins != "" && !vars.origins {
		vars.gateway.CORSOrigins = strings.Split(origins, ",")
	}
	registry := prometheus.NewRegistry()
	// The default registry has the metrics of Go and of the process. The package that makes them links
	// database/sql.
	registry.MustRegister(prometheus.DefaultRegisterer.(prometheus.Collector)) //nolint:forcetypeassert // a *Registry
	p, err := openPlatform(ctx, cfg, vars, dataDir, urlOf(listener.Addr()), registry)
	if err != nil {
		return err
	}
	p.notes = p.accessNotes(token, listener.Addr())
	err = p.serve(ctx, listener, registry, folders, begun)
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer cancel()
	return errors.Join(err, p.close(closing), flush(closing))
}

// serve restores the deployments and serves requests until ctx is cancelled.
func (p *platform) serve(ctx context.Context, l net.Listener, registry *prometheus.Registry, folders []string, begun time.Time) error {
	gcfg := p.vars.gateway
	gcfg.FunctionErrorsOK = gcfg.FunctionErrorsOK || p.cfg.FunctionErrorsOK
	var err error
	if p.document, err = OpenAPI(p.cfg.Version); err != nil {
		return err
	}
	gw, err := gateway.New(p.guarded, gcfg, gateway.Options{Logger: p.log, Registry: registry, Entrance: p.guarded, Mount: p.routes, Damage: p.grid.Damage})
	if err != nil {
		return err
	}
	gw.Front(console.Apart)
	server, err := p.serveGRPC(gw, &gcfg, registry)
	if err != nil {
		return err
	}
	defer server.Stop()
	gw.Front(p.tellRefused)
	p.gateway = gw
	p.await(folders)
	if err := p.restore(ctx); err != nil {
		return err
	}
	p.work.Go(p.signWhenProtected)
	var side sync.WaitGroup
	defer side.Wait()
	// Streams must end when the shutdown begins, because it waits for all requests.
	side.Go(func() {
		<-gw.Stopping()
		p.stop()
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
		defer cancel()
		p.devices.close(closing)
	})
	if p.cfg.Screen != nil {
		p.cfg.Screen.header(p.status(), time.Since(begun), p.notes)
		side.Go(func() { p.cfg.Screen.run(p) })
	}
	side.Go(func() {
		if err := p.devices.serve(); err != nil {
			p.problem(activity.Activity{Message: err.Error()})
		}
	})
	p.warnOpen(l.Addr())
	forget, err := p.tellPlace()
	if err != nil {
		p.problem(activity.Activity{Message: err.Error(), Hint: "set OAAS_TOKEN to it"})
	}
	defer forget()
	p.cfg.OnReady(p.status())
	p.deployFolders(folders)
	return rpc.Serve(l, server, func(l net.Listener) error { return gw.Serve(ctx, l) }, gcfg.DrainTimeout)
}

// serveGRPC returns the gRPC server for the gateway's port. The gateway also forwards gRPC calls to
// it that arrive through proxies.
func (p *platform) serveGRPC(gw *gateway.Gateway, cfg *gateway.Config, registry *prometheus.Registry) (*grpc.Server, error) {
	server, err := rpc.NewServer(p.guarded, rpc.Config{
		Entrance:        p.guarded,
		MaxMessageBytes: int(min(cfg.MaxPayloadBytes, math.MaxInt32)), MaxHeaderBytes: uint32(min(cfg.MaxHeaderBytes, math.MaxInt32)),
		MaxInFlight: cfg.MaxInFlight, MaxInFlightBytes: cfg.MaxInFlightBytes, Stopping: gw.Stopping(), Logger: p.log, Registerer: registry,
	})
	if err != nil {
		return nil, err
	}
	gw.Front(func(next http.Handler) http.Handler { return rpc.Handler(server, 0, next) })
	return server, nil
}

// deployFolders starts watchers that deploy the directories that are not deployed yet. If a
// deployment fails, its watcher retries when the directory changes.
func (p *platform) deployFolders(folders []string) {
	known := map[string]bool{}
	for _, d := range p.deployments() {
		known[d.Dir] = true
	}
	for _, dir := range folders {
		if known[dir] {
			continue // restored, which already checks for changes
		}
		if err := p.watch(dir); err != nil {
			p.problem(activity.Activity{Message: err.Error(), Hint: "changes are not noticed; deploy them with: oaas func deploy " + plain.ShellWord(dir)})
			p.work.Go(func() { _ = p.reload(p.stopping, dir, nil) })
		}
	}
}

// listen listens on an address. If the address is in use, it retries for a short time.
func listen(ctx context.Context, address string) (l net.Listener, err error) {
	wait(ctx, func() bool {
		l, err = new(net.ListenConfig).Listen(ctx, "tcp", address)
		return !errors.Is(err, syscall.EADDRINUSE)
	})
	return l, err
}

// projectFolders checks that the directories on the command line are projects. Otherwise, a
// mistyped directory would be watched for ever.
func projectFolders(dirs []string) ([]string, error) {
	folders := make([]string, 0, len(dirs))
	for _, dir := range dirs {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return nil, fmt.Errorf("project folder %s: %w", dir, err)
		}
		if _, err := os.Stat(abs); errors.Is(err, fs.ErrNotExist) {
			return nil, fault.New(fault.NotFound, "the project folder %s does not exist", dir)
		}
		if _, err := os.Stat(filepath.Join(abs, project.FileName)); err != nil {
			return nil, fault.New(fault.NotFound, "%s is not a project, because it has no %s; create one with: oaas func create NAME", dir, project.FileName)
		}
		folders = append(folders, builder.Real(abs))
	}
	return folders, nil
}

// openDataDir creates the data directory if necessary and locks it for this process.
func openDataDir(ctx context.Context, dir string) (string, *os.File, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", nil, fmt.Errorf("data folder: %w", err)
	}
	// Other users of the machine would read the objects past all rules.
	if err = os.MkdirAll(filepath.Dir(abs), 0o755); err == nil {
		err = os.MkdirAll(abs, 0o700)
	}
	if err != nil {
		return "", nil, fmt.Errorf("make data folder: %w", err)
	}
	lock, err := lockDir(ctx, abs)
	if err != nil {
		return "", nil, err
	}
	abs = builder.Real(abs)
	// The data must not be committed to version control. Other files in the directory are not
	// ignored.
	ignore := filepath.Join(abs, ".gitignore")
	if _, err := os.Stat(ignore); errors.Is(err, os.ErrNotExist) {
		if err := os.WriteFile(ignore, []byte("/.gitignore\n/artifacts/\n/audit/\n/builds/\n/classes/\n/lock\n/origins\n/pm.db\n/projects.json*\n/protected\n/token\n"), 0o644); err != nil {
			return "", nil, errors.Join(fmt.Errorf("write data folder: %w", err), lock.Close())
		}
	}
	return abs, lock, nil
}

// urlOf returns the URL at which programs on this machine reach a listener.
func urlOf(addr net.Addr) string {
	host, port, err := net.SplitHostPort(addr.String())
	if err != nil {
		return "http://" + addr.String()
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return "http://" + net.JoinHostPort(host, port)
}
