// Package registry implements a registry of images (OCI distribution 1.1) that stores its content
// in a folder.
//
// Guarantee: acknowledged content survives a crash, complete and with its digest. An upload that is
// interrupted, is too large or has another digest leaves nothing behind, and a manifest is only
// accepted if everything to which it refers exists. Apart from manifests, no body is held in
// memory. Several processes may serve the same folder concurrently: all state is in its files,
// which change atomically.
package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/hpcclab/oaas-go/auth"
)

// Limits and defaults.
const (
	DefaultMaxBlob = 4 << 30
	DefaultGrace   = 24 * time.Hour
	MaxManifest    = 4 << 20
	maxName        = 255
)

// Config configures a registry.
type Config struct {
	// Dir is the folder for blobs, manifests and uploads.
	Dir string
	// MaxBlob is the maximum size of a blob in bytes. The default is DefaultMaxBlob.
	MaxBlob int64
	// InUse, if set, returns the users of an image that is known by any of the references, which
	// are a digest or have the form /<repository>:<tag>. An image with users cannot be deleted.
	InUse func(ctx context.Context, references []string) (users []string, err error)
	// Grace is how long Collect keeps blobs to which no manifest refers, and then how long they can
	// still be restored. The default is DefaultGrace.
	Grace time.Duration
	// Retention is how long Collect keeps images that Images does not return. 0 keeps all images.
	Retention time.Duration
	// OwnOnly limits Retention to images that oaas has built. Those that others store here stay.
	OwnOnly bool
	// Reserve is the space in bytes that pushes leave free on the volume.
	Reserve int64
	// Images returns all images that may be needed again, with the references that packages use. It
	// is required for Retention.
	Images func(ctx context.Context) ([]string, error)
	// Token is required for writing. If it is empty, everyone may write. Everyone may read.
	Token string
	// Protected, if set, reports whether the platform is protected. Then Recognize decides who the
	// caller of a request is, and Token has no meaning here: writing needs the role developer for the
	// package with the name of the repository's first part, and lists need a viewer. Everyone may
	// pull, as nodes have no credential.
	Protected func() bool
	Recognize func(*http.Request) (*auth.Caller, error)
	// Audit, if set, is told who stores or deletes an image on a protected platform, and who is
	// refused.
	Audit func(context.Context, auth.Event)
	// Logger logs errors whose details are not sent to clients. By default, nothing is logged.
	Logger *slog.Logger
}

// Registry is an http.Handler for all paths below /v2/. Create one with Open.
type Registry struct {
	cfg Config
	log *slog.Logger
}

// Open creates the folders if necessary, deletes abandoned uploads, and returns the registry.
func Open(cfg Config) (*Registry, error) {
	if cfg.MaxBlob <= 0 {
		cfg.MaxBlob = DefaultMaxBlob
	}
	cfg.MaxBlob = min(cfg.MaxBlob, math.MaxInt64-1) // one more byte is read, to detect larger blobs
	if cfg.Grace <= 0 {
		cfg.Grace = DefaultGrace
	}
	if cfg.Retention > 0 && cfg.Images == nil {
		return nil, errors.New("open registry: a retention requires a function that reports which images are in use")
	}
	r := &Registry{cfg: cfg, log: cfg.Logger}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	for _, dir := range []string{blobDir, condemnedDir, uploadDir, repositoryDir} {
		if err := os.MkdirAll(filepath.Join(cfg.Dir, dir), 0o755); err != nil {
			return nil, fmt.Errorf("open registry: %w", err)
		}
	}
	return r, r.dropOldUploads()
}

// The syntax of names, according to the distribution specification.
var (
	nameRule      = regexp.MustCompile(`^[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*(?:/[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*)*$`)
	tagRule       = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9._-]{0,127}$`)
	uploadRule    = regexp.MustCompile(`^[a-z0-9]{26}$`)
	digestPattern = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)
)

// exchange is one request and its answer.
type exchange struct {
	*Registry
	w      http.ResponseWriter
	r      *http.Request
	name   string       // of the repository
	caller *auth.Caller // nil unless the platform is protected, and the request needs one
}

// ServeHTTP implements http.Handler.
func (r *Registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
	x := &exchange{Registry: r, w: w, r: req}
	err := x.serve()
	if x.record(err); err != nil {
		x.fail(err)
	}
}

// serve routes a request by its path. Names of repositories may contain slashes, so the name is
// everything before the last known word.
func (x *exchange) serve() error {
	path := strings.TrimPrefix(x.r.URL.Path, "/v2")
	if err := x.admit(path); err != nil {
		return err
	}
	switch path {
	case "", "/":
		return x.only(func() error { return x.send(http.StatusOK, struct{}{}) }, http.MethodGet, http.MethodHead)
	case tokenPath:
		return x.only(x.giveToken, http.MethodGet)
	case "/_catalog":
		return x.only(x.listRepositories, http.MethodGet, http.MethodHead)
	}
	path = strings.TrimPrefix(path, "/")
	for _, kind := range []struct {
		word  string
		last  bool // nothing may follow it
		serve func(rest string) error
	}{
		{"/blobs/uploads", true, x.upload}, {"/blobs/uploads/", false, x.upload}, {"/blobs/", false, x.blob}, {"/manifests/", false, x.manifest},
		{"/tags/list", true, x.tags}, {"/referrers/", false, x.referrers},
	} {
		at := strings.LastIndex(path, kind.word)
		if at < 0 || kind.last && at+len(kind.word) != len(path) {
			continue
		}
		name, rest := path[:at], path[at+len(kind.word):]
		if len(name) > maxName || !nameRule.MatchString(name) {
			return refuse(http.StatusBadRequest, "NAME_INVALID", "the repository %q: want lower case letters, digits, and . _ - between them, in parts with / between", name)
		}
		x.name = name
		return kind.serve(rest)
	}
	return refuse(http.StatusNotFound, "UNSUPPORTED", "there is nothing at %s", x.r.URL.Path)
}

// only calls serve if the request has one of the methods.
func (x *exchange) only(serve func() error, methods ...string) error {
	for _, m := range methods {
		if x.r.Method == m {
			return serve()
		}
	}
	x.w.Header().Set("Allow", strings.Join(methods, ", "))
	return refuse(http.StatusMethodNotAllowed, "UNSUPPORTED", "%s is not possible here", x.r.Method)
}

// refusal is an error in the format of the distribution specification.
type refusal struct {
	status        int
	code, message string
}

func (e *refusal) Error() string { return e.message }

func refuse(status int, code, format string, args ...any) error {
	return &refusal{status, code, fmt.Sprintf(format, args...)}
}

// fail answers a request with an error.
func (x *exchange) fail(err error) {
	e, ok := err.(*refusal) //nolint:errorlint // made by refuse alone
	if !ok {
		x.log.Error("registry", "method", x.r.Method, "path", x.r.URL.Path, "error", err)
		e = &refusal{http.StatusInternalServerError, "UNKNOWN", "the registry cannot process the request now"}
	}
	x.w.Header().Del("Content-Length")
	type failure struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	// only fails if the client has disconnected
	_ = x.send(e.status, map[string][]failure{"errors": {{e.code, e.message}}})
}

// send answers with a JSON document.
func (x *exchange) send(status int, document any) error {
	return x.sendAs(status, "application/json", document)
}

func (x *exchange) sendAs(status int, mediaType string, document any) error {
	text, err := json.Marshal(document)
	if err != nil {
		return err
	}
	x.w.Header().Set("Content-Type", mediaType)
	x.w.WriteHeader(status)
	_, _ = x.w.Write(text) // only fails if the client has disconnected
	return nil
}

// digest parses a digest. Only SHA-256 is supported.
func digest(text string) (v1.Hash, error) {
	if !digestPattern.MatchString(text) {
		return v1.Hash{}, refuse(http.StatusBadRequest, "DIGEST_INVALID", "the digest %q: want sha256: and 64 hexadecimal digits", text)
	}
	return v1.Hash{Algorithm: "sha256", Hex: text[len("sha256:"):]}, nil
}
