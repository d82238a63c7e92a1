package doctor

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// local reports whether the configured Package Manager is oaas dev.
func (d *Doctor) local(ctx context.Context) bool {
	if d.PM == "" {
		return false
	}
	_, err := d.fetch(ctx, http.MethodGet, d.PM+"/api/v1/local/functions", nil, d.credential())
	return err == nil
}

// platform checks the addresses of the platform.
func (d *Doctor) platform(ctx context.Context, local bool) {
	d.addresses(ctx)
	if d.PM == "" {
		d.say("package manager", Skipped, "it cannot be reached from here", "set its address with: oaas context set NAME --pm URL --gateway URL, or see oaas install --help")
	} else if d.answers(ctx, "package manager", d.PM, local) {
		d.credentials(ctx, local)
		d.environments(ctx)
		d.registry(ctx)
	}
	if d.Gateway == "" {
		d.say("gateway", Skipped, "it cannot be reached from here", "set its address with: oaas context set NAME --pm URL --gateway URL, or see oaas install --help")
		return
	}
	d.answers(ctx, "gateway", d.Gateway, local)
}

// addresses sets the missing addresses to those of the cluster.
func (d *Doctor) addresses(ctx context.Context) {
	if d.Kube == nil || d.PM != "" && d.Gateway != "" {
		return
	}
	inventory, err := d.installer().Load(ctx, d.Namespace)
	if err != nil || inventory == nil {
		return // already reported
	}
	access, err := d.installer().Access(ctx, inventory.Options)
	if err != nil {
		d.failed("addresses", err, "")
		return
	}
	if d.PM == "" {
		d.PM = access.PM
		if d.Token == "" {
			// if this account may not read the token, the check of the registry reports it
			d.Token, _ = d.installer().Token(ctx, inventory.Options)
		}
	}
	if d.Gateway == "" {
		d.Gateway = access.Gateway
	}
}

// answers checks whether a part of the platform is ready.
func (d *Doctor) answers(ctx context.Context, name, at string, local bool) bool {
	answer, err := d.fetch(ctx, http.MethodGet, at+"/readyz", nil, nil)
	if err != nil {
		todo := "is the address right (oaas context), and does it run?"
		if d.Kube == nil && !local {
			todo = "start the platform with: oaas dev    or use another address with --url"
		}
		d.failed(name, err, todo)
		return false
	}
	if _, damage, found := strings.Cut(string(answer.body), "ready, but "); found {
		d.say(name, Warning, "ready at "+at+", but "+damage, "")
	} else {
		d.say(name, OK, "ready at "+at, "")
	}
	if name == "package manager" && !local {
		date, _ := http.ParseTime(answer.header.Get("Date"))
		d.clock(name+" clock", date)
	}
	return true
}

// credentials says what needs no credential at the moment, which only operators can read. The
// options of an installation do not tell: operators change it later.
func (d *Doctor) credentials(ctx context.Context, local bool) {
	var access struct {
		Protected  bool `json:"protected"`
		OpenEvents bool `json:"open_events"`
	}
	answer, err := d.fetch(ctx, http.MethodGet, d.PM+"/api/v1/access", nil, d.credential())
	warned := slices.ContainsFunc(d.checks, func(c Check) bool { return c.Name == "access" && c.State == Warning })
	switch {
	case err != nil || json.Unmarshal(answer.body, &access) != nil: // no operator, or an earlier release
	case access.Protected && access.OpenEvents:
		d.say("credentials", Warning, "events need none: everybody who reaches the gateway can have the subscriptions of classes called",
			"if classes get no events from Knative's Brokers, which send no credential, ask for one with: oaas auth protect --open-events=false")
	case access.Protected:
		d.say("credentials", OK, "every request needs one", "")
	case !local && !warned:
		d.say("credentials", Warning, "the platform is open: everybody who reaches it can read and change all objects", "ask for them, with: oaas auth protect")
	}
}

// environments checks where classes can run, and the versions there.
func (d *Doctor) environments(ctx context.Context) {
	answer, err := d.fetch(ctx, http.MethodGet, d.PM+"/api/v1/envs", nil, d.credential())
	if err != nil {
		d.failed("environments", err, "")
		return
	}
	var all []struct {
		Name   string `json:"name"`
		Health struct {
			Status  string `json:"status"`
			Version string `json:"crm_version"`
		} `json:"health"`
	}
	if err := json.Unmarshal(answer.body, &all); err != nil {
		d.failed("environments", fmt.Errorf("read the environments: %w", err), "is "+d.PM+" a Package Manager?")
		return
	}
	if len(all) == 0 {
		d.say("environments", Failed, "the Package Manager has no environment", "add one with --environment NAME=URL when you install")
		return
	}
	for _, env := range all {
		name := "environment " + env.Name
		found := strings.TrimSuffix(strings.ToLower(env.Health.Status)+", "+env.Health.Version, ", ")
		if strings.EqualFold(env.Health.Status, "Healthy") {
			d.say(name, OK, found, "")
		} else {
			d.say(name, Failed, found, "does its Class Runtime Manager run, and can the Package Manager connect to it? oaas environments list")
		}
	}
}

// registry checks the way of images: the push from this machine, and the pull by nodes.
func (d *Doctor) registry(ctx context.Context) {
	answer, err := d.fetch(ctx, http.MethodGet, d.PM+"/api/v1/registry", nil, d.credential())
	if answer != nil && (answer.status == http.StatusServiceUnavailable || answer.status == http.StatusNotFound) {
		d.say("registry", Skipped, "this platform has no registry", "")
		return
	}
	var at struct{ Push, Pull string }
	if err == nil {
		err = json.Unmarshal(answer.body, &at)
	}
	if err != nil {
		d.failed("registry", fmt.Errorf("read the registry's address: %w", err), "")
		return
	}
	scheme, _, _ := strings.Cut(d.PM, "://")
	if err := d.push(ctx, scheme+"://"+at.Push); err != nil {
		todo := "is its volume full, and does every proxy in between allow PUT and large bodies?"
		if isUnknown(err) {
			todo = "this Package Manager requires its token: oaas context set NAME --token TOKEN, or OAAS_TOKEN"
		}
		d.failed("registry", fmt.Errorf("push to %s: %w", at.Push, err), todo)
		return
	}
	d.say("registry", OK, "accepts images at "+at.Push, "")
	d.pull(ctx, at.Pull)
}

// credential returns the headers by which the Package Manager knows the user.
func (d *Doctor) credential() http.Header {
	if d.Token == "" {
		return nil
	}
	return http.Header{"Authorization": {"Bearer " + d.Token}}
}

// push uploads a few bytes like a layer of an image, reads them, and deletes them.
func (d *Doctor) push(ctx context.Context, at string) error {
	data := make([]byte, 32)
	if _, err := rand.Read(data); err != nil {
		return err
	}
	repository, digest := at+"/v2/oaas/doctor", fmt.Sprintf("sha256:%x", sha256.Sum256(data))
	header := d.credential()
	begun, err := d.fetch(ctx, http.MethodPost, repository+"/blobs/uploads/", nil, header)
	if err != nil {
		return err
	}
	to, err := url.Parse(begun.header.Get("Location"))
	if err != nil {
		return fmt.Errorf("the location of the upload: %w", err)
	}
	base, err := url.Parse(repository)
	if err != nil {
		return err
	}
	to = base.ResolveReference(to)
	query := to.Query()
	query.Set("digest", digest)
	to.RawQuery = query.Encode()
	put := http.Header{"Content-Type": {"application/octet-stream"}}
	if to.Host == base.Host { // the token is only for this host
		maps.Copy(put, header)
	}
	if _, err := d.fetch(ctx, http.MethodPut, to.String(), data, put); err != nil {
		return err
	}
	read, err := d.fetch(ctx, http.MethodGet, repository+"/blobs/"+digest, nil, header)
	if err != nil {
		return err
	}
	if !bytes.Equal(read.body, data) {
		return fmt.Errorf("the registry returned %d other bytes than were pushed", len(read.body))
	}
	// not every registry supports deletions
	_, _ = d.fetch(ctx, http.MethodDelete, repository+"/blobs/"+digest, nil, header)
	return nil
}

// pull checks the registry's name for nodes, as far as that is possible from this machine.
func (d *Doctor) pull(ctx context.Context, host string) {
	if with, all := d.havePulled(ctx, host); len(with) > 0 {
		d.say("registry for nodes", OK, fmt.Sprintf("%d of %d nodes have images of functions from %s", len(with), all, host), "")
		return
	}
	bare, _, _ := strings.Cut(host, "/")
	if name, _, err := net.SplitHostPort(bare); err == nil {
		bare = name
	}
	todo := "select a host that nodes can resolve with --registry-host (docs/install.md, Images)"
	if net.ParseIP(bare) != nil {
		d.say("registry for nodes", OK, "nodes pull from "+host, "")
		return
	}
	if labels := strings.Split(bare, "."); d.Kube != nil && (len(labels) <= 2 && labels[len(labels)-1] == d.Namespace || strings.Contains(bare, ".svc")) {
		d.say("registry for nodes", Warning, host+" is a DNS name of the cluster, which nodes usually cannot resolve", todo)
		return
	}
	if _, err := net.DefaultResolver.LookupHost(ctx, bare); err != nil {
		d.say("registry for nodes", Warning, host+" cannot be resolved here; nodes may be able to (containerd's certs.d, /etc/hosts)", "if pods wait for their images, "+todo)
		return
	}
	d.say("registry for nodes", OK, "nodes pull from "+host, "")
}

// answer is the response of a server.
type answer struct {
	status int
	header http.Header
	body   []byte
}

// fetchTime is the timeout of one request.
const fetchTime = 10 * time.Second

// fetch sends a request. For statuses of 400 and above, it returns an error in addition to the
// answer.
func (d *Doctor) fetch(ctx context.Context, method, at string, body []byte, header http.Header) (*answer, error) {
	ctx, stop := context.WithTimeout(ctx, fetchTime)
	defer stop()
	req, err := http.NewRequestWithContext(ctx, method, at, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, header)
	resp, err := d.HTTP.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // it is only read
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, at, err)
	}
	a := &answer{resp.StatusCode, resp.Header, text}
	if resp.StatusCode >= http.StatusBadRequest {
		return a, &refusal{resp.StatusCode, fmt.Sprintf("%s %s: %s%s", method, at, resp.Status, failureMessage(text))}
	}
	return a, nil
}

// refusal is the error for an answer with an error status.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

// failureMessage returns the reason in an error answer, or "" if the text is too long to be one.
func failureMessage(text []byte) string {
	const longest = 300
	if words := strings.Join(strings.Fields(string(text)), " "); words != "" && len(words) <= longest {
		return ": " + words
	}
	return ""
}
