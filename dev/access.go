package dev

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/auth/guard"
	"github.com/hpcclab/oaas-go/dev/project"
	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/pm"
)

const (
	// originsName is the file in the data directory with the default of CORS_ORIGINS. Directories of
	// older releases have none.
	originsName = "origins"
	// tokenName is the file with the text of an operator's token, for the owner of the directory. It
	// exists if other machines could reach the platform when the directory was new.
	tokenName = "token"
)

// isNew reports whether a data directory has no data yet.
func isNew(dataDir string) bool {
	for _, name := range []string{storeName, classesFolder, projectsName} {
		if _, err := os.Lstat(filepath.Join(dataDir, name)); !errors.Is(err, fs.ErrNotExist) {
			return false
		}
	}
	return true
}

// protectNew prepares a new data directory: only web pages of this machine may use its platform, and
// if other machines reach it, everybody needs a credential. It returns the token that was made for
// that, or "". Directories with data stay as they are.
func protectNew(dataDir string, l net.Addr) (token string, err error) {
	if !isNew(dataDir) {
		return "", nil
	}
	if err := os.WriteFile(filepath.Join(dataDir, originsName), []byte(gateway.LocalPages+"\n"), 0o644); err != nil {
		return "", fmt.Errorf("write data folder: %w", err)
	}
	if isLocal(l) {
		return "", nil
	}
	token = "oaas_first_" + rand.Text()
	if err := os.WriteFile(filepath.Join(dataDir, tokenName), []byte(token+"\n"), 0o600); err != nil {
		return "", fmt.Errorf("write data folder: %w", err)
	}
	return token, nil
}

// isLocal reports whether only programs of this machine reach an address.
func isLocal(l net.Addr) bool {
	at, ok := l.(*net.TCPAddr)
	return ok && at.IP.IsLoopback()
}

// readSetting returns the text of a file in the data directory, or "" if there is none.
func readSetting(dataDir, name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dataDir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read data folder: %w", err)
	}
	return strings.TrimSpace(string(text)), nil
}

// openGuard returns the grid for all requests from outside, which does for callers what they may.
func (p *platform) openGuard() *guard.Grid {
	return guard.New(observed{p.grid, p}, guard.Options{Authority: p.manager.Access(), ChainSecret: p.secret, Audit: p.audit.Record})
}

// signWhenProtected waits until the platform becomes protected, and then deploys all projects again,
// so that their functions start with keys to check who calls them. They keep them if the platform is
// opened again.
func (p *platform) signWhenProtected() {
	access := p.manager.Access()
	everybody, err := access.Authenticate(p.stopping, "")
	if err != nil || p.signs.Load() {
		return
	}
	protected := make(chan struct{})
	defer access.Follow(everybody, func() { close(protected) })()
	select {
	case <-protected:
	case <-p.stopping.Done():
		return
	}
	p.signs.Store(true)
	for _, d := range p.deployments() {
		if d.Dir != "" && len(d.specs) > 0 {
			_ = p.reload(p.stopping, d.Dir, nil) // it reports a failure, and the functions go on without keys
		}
	}
}

// openAudit opens the log of who did what. It remains empty while nobody needs a credential.
func (p *platform) openAudit() (err error) {
	config := p.vars.audit
	config.Dir, config.Logger, config.Process = cmp.Or(config.Dir, filepath.Join(p.dataDir, "audit")), p.log, "dev"
	config.Stopping = p.stopping.Done()
	p.audit, err = audit.Open(config)
	return err
}

// accessNotes returns what the screen says about access. token was just made for other machines.
func (p *platform) accessNotes(token string, l net.Addr) []string {
	if token == "" {
		return nil
	}
	return []string{
		"protected: every request needs a token. On another machine, save it with",
		"oaas context set dev --url " + addressFor(l) + " --token " + token,
		"Commands on this machine find it in " + filepath.Join(p.dataDir, tokenName),
	}
}

// warnOpen warns if everybody who reaches the platform from another machine may do everything.
func (p *platform) warnOpen(l net.Addr) {
	if !isLocal(l) && p.manager.Access().Open() {
		p.problem(activity.Activity{
			Message: "everybody who reaches " + addressFor(l) + " can read and change all objects", Hint: "protect the platform with: oaas auth protect",
		})
	}
}

// addressFor returns the URL for other machines.
func addressFor(l net.Addr) string {
	at, ok := l.(*net.TCPAddr)
	if name, err := os.Hostname(); ok && at.IP.IsUnspecified() && err == nil {
		return (&url.URL{Scheme: "http", Host: net.JoinHostPort(name, fmt.Sprint(at.Port))}).String()
	}
	return urlOf(l)
}

// sending refuses callers who may not send events, and records who sends them.
func (p *platform) sending(next http.HandlerFunc) http.Handler {
	send := func(w http.ResponseWriter, r *http.Request) {
		p.record(r.Context(), auth.Event{Action: auth.ActionSend, Target: strings.TrimPrefix(r.URL.Path, "/"), Method: r.Method, Allowed: true})
		next(w, r)
	}
	limited := p.having(auth.Invoker, http.HandlerFunc(send))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.manager.Access().OpenEvents() {
			send(w, r)
			return
		}
		limited.ServeHTTP(w, r)
	})
}

// having refuses callers without a role for all packages.
func (p *platform) having(role auth.Role, next http.Handler) http.Handler {
	return p.admitting(role, next, func(c *auth.Caller) bool { return c.Role("") >= role })
}

// havingAny refuses callers without a role for any package.
func (p *platform) havingAny(role auth.Role, next http.Handler) http.Handler {
	return p.admitting(role, next, func(c *auth.Caller) bool {
		for _, has := range c.Roles() {
			if has >= role {
				return true
			}
		}
		return false
	})
}

func (p *platform) admitting(role auth.Role, next http.Handler, has func(*auth.Caller) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := auth.From(r.Context())
		if has(c) {
			next.ServeHTTP(w, r)
			return
		}
		err := pm.Refusal(c, role, "")
		action := auth.ActionDeploy
		switch {
		case r.Method == http.MethodGet:
			action = auth.ActionRead
		case role == auth.Invoker:
			action = auth.ActionSend
		}
		p.audit.Record(r.Context(), auth.Event{Action: action, Target: strings.TrimPrefix(r.URL.Path, "/"), Method: r.Method, Reason: err.Error()})
		refuse(w, err)
	})
}

// hasRole returns an error unless the caller of a request has a role for a package, or for all if it
// is "".
func hasRole(r *http.Request, role auth.Role, pkg string) error {
	if c := auth.From(r.Context()); c.Role(pkg) < role {
		return pm.Refusal(c, role, pkg)
	}
	return nil
}

// mayDevelop returns an error unless the caller is a developer for a package. The audit log gets a
// refusal, with the target of the request.
func (p *platform) mayDevelop(r *http.Request, pkg, action, target string) error {
	err := hasRole(r, auth.Developer, pkg)
	if err != nil {
		p.audit.Record(r.Context(), auth.Event{Action: action, Target: target, Method: r.Method, Reason: err.Error()})
	}
	return err
}

// visible removes what belongs to packages that the caller may not see from a list.
func visible[T any](r *http.Request, list []T, packageOf func(T) string) []T {
	return slices.DeleteFunc(list, func(item T) bool { return hasRole(r, auth.Viewer, packageOf(item)) != nil })
}

// mayDeploy returns an error unless the caller may deploy the package in a folder.
func (p *platform) mayDeploy(r *http.Request, dir string) error {
	if hasRole(r, auth.Developer, "") == nil {
		return nil
	}
	found, err := project.Load(dir)
	if err != nil {
		return err
	}
	return p.mayDevelop(r, found.Package.Name, auth.ActionDeploy, "packages/"+found.Package.Name)
}

// deployed records who has deployed or deleted a project.
func (p *platform) deployed(r *http.Request, pkg string) {
	p.record(r.Context(), auth.Event{Action: auth.ActionDeploy, Target: "packages/" + pkg, Method: r.Method, Allowed: true})
}

// recorded records who uses a route, before it does its work.
func (p *platform) recorded(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		p.record(r.Context(), auth.Event{Action: auth.ActionDeploy, Target: strings.TrimPrefix(r.URL.Path, "/"), Method: r.Method, Allowed: true})
		next(w, r)
	}
}

// record adds an event to the audit log, unless nobody needs a credential.
func (p *platform) record(ctx context.Context, e auth.Event) {
	if !p.manager.Access().Open() {
		p.audit.Record(ctx, e)
	}
}
