package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rclone/gofakes3"
	"github.com/rclone/gofakes3/s3mem"

	"github.com/hpcclab/oaas-go/odgm"
)

// s3 is a server that checks signatures. Every failing-th request fails.
func s3(t *testing.T, failing int64) func(string) (string, bool) {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket(context.Background(), "backups"); err != nil {
		t.Fatal(err)
	}
	faker := gofakes3.New(backend, gofakes3.WithV4Auth(map[string]string{"key": "secret"}))
	handler := faker.Server()
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if failing > 0 && requests.Add(1)%failing == 0 {
			http.Error(w, "<Message>slow down</Message>", http.StatusServiceUnavailable)
			return
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	env := map[string]string{"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": server.URL}
	return func(name string) (string, bool) { value, set := env[name]; return value, set }
}

func openBucket(t *testing.T, place string, env func(string) (string, bool)) Store {
	t.Helper()
	store, err := Open(place, true, env)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return store
}

func TestS3(t *testing.T) {
	testIncremental(t, openBucket(t, "s3://backups/a b/shop+1", s3(t, 10)))
}

// TestS3Names lists more names than one answer has.
func TestS3Names(t *testing.T) {
	env := s3(t, 0)
	store := openBucket(t, "s3://backups", env)
	const many = 1100
	for i := range many {
		if err := store.Write(t.Context(), (&Chunk{Hash: hashOf([]byte{byte(i), byte(i >> 8)})}).name(), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	if names, err := store.List(t.Context(), chunkPrefix); err != nil || len(names) != many {
		t.Errorf("%d names, %v; want %d", len(names), err, many)
	}
	if names, err := store.List(t.Context(), listPrefix); err != nil || len(names) != 0 {
		t.Errorf("lists: %v, %v", names, err)
	}
}

func TestS3Refuses(t *testing.T) {
	env := s3(t, 0)
	with := func(name, value string) func(string) (string, bool) {
		return func(asked string) (string, bool) {
			if asked == name {
				return value, true
			}
			return env(asked)
		}
	}
	for _, tc := range []struct {
		place, want string
		env         func(string) (string, bool)
	}{
		{"s3://", "no bucket", env},
		{"s3://backups", "AWS_ACCESS_KEY_ID", with("AWS_SECRET_ACCESS_KEY", "")},
		{"s3://backups", "want a URL", with("AWS_ENDPOINT_URL", "example.org")},
		{"gs://backups", "want a folder", env},
		{"s3://missing", "the server answered 404", env},
		{"s3://backups", "the server answered 403", with("AWS_SECRET_ACCESS_KEY", "wrong")},
	} {
		store, err := Open(tc.place, false, tc.env)
		if err == nil {
			_, err = Names(t.Context(), store)
			_ = store.Close()
		}
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.place, err, tc.want)
		}
	}
	r := open(t, odgm.Config{}, classes...)
	if err := r.restore(openBucket(t, "s3://backups", env), Selection{}); err == nil || !strings.Contains(err.Error(), "no complete backup") {
		t.Errorf("restore from an empty bucket: %v", err)
	}
}

// TestS3PlaceInAnother has the place of one grid below a folder of another place.
func TestS3PlaceInAnother(t *testing.T) {
	env := s3(t, 0)
	outer, inner := openBucket(t, "s3://backups/R&D", env), openBucket(t, "s3://backups/R&D/backups/shop", env)
	r := filled(t)
	own := r.save(outer).Name
	r.save(inner)
	if names, err := Names(t.Context(), outer); err != nil || !slices.Equal(names, []string{own}) {
		t.Errorf("backups %q, %v; want %s", names, err, own)
	}
}

// simulatedBucket returns a bucket whose server has a handler, and a function that stops both.
func simulatedBucket(t *testing.T, handler http.HandlerFunc) (*bucket, func()) {
	env := map[string]string{"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": "http://bucket"}
	b, err := openS3("backups", func(name string) (string, bool) { return env[name], true })
	if err != nil {
		t.Fatal(err)
	}
	transport, stop := serve(handler)
	b.client.Transport.(*http.Transport).DialContext = transport.DialContext
	return b, func() {
		_ = b.Close()
		stop()
	}
}

// TestS3EmptyPage lists a bucket with versions, whose pages can be empty after many deletions. With
// a part of the backups, an old one would be restored, and chunks of the others removed.
func TestS3EmptyPage(t *testing.T) {
	pages := map[string]string{
		"":     "<IsTruncated>true</IsTruncated><NextContinuationToken>a+/=</NextContinuationToken><Contents><Key>backups/1.json</Key></Contents>",
		"a+/=": "<IsTruncated>true</IsTruncated><NextContinuationToken>b&amp;</NextContinuationToken>",
		"b&":   "<IsTruncated>false</IsTruncated><Contents><Key>backups/2.json</Key></Contents>",
	}
	b, stop := simulatedBucket(t, func(w http.ResponseWriter, r *http.Request) {
		token := r.FormValue("continuation-token")
		if token == "" && r.FormValue("start-after") != "" {
			token = "a+/="
		}
		fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", pages[token])
	})
	defer stop()
	if names, err := Names(t.Context(), b); err != nil || !slices.Equal(names, []string{"1", "2"}) {
		t.Errorf("backups %q, %v; want 1 and 2", names, err)
	}
}

// TestS3Stalls has a server stop within a request or an answer. A scheduled backup that waited for
// it would be the last one, and never count as failed.
func TestS3Stalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		b, stop := simulatedBucket(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				_ = http.NewResponseController(w).Flush()
			}
			<-ctx.Done()
		})
		defer stop()
		begun := time.Now()
		if _, err := b.Read(ctx, "chunks/a"); err == nil || time.Since(begun) > patience {
			t.Errorf("a read ends after %v: %v", time.Since(begun), err)
		}
		begun = time.Now()
		if err := b.Write(ctx, "chunks/a", make([]byte, maxChunk)); err == nil || time.Since(begun) > patience {
			t.Errorf("a write ends after %v: %v", time.Since(begun), err)
		}
		cancel()
		time.Sleep(time.Second) // the server lingers on a connection with an unread request
	})
}

// TestS3SlowLine reads and writes over a line that needs long for a chunk, but goes on.
func TestS3SlowLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const step = 64 << 10
		b, stop := simulatedBucket(t, func(w http.ResponseWriter, r *http.Request) {
			for range maxChunk / step {
				time.Sleep(10 * time.Second)
				if r.Method == http.MethodGet {
					_, _ = w.Write(make([]byte, step))
				} else {
					_, _ = io.CopyN(io.Discard, r.Body, step)
				}
			}
		})
		defer stop()
		data, err := b.Read(t.Context(), "chunks/a")
		if err := errors.Join(err, b.Write(t.Context(), "chunks/a", data)); err != nil || len(data) != maxChunk {
			t.Errorf("%d bytes, %v", len(data), err)
		}
	})
}
