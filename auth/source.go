package auth

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/internal/settings"
)

// Source is where a process gets the document from that is not the Package Manager. At most one of
// URL and File is set; without both, the platform is open.
type Source struct {
	// URL is the address of the Package Manager, and Key the secret that it shares with the other
	// parts of the platform.
	URL string `json:"access_url,omitempty"`
	Key string `json:"-"`
	// TLSOnly forbids plain text between the parts of the platform; see [parts.New].
	TLSOnly bool `json:"tls_only,omitempty"`
	// File has the document as JSON.
	File string `json:"access_file,omitempty"`
}

const (
	documentPath = "/api/v1/access/document"
	// maxPoll is the maximum duration of a request for the next document. The Package Manager
	// answers earlier, also if there is none.
	maxPoll = 90 * time.Second
	// maxDocument is the maximum size of a document in bytes.
	maxDocument = 256 << 20
	// minRetry and maxRetry limit the pause after a failure. It doubles with each one.
	minRetry, maxRetry = 100 * time.Millisecond, 2 * time.Second
	// fileInterval is the time between two looks at a file.
	fileInterval = 500 * time.Millisecond
)

// Settings returns the variables that set the source.
func (s *Source) Settings() settings.List {
	return settings.List{
		settings.New(&s.URL, "OAAS_ACCESS_URL",
			"address of the Package Manager, such as `http://oaas-pm`, which tells who has access. Without it "+
				"and `OAAS_ACCESS_FILE`, nobody needs a credential"),
		KeySetting(&s.Key),
		parts.OnlySetting(&s.TLSOnly),
		settings.New(&s.File, "OAAS_ACCESS_FILE",
			"JSON file that says who has access, as the Package Manager tells it; a change takes effect within a second"),
	}
}

// Open reports whether there is no source, so that the process asks nobody for a credential.
func (s *Source) Open() bool { return s.URL == "" && s.File == "" }

// Links returns what encrypts connections to other parts of the platform; nil without their key.
func (s *Source) Links() *parts.Links { return parts.New(s.Key, s.TLSOnly) }

// KeySetting returns the variable with the secret by which the parts of the platform know each other.
func KeySetting(key *string) *settings.Field {
	return settings.New(settings.Func(func(text string) error {
		*key = strings.TrimSpace(text)
		return nil
	}), "OAAS_ACCESS_KEY", "secret that the parts of a protected platform share, by which they know each other")
}

// Validate returns an error if the settings contradict each other.
func (s *Source) Validate() error {
	switch {
	case s.URL != "" && s.File != "":
		return errors.New("OAAS_ACCESS_URL and OAAS_ACCESS_FILE are both set: want one of them")
	case s.URL != "" && !isAddress(s.URL):
		return fmt.Errorf("OAAS_ACCESS_URL=%q: want an address such as http://oaas-pm", s.URL)
	case s.URL != "" && s.Key == "":
		return errors.New("OAAS_ACCESS_KEY is missing: want the key that the Package Manager at OAAS_ACCESS_URL has")
	}
	return nil
}

// Authority returns an authority that follows the source until ctx is done; nil if the platform is
// open. It refuses everybody until it has a document. While the Package Manager is away, the last one
// holds. A file has to be there from the beginning.
func (s *Source) Authority(ctx context.Context, logger *slog.Logger) (*Authority, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	if s.Open() {
		if s.Key != "" { // the key alone encrypts, and is easily taken for protection
			logger.Warn("this process serves everybody without a credential, also on a protected platform: " +
				"OAAS_ACCESS_KEY only encrypts; to protect it, set OAAS_ACCESS_URL or OAAS_ACCESS_FILE")
		}
		return nil, nil
	}
	f := &documents{Source: *s, authority: NewAuthority(Config{Logger: logger}), logger: logger}
	if s.URL != "" {
		go f.poll(ctx)
		return f.authority, nil
	}
	if err := f.look(); err != nil {
		return nil, err
	}
	go f.watch(ctx)
	return f.authority, nil
}

// documents has an authority judge by the documents of a source.
type documents struct {
	Source
	authority *Authority
	logger    *slog.Logger
	last      []byte // the content of the file
	trouble   string // the error that was reported last
}

// poll asks the Package Manager for each next document.
func (f *documents) poll(ctx context.Context) {
	client := &http.Client{Transport: f.Links().Transport(f.URL)}
	defer client.CloseIdleConnections()
	after, retry := "", minRetry
	var unusable error // of the newest document
	for {
		began := time.Now()
		d, err := f.next(ctx, client, after)
		if err == nil && d != nil {
			after = strconv.FormatUint(d.Revision, 10) // also if it cannot be used: the next one may be better
			unusable = f.authority.Set(d)
		}
		if err == nil {
			err = unusable
		}
		if ctx.Err() != nil {
			return
		}
		f.report(err)
		if err == nil {
			retry = minRetry
			if d != nil || time.Since(began) > time.Second {
				continue
			}
		}
		select {
		case <-time.After(retry):
		case <-ctx.Done():
			return
		}
		retry = min(2*retry, maxRetry)
	}
}

// next returns the document that follows a revision, or nil if there is none yet.
func (f *documents) next(ctx context.Context, client *http.Client, after string) (*Document, error) {
	ctx, cancel := context.WithTimeout(ctx, maxPoll)
	defer cancel()
	at := strings.TrimRight(f.URL, "/") + documentPath
	if after != "" {
		at += "?after=" + after
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+f.Key)
	answer, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxDocument))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", at, err)
	case answer.StatusCode == http.StatusNoContent || answer.StatusCode == http.StatusNotModified:
		return nil, nil
	case answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden:
		return nil, fmt.Errorf("%s refuses OAAS_ACCESS_KEY: want the key that the Package Manager has", at)
	case answer.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s answers %s: want the address of a Package Manager", at, answer.Status)
	}
	d, err := ParseDocument(text)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", at, err)
	}
	if after == strconv.FormatUint(d.Revision, 10) {
		return nil, nil
	}
	return d, nil
}

// watch looks at the file again and again: that notices every way to replace it, also that of a
// volume of Kubernetes.
func (f *documents) watch(ctx context.Context) {
	ticker := time.NewTicker(fileInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			f.report(f.look())
		case <-ctx.Done():
			return
		}
	}
}

// look reads the file if it has changed.
func (f *documents) look() error {
	text, err := os.ReadFile(f.File)
	if err != nil {
		return fmt.Errorf("OAAS_ACCESS_FILE: %w", err)
	}
	if f.last != nil && bytes.Equal(text, f.last) {
		return nil
	}
	d, err := ParseDocument(text)
	if err == nil {
		err = f.authority.Set(d)
	}
	if err != nil {
		return fmt.Errorf("OAAS_ACCESS_FILE %s: %w", f.File, err)
	}
	f.last = text
	return nil
}

// report logs an error when it begins, and its end.
func (f *documents) report(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	switch {
	case text == f.trouble:
		return
	case err == nil:
		f.logger.Info("the document about access is there again")
	case f.authority.Document() == nil:
		f.logger.Error("everybody is refused until there is a document about access", "error", err)
	default:
		f.logger.Error("the document about access cannot be renewed; the last one holds", "error", err)
	}
	f.trouble = text
}

// ParseDocument reads a document. One that does not say whether it protects the platform is none: an
// empty answer must not open it.
func ParseDocument(text []byte) (*Document, error) {
	text, err := plain.Decode(text)
	if err != nil {
		return nil, err
	}
	var d struct {
		Document
		Protected *bool `json:"protected"`
	}
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, fault.Wrap(fault.DecodeError, err, "it is no document about access")
	}
	if d.Protected == nil {
		return nil, fault.New(fault.DecodeError, `it is no document about access: want "protected": true or false`)
	}
	d.Document.Protected = *d.Protected
	return &d.Document, nil
}
