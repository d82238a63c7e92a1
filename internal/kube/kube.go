// Package kube is a small client of the Kubernetes API for objects of any kind. It requests the
// list of kinds from the API server and has no Go types for them, which keeps the command line
// small.
//
// Clusters and credentials are selected by the rules of kubectl. Errors name the object. The error
// for a kind that the server does not support is [NoKind].
package kube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
)

// NoKind is the error for a kind that the API server does not support.
type NoKind struct{ GroupVersionKind }

func (n *NoKind) Error() string {
	return fmt.Sprintf("the cluster has no kind %s of %s", n.Kind, n.APIVersion())
}

// Client is a client for one API server. It is safe for concurrent use.
type Client struct {
	host string
	http *http.Client

	mu    sync.Mutex
	kinds map[GroupVersionKind]resource
}

// resource describes a kind as the API server does.
type resource struct {
	Name, Kind string
	Namespaced bool
}

// New returns the client of the API server at a URL. http adds the credentials.
func New(host string, http *http.Client) *Client {
	return &Client{host: strings.TrimSuffix(host, "/"), http: http, kinds: map[GroupVersionKind]resource{}}
}

// Close closes the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Host returns the address of the API server.
func (c *Client) Host() string { return c.host }

// Version is the version of an API server.
type Version struct{ Major, Minor, GitVersion string }

// Version returns the version of the API server, and its clock, in whole seconds.
func (c *Client) Version(ctx context.Context) (Version, time.Time, error) {
	var v Version
	header, err := c.call(ctx, request{path: "/version"}, &v)
	now, _ := http.ParseTime(header.Get("Date")) // zero if there is no deadline
	return v, now, err
}

// resource returns the description of a kind. Unknown kinds are requested again each time.
func (c *Client) resource(ctx context.Context, k GroupVersionKind) (resource, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r, known := c.kinds[k]; known {
		return r, nil
	}
	var list struct{ Resources []resource }
	if _, err := c.call(ctx, request{path: k.path()}, &list); err != nil && !Missing(err) {
		return resource{}, err
	}
	for _, r := range list.Resources {
		if !strings.Contains(r.Name, "/") { // not a subresource
			c.kinds[GroupVersionKind{k.Group, k.Version, r.Kind}] = r
		}
	}
	if r, known := c.kinds[k]; known {
		return r, nil
	}
	return resource{}, &NoKind{k}
}

// path returns the path of the kinds with the same group and version.
func (k GroupVersionKind) path() string {
	if k.Group == "" {
		return "/api/" + k.Version
	}
	return "/apis/" + k.APIVersion()
}

// Has reports whether the API server has a kind.
func (c *Client) Has(ctx context.Context, k GroupVersionKind) (bool, error) {
	_, err := c.resource(ctx, k)
	if _, no := errors.AsType[*NoKind](err); no {
		return false, nil
	}
	return err == nil, err
}

// object sends a request for one object, or for all objects of a kind if r has no name, and decodes
// the response. The namespace is ignored for kinds that have none.
func (c *Client) object(ctx context.Context, r Ref, req request) (Object, error) {
	of, err := c.resource(ctx, r.GroupVersionKind)
	if err != nil {
		return nil, err
	}
	req.path = r.path()
	if of.Namespaced && r.Namespace != "" {
		req.path += "/namespaces/" + url.PathEscape(r.Namespace)
	}
	req.path += "/" + of.Name
	if r.Name != "" {
		req.path += "/" + url.PathEscape(r.Name)
	}
	var o Object
	_, err = c.call(ctx, req, &o)
	return o, err
}

// Get reads an object. [Missing] recognizes the error for an object that does not exist.
func (c *Client) Get(ctx context.Context, r Ref) (Object, error) {
	o, err := c.object(ctx, r, request{})
	return o, r.named("read", err)
}

// Find reads an object. It returns nil if the object or its kind does not exist.
func (c *Client) Find(ctx context.Context, r Ref) (Object, error) {
	o, err := c.Get(ctx, r)
	if Missing(err) {
		return nil, nil
	}
	return o, err
}

// List returns the objects of a kind in a namespace ("" for all) with these labels ("" for any).
func (c *Client) List(ctx context.Context, k GroupVersionKind, namespace, labels string) ([]Object, error) {
	list, err := c.object(ctx, Ref{GroupVersionKind: k, Namespace: namespace}, request{query: url.Values{"labelSelector": {labels}}})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", k.Kind, err)
	}
	all := List(list, "items")
	for _, o := range all { // a list has them only once, for all items
		o["apiVersion"], o["kind"] = k.APIVersion(), k.Kind
	}
	return all, nil
}

// Create creates an object.
func (c *Client) Create(ctx context.Context, o Object, manager string) (Object, error) {
	r := RefOf(o)
	all := r
	all.Name = ""
	made, err := c.object(ctx, all, request{method: http.MethodPost, query: url.Values{"fieldManager": {manager}}, form: "application/json", body: o})
	return made, r.named("create", err)
}

// Apply performs a server-side apply: it sets the fields in o and makes manager their owner. Other
// fields do not change. With check, it is a dry run.
func (c *Client) Apply(ctx context.Context, o Object, manager string, check bool) (Object, error) {
	query := url.Values{"fieldManager": {manager}, "force": {"true"}}
	if check {
		query.Set("dryRun", "All")
	}
	applied, err := c.object(ctx, RefOf(o), request{method: http.MethodPatch, query: query, form: "application/apply-patch+yaml", body: o})
	return applied, RefOf(o).named("apply", err)
}

// Delete deletes an object; its dependents are deleted afterwards. It succeeds if the object does
// not exist.
func (c *Client) Delete(ctx context.Context, r Ref) error { return c.delete(ctx, r, "Background") }

// DeleteForeground deletes the dependents of an object, and then the object itself, which exists
// until all of them are deleted. It succeeds if the object does not exist.
func (c *Client) DeleteForeground(ctx context.Context, r Ref) error {
	return c.delete(ctx, r, "Foreground")
}

func (c *Client) delete(ctx context.Context, r Ref, policy string) error {
	_, err := c.object(ctx, r, request{method: http.MethodDelete, query: url.Values{"propagationPolicy": {policy}}})
	if Missing(err) {
		return nil
	}
	return r.named("delete", err)
}

// LogOptions selects the lines of a container's log.
type LogOptions struct {
	Container string
	// Previous selects the previous container instead of the current one.
	Previous, Follow bool
	// Tail is the maximum number of lines from the end of the log; a negative value means all
	// lines. Since is their maximum age, in whole seconds; 0 means any age.
	Tail  int
	Since time.Duration
	// After, if it is not zero, selects lines from the second of this time on. Since then has no
	// effect.
	After time.Time
}

// Logs returns the log of a container. Each line begins with its time (RFC 3339) and a space.
func (c *Client) Logs(ctx context.Context, namespace, pod string, o LogOptions) (io.ReadCloser, error) {
	q := url.Values{"container": {o.Container}, "timestamps": {"true"}}
	for name, on := range map[string]bool{"previous": o.Previous, "follow": o.Follow} {
		if on {
			q.Set(name, "true")
		}
	}
	if o.Tail >= 0 {
		q.Set("tailLines", strconv.Itoa(o.Tail))
	}
	if !o.After.IsZero() {
		q.Set("sinceTime", o.After.UTC().Format(time.RFC3339))
	} else if o.Since > 0 {
		q.Set("sinceSeconds", strconv.FormatInt(int64(max(1, (o.Since+time.Second-1)/time.Second)), 10))
	}
	path := "/api/v1/namespaces/" + url.PathEscape(namespace) + "/pods/" + url.PathEscape(pod) + "/log"
	resp, err := c.open(ctx, request{path: path, query: q})
	if err != nil {
		return nil, fmt.Errorf("read the log of pod/%s: %w", pod, err)
	}
	return resp.Body, nil
}

// Pod returns the URL of a pod's port, and an HTTP client for it: the API server forwards the
// requests, which requires an account that can use pods/proxy.
func (c *Client) Pod(namespace, name string, port int) (string, *http.Client) {
	return fmt.Sprintf("%s/api/v1/namespaces/%s/pods/%s:%d/proxy", c.host, url.PathEscape(namespace), url.PathEscape(name), port), c.http
}
