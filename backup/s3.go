package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"html"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// bucket is a store in a bucket of S3 or of a server that is compatible with it.
type bucket struct {
	endpoint             *url.URL
	region               string
	key, secret, session string
	name, prefix         string // prefix is empty or ends with a slash
	client               *http.Client
	attempts             int
	pause                time.Duration // before the second attempt; it doubles
	now                  func() time.Time
}

// openS3 opens BUCKET/PREFIX with the variables that other programs for S3 use too.
func openS3(place string, env func(string) (string, bool)) (*bucket, error) {
	get := func(names ...string) string {
		for _, name := range names {
			if value, _ := env(name); value != "" {
				return value
			}
		}
		return ""
	}
	b := &bucket{
		region: cmp.Or(get("AWS_REGION", "AWS_DEFAULT_REGION"), "us-east-1"),
		key:    get("AWS_ACCESS_KEY_ID"), secret: get("AWS_SECRET_ACCESS_KEY"), session: get("AWS_SESSION_TOKEN"),
		attempts: 5, pause: 200 * time.Millisecond, now: time.Now,
	}
	b.name, b.prefix, _ = strings.Cut(place, "/")
	if b.prefix = strings.Trim(b.prefix, "/"); b.prefix != "" {
		b.prefix += "/"
	}
	if b.name == "" {
		return nil, errors.New("s3:// has no bucket: want s3://BUCKET/PREFIX")
	}
	if b.key == "" || b.secret == "" {
		return nil, errors.New("S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	endpoint := cmp.Or(get("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"), "https://s3."+b.region+".amazonaws.com")
	var err error
	if b.endpoint, err = url.Parse(endpoint); err != nil || b.endpoint.Host == "" {
		return nil, fmt.Errorf("AWS_ENDPOINT_URL is %q: want a URL such as https://s3.example.org", endpoint)
	}
	b.client = &http.Client{
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: writers, IdleConnTimeout: time.Minute},
		// a signature is valid for one host
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return b, nil
}

// Parts of answers, which are too simple to need an XML parser.
var (
	listedKey = regexp.MustCompile(`<Key>([^<]*)</Key>`)
	truncated = regexp.MustCompile(`<IsTruncated>\s*true\s*</IsTruncated>`)
	nextPage  = regexp.MustCompile(`<NextContinuationToken>([^<]+)</NextContinuationToken>`)
	reason    = regexp.MustCompile(`<Message>([^<]*)</Message>`)
	// ownName matches the names of a store. Others below its prefix can belong to another store.
	ownName = regexp.MustCompile(`^(chunks/[0-9a-f]{2}/[0-9a-f]{64}|backups/[0-9A-Za-z.-]+)$`)
)

// List implements Store.
func (b *bucket) List(ctx context.Context, prefix string) (names []string, err error) {
	query := url.Values{"list-type": {"2"}, "prefix": {b.prefix + prefix}}
	for {
		text, err := b.do(ctx, http.MethodGet, "", query, nil)
		if err != nil {
			return nil, err
		}
		for _, match := range listedKey.FindAllSubmatch(text, -1) {
			if name, found := strings.CutPrefix(html.UnescapeString(string(match[1])), b.prefix); found && ownName.MatchString(name) {
				names = append(names, name)
			}
		}
		if !truncated.Match(text) { // also a page before the last one can be empty
			return names, nil
		}
		token := nextPage.FindSubmatch(text)
		if token == nil {
			return nil, fmt.Errorf("list s3://%s/%s%s: the server has sent a part without NextContinuationToken; want one with ListObjectsV2", b.name, b.prefix, prefix)
		}
		query.Set("continuation-token", html.UnescapeString(string(token[1])))
	}
}

// Read implements Store.
func (b *bucket) Read(ctx context.Context, name string) ([]byte, error) {
	return b.do(ctx, http.MethodGet, name, nil, nil)
}

// Write implements Store.
func (b *bucket) Write(ctx context.Context, name string, data []byte) error {
	_, err := b.do(ctx, http.MethodPut, name, nil, data)
	return err
}

// Remove implements Store.
func (b *bucket) Remove(ctx context.Context, name string) error {
	_, err := b.do(ctx, http.MethodDelete, name, nil, nil)
	return err
}

// Close implements Store.
func (b *bucket) Close() error {
	b.client.CloseIdleConnections()
	return nil
}

// do sends a request, and repeats it if the server is unreachable or overloaded. All requests can
// be repeated.
func (b *bucket) do(ctx context.Context, method, name string, query url.Values, body []byte) (answer []byte, err error) {
	pause := b.pause
	for attempt := 1; ; attempt++ {
		var again bool
		answer, again, err = b.once(ctx, method, name, query, body)
		if err == nil || !again || attempt == b.attempts || ctx.Err() != nil {
			break
		}
		select {
		case <-time.After(pause):
			pause *= 2
		case <-ctx.Done():
		}
	}
	if err != nil {
		err = fmt.Errorf("%s s3://%s/%s%s: %w", strings.ToLower(method), b.name, b.prefix, name, err)
	}
	return answer, err
}

func (b *bucket) once(ctx context.Context, method, name string, query url.Values, body []byte) (answer []byte, again bool, err error) {
	at := *b.endpoint
	path := strings.TrimRight(at.Path, "/") + "/" + b.name
	if name != "" {
		path += "/" + b.prefix + name
	}
	at.Path, at.RawPath, at.RawQuery = path, escape(path), canonicalQuery(query)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(silence, func() { cancel(fmt.Errorf("the server has been silent for %s", silence)) })
	defer stalled.Stop()
	req, err := http.NewRequestWithContext(ctx, method, at.String(), bytes.NewReader(body))
	if err != nil {
		return nil, false, err
	}
	if len(body) > 0 {
		req.Body = io.NopCloser(progress{req.Body, stalled})
	}
	b.sign(req, body)
	resp, err := b.client.Do(req)
	if err != nil {
		return nil, true, err
	}
	defer resp.Body.Close()
	answer, err = io.ReadAll(progress{resp.Body, stalled})
	switch {
	case err != nil:
		return nil, true, err
	case resp.StatusCode == http.StatusNotFound && method == http.MethodGet && name != "":
		return nil, false, fs.ErrNotExist
	case resp.StatusCode >= 300:
		message := http.StatusText(resp.StatusCode)
		if match := reason.FindSubmatch(answer); match != nil {
			message = string(match[1])
		}
		overloaded := resp.StatusCode >= 500 || resp.StatusCode == http.StatusTooManyRequests
		return nil, overloaded, fmt.Errorf("the server answered %d: %s", resp.StatusCode, message)
	}
	return answer, false, nil
}

// silence is how long a server may neither take nor send anything before a request is repeated.
const silence = time.Minute

// progress is a reader that postpones a timer as long as it is read.
type progress struct {
	from    io.Reader
	stalled *time.Timer
}

// Read implements io.Reader.
func (p progress) Read(data []byte) (int, error) {
	p.stalled.Reset(silence)
	return p.from.Read(data)
}

// sign adds a signature of version 4.
func (b *bucket) sign(req *http.Request, body []byte) {
	const algorithm = "AWS4-HMAC-SHA256"
	sum := sha256.Sum256(body)
	hash, now := hex.EncodeToString(sum[:]), b.now().UTC()
	stamp, day := now.Format("20060102T150405Z"), now.Format("20060102")
	header := map[string]string{"host": req.URL.Host, "x-amz-content-sha256": hash, "x-amz-date": stamp}
	if b.session != "" {
		header["x-amz-security-token"] = b.session
	}
	var names []string
	for name, value := range header {
		names = append(names, name)
		if name != "host" {
			req.Header.Set(name, value)
		}
	}
	slices.Sort(names)
	signed := strings.Join(names, ";")
	lines := []string{req.Method, req.URL.EscapedPath(), req.URL.RawQuery}
	for _, name := range names {
		lines = append(lines, name+":"+header[name])
	}
	lines = append(lines, "", signed, hash)
	request := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	scope := day + "/" + b.region + "/s3/aws4_request"
	text := strings.Join([]string{algorithm, stamp, scope, hex.EncodeToString(request[:])}, "\n")
	key := []byte("AWS4" + b.secret)
	for _, part := range []string{day, b.region, "s3", "aws4_request", text} {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	req.Header.Set("Authorization", algorithm+" Credential="+b.key+"/"+scope+", SignedHeaders="+signed+", Signature="+hex.EncodeToString(key))
}

// canonicalQuery encodes a query as signatures require it: sorted, and without "+" for spaces.
func canonicalQuery(query url.Values) string {
	return strings.ReplaceAll(query.Encode(), "+", "%20")
}

// escape escapes all bytes of a path except those that signatures leave as they are.
func escape(path string) string {
	var to strings.Builder
	for _, c := range []byte(path) {
		plain := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-._~/", c) >= 0
		if plain {
			to.WriteByte(c)
			continue
		}
		fmt.Fprintf(&to, "%%%02X", c)
	}
	return to.String()
}
