package dev

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/console"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/dev/project"
	"github.com/hpcclab/oaas-go/gateway/mqtt"
	"github.com/hpcclab/oaas-go/internal/mux"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/rule"
	"github.com/hpcclab/oaas-go/runtime/builder"
)

// maxControlBody is the maximum size of the body of a control request.
const maxControlBody = 64 << 10

// routes adds the Package Manager's routes and the control API. They can run code as the user who
// started the platform, so only this machine's programs may use them, and of the web pages in the
// user's browser those of the platform itself: the console. Others send another Origin or Host, and
// are refused, as other machines are.
func (p *platform) routes(handle func(method, path string, h http.Handler)) {
	// These need no credential, or ask for it themselves.
	open := func(method, path string, h http.Handler) { handle(method, path, mux.Open{Handler: h}) }
	openAPIRoute(open, p.document)
	console.Routes(open)
	pm.ProxyRoutes(open, p.gatewayOf)
	open(http.MethodGet, mqtt.Path, http.HandlerFunc(p.mqttSocket))
	p.manager.Routes(func(method, path string, h http.Handler) { open(method, path, localOnly(h)) })
	handle(http.MethodGet, audit.Path, p.having(auth.Operator, p.audit))
	handle(http.MethodPost, rule.Path+"/:name", mux.Open{Handler: p.sending(p.postRule), Events: true})
	// What these do concerns one package, for which they ask for the role.
	for _, rt := range []struct {
		role         auth.Role
		method, path string
		serve        http.HandlerFunc
	}{
		{auth.Developer, http.MethodPost, control.ProjectsPath, p.postProject},
		{auth.Developer, http.MethodDelete, control.ProjectsPath + "/:package", p.deleteProject},
		{auth.Developer, http.MethodGet, control.FunctionsPath + "/:name/logs", p.getLogs},
		{auth.Viewer, http.MethodGet, control.ProjectsPath, func(w http.ResponseWriter, r *http.Request) {
			answer(w, http.StatusOK, visible(r, p.projectList(), func(of control.Project) string { return of.Package }))
		}},
		{auth.Viewer, http.MethodGet, control.FunctionsPath, func(w http.ResponseWriter, r *http.Request) {
			answer(w, http.StatusOK, visible(r, p.functions(), func(of control.Function) string { return of.Package }))
		}},
		{auth.Viewer, http.MethodGet, control.StatusPath, func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, p.status()) }},
	} {
		handle(rt.method, rt.path, localOnly(p.havingAny(rt.role, rt.serve)))
	}
	for _, rt := range []struct {
		role         auth.Role
		method, path string
		serve        http.HandlerFunc
	}{
		{auth.Developer, http.MethodGet, activity.Path, p.getActivity},
		{auth.Operator, http.MethodGet, backup.SavePath, p.copies((*backup.Server).Save)},
		{auth.Operator, http.MethodPost, backup.RestorePath, p.copies((*backup.Server).Restore)},
		{auth.Viewer, http.MethodGet, control.MembersPath, p.getMembers},
		{auth.Operator, http.MethodPost, control.MembersPath + "/:member/:order", p.recorded(p.orderMember)},
		{auth.Operator, http.MethodDelete, control.MembersPath + "/:member/:order", p.recorded(p.orderMember)},
		{auth.Viewer, http.MethodGet, rule.Path, p.getRules},
		{auth.Developer, http.MethodDelete, rule.Path + "/:name", p.recorded(p.deleteRule)},
	} {
		handle(rt.method, rt.path, localOnly(p.having(rt.role, rt.serve)))
	}
}

// copies returns a handler that sends or restores the data of the current grid.
func (p *platform) copies(serve func(*backup.Server, http.ResponseWriter, *http.Request)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		t, err := p.grid.enter(r.Context())
		if err != nil {
			backup.Refuse(w, err)
			return
		}
		defer t.running.Done()
		ctx, stop := context.WithCancel(p.stopping)
		defer stop()
		defer context.AfterFunc(t.ctx, stop)()
		serve(&backup.Server{Grid: t.Grid, Stopping: ctx.Done(), Audit: p.record}, w, r)
	}
}

// gatewayOf returns the gateway of the environment, or nil if env is not the only environment of
// this platform.
func (p *platform) gatewayOf(env string) http.Handler {
	if env != "" && env != environmentName {
		return nil
	}
	return p.gateway.Handler()
}

// localOnly refuses requests that do not come from a program on this machine.
func localOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if why := mux.Foreign(r); why != "" {
			refuse(w, fault.New(fault.Forbidden, "%s", why))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// answer writes a JSON response. It ignores write errors, because the client has disconnected.
func answer(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(value)
}

// refuse writes an error response in the format of the gateway.
func refuse(w http.ResponseWriter, err error) {
	answer(w, fault.From(err).HTTPStatus(), map[string]control.Error{"error": controlError(err)})
}

func controlError(err error) control.Error {
	function := ""
	if start, ok := errors.AsType[*startError](err); ok {
		function = start.function
	}
	f := fault.From(err)
	if f.Code == fault.Internal && !errors.Is(err, os.ErrPermission) {
		// The error comes from building or starting the user's code, so it is not an internal one.
		code := fault.InvalidArgument
		if strings.Contains(err.Error(), "no space left on device") {
			code = fault.Unavailable // as of the data grid on a full disk
		}
		f = fault.New(code, "%s", err.Error())
	}
	return control.Error{Code: string(f.Code), Message: f.Message, Function: function}
}

// postProject deploys the project in a directory. The response contains a line for each step.
func (p *platform) postProject(w http.ResponseWriter, r *http.Request) {
	dir, err := requestedDir(w, r)
	if err == nil {
		err = p.mayDeploy(r, dir)
	}
	if err != nil {
		refuse(w, err)
		return
	}
	lines := newLines(w)
	ctx, stop := context.WithCancel(r.Context())
	defer stop()
	defer context.AfterFunc(p.stopping, stop)()
	begun := time.Now()
	p.mu.Lock()
	before, watched := p.tried[dir], p.watched[dir] != nil
	p.mu.Unlock()
	p.try(dir, project.Look(ctx, dir, p.dataDir).Fingerprint)
	d, err := p.deploy(ctx, dir, func(step control.Progress) {
		lines.write(step)
		p.warning(step)
	})
	hint := ""
	if err != nil {
		hint = p.failureHint(dir, err) // before the directory is watched
	}
	interrupted := err != nil && ctx.Err() != nil
	if interrupted {
		p.try(dir, before) // what was saved is still to be deployed, if the project is watched
	}
	// A project with a mistake is watched too, because it is mended next.
	if watched || !interrupted && fault.CodeOf(err) != fault.NotFound {
		if err := p.watch(dir); err != nil {
			p.problem(activity.Activity{Message: err.Error(), Hint: "changes are not detected; deploy them with oaas func deploy"})
		}
	}
	if err != nil {
		message := controlError(err)
		p.problem(activity.Activity{Message: message.Message, Hint: hint})
		lines.write(control.Progress{Error: &message})
		return
	}
	p.deployed(r, d.Package.Name)
	took := time.Since(begun)
	p.activity.Add(activity.Activity{Kind: activity.KindReload, Package: d.Package.Name, Message: "deployed from " + d.Dir, Millis: activity.Millis(took)})
	lines.write(control.Progress{Step: control.StepReady, Millis: took.Milliseconds()})
	done := control.Progress{Done: true, Package: d.Package.Name, Classes: classNames(d.classes), Millis: took.Milliseconds()}
	for i := range d.Package.Functions {
		done.Functions = append(done.Functions, d.Package.Name+"-"+d.Package.Functions[i].Key)
	}
	lines.write(done)
}

func requestedDir(w http.ResponseWriter, r *http.Request) (string, error) {
	if t := r.Header.Get("Content-Type"); t != "application/json" {
		return "", fault.New(fault.UnsupportedType, "content type %q: want application/json", t)
	}
	dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxControlBody))
	dec.DisallowUnknownFields()
	var req control.DeployRequest
	if err := dec.Decode(&req); err != nil {
		return "", fault.Wrap(fault.DecodeError, err, "read the request")
	}
	if !filepath.IsAbs(req.Dir) {
		return "", fault.New(fault.InvalidArgument, "dir %q is not an absolute path", req.Dir)
	}
	return builder.Real(filepath.Clean(req.Dir)), nil
}

func (p *platform) deleteProject(w http.ResponseWriter, r *http.Request) {
	purge := false
	if text := r.URL.Query().Get("purge"); text != "" {
		var err error
		if purge, err = strconv.ParseBool(text); err != nil {
			refuse(w, fault.New(fault.InvalidArgument, "purge=%q: want true or false", text))
			return
		}
	}
	if err := p.mayDevelop(r, r.PathValue("package"), auth.ActionDeploy, "packages/"+r.PathValue("package")); err != nil {
		refuse(w, err)
		return
	}
	if err := p.manager.Remove(r.Context(), r.PathValue("package"), purge); err != nil {
		refuse(w, err)
		return
	}
	p.deployed(r, r.PathValue("package"))
	w.WriteHeader(http.StatusNoContent)
}

func (p *platform) getLogs(w http.ResponseWriter, r *http.Request) {
	follow, tail := r.URL.Query().Get("follow") == "true", -1
	if text := r.URL.Query().Get("tail"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 0 {
			refuse(w, fault.New(fault.InvalidArgument, "tail=%q: want a number of lines", text))
			return
		}
		tail = n
	}
	name, pkg := r.PathValue("name"), ""
	for _, f := range p.functions() {
		if f.Name == name {
			pkg = f.Package
		}
	}
	runs := p.runs(name)
	if runs || pkg != "" {
		if err := p.mayDevelop(r, pkg, auth.ActionRead, "functions/"+name+"/logs"); err != nil {
			refuse(w, err)
			return
		}
	}
	if !runs {
		refuse(w, fault.New(fault.NotFound, "there is no function %q", name))
		return
	}
	lines := newLines(w)
	p.readLog(r.Context(), name, follow, tail, func(l control.LogLine) { lines.write(l) })
}

func (p *platform) getActivity(w http.ResponseWriter, r *http.Request) {
	lines := newLines(w)
	last := uint64(0)
	for _, a := range p.activity.Past() {
		lines.write(a)
		last = a.Seq
	}
	if r.URL.Query().Get("follow") != "true" {
		return
	}
	// follow returns when the client disconnects or the platform stops.
	_ = p.activity.Follow(r.Context(), p.stopping.Done(), last, func(a activity.Activity) error {
		lines.write(a)
		return nil
	})
}

func (p *platform) status() control.Status {
	return control.Status{
		Address: p.url, Zenoh: p.mesh.address, ZenohNote: p.mesh.note, MQTT: p.devices.listener.Addr().String(), MQTTNote: p.devices.note,
		DataDir: p.dataDir, PID: os.Getpid(), Version: p.cfg.Version, Started: p.started, Ready: p.grid.Ready() == nil, Nodes: p.grid.nodes.number(),
	}
}

// lines writes a stream of JSON documents, one per line, and flushes each of them immediately.
type lines struct {
	w     http.ResponseWriter
	flush *http.ResponseController
}

func newLines(w http.ResponseWriter) *lines {
	w.Header().Set("Content-Type", control.ContentType)
	w.Header().Set("Cache-Control", "no-store")
	l := &lines{w, http.NewResponseController(w)}
	w.WriteHeader(http.StatusOK)
	_ = l.flush.Flush() // errors mean that the client has disconnected; ignored here and below
	return l
}

func (l *lines) write(value any) {
	text, err := json.Marshal(value)
	if err != nil {
		return // plain data can always be encoded
	}
	_, _ = l.w.Write(append(text, '\n'))
	_ = l.flush.Flush()
}
