package dev

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// The values of secrets are in the file .env or in the environment. No part of the data folder has
// them: neither builds, nor logs, nor what is known of projects.
func TestSecrets(t *testing.T) {
	t.Setenv("SECRET_OF_ENV", "word-from-environment")
	dir, data := t.TempDir(), t.TempDir()
	write(t, filepath.Join(dir, "oaas-package.yaml"), `
name: shop
classes: [{key: c, function_bindings: [{name: a, function_key: f, stateless: true}]}]
functions:
  - {key: f, command: [python3, server.py], secrets: {SECRET_OF_FILE: db/password, SECRET_OF_ENV: db/user}}
`)
	write(t, filepath.Join(dir, "server.py"), `
import http.server, os
answer = " ".join(os.environ[n] for n in ("SECRET_OF_FILE", "SECRET_OF_ENV")) + str(os.path.exists(".env"))
class H(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"])); self.send_response(200); self.end_headers(); self.wfile.write(answer.encode())
http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), H).serve_forever()
`)
	r, kill := fork(t, data)
	_, err := r.client.Deploy(t.Context(), dir, func(control.Progress) {})
	file := filepath.Join(dir, ".env")
	if f := failure(t, err); !strings.Contains(f.Message, "secret SECRET_OF_FILE: add a line SECRET_OF_FILE=… to "+file) {
		t.Fatalf("without the secret: %v", f)
	}
	write(t, file, "# of the database\nexport SECRET_OF_FILE=\"word-from-file\"\n")
	r.deploy(dir)
	r.mustCall("shop.c", "", "a", "", "word-from-file word-from-environmentFalse")
	kill()
	r, kill = fork(t, data)
	r.mustCall("shop.c", "", "a", "", "word-from-file word-from-environmentFalse")
	write(t, file, "SECRET_OF_FILE = 'word-from-next'\n")
	r.eventually("the changed secret", func() bool {
		got, err := r.call("shop.c", "", "a", "")
		return err == nil && got == "word-from-next word-from-environmentFalse"
	})
	if status, text := r.request("GET", "/api/v1/projects", "", nil); status != 200 || strings.Contains(text, "word-from") {
		t.Errorf("projects: %d %s", status, text)
	}
	kill()
	if found := holding(t, data, "word-from"); len(found) > 0 {
		t.Errorf("secrets are in %v", found)
	}

	// Another function has to work if the secret of one is gone.
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	r, _ = fork(t, data)
	r.eventually("the missing secret is reported", func() bool { return r.happened(activity.KindError, "there is no value for the secret SECRET_OF_FILE") })
}

// holding returns the files that contain a text.
func holding(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		if bytes.Contains(content, []byte(text)) {
			found = append(found, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
