package main

import (
	"bufio"
	"bytes"
	"context"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/cli"
	"github.com/hpcclab/oaas-go/cli/config"
	"github.com/hpcclab/oaas-go/internal/filelock"
	"github.com/hpcclab/oaas-go/internal/mux"
	"github.com/hpcclab/oaas-go/pm"
)

// providerPackage is an issuer of OpenID Connect that others have written, from npm.
const providerPackage = "oidc-provider@9.16.1"

// TestRealProvider logs in with a browser and with a code, and gets the role of a group.
func TestRealProvider(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("on other systems, a login opens a browser")
	}
	modules := installProvider(t)
	for _, flow := range []string{"browser", "device"} {
		t.Run(flow, func(t *testing.T) {
			t.Parallel()
			const operator = "oaas_first_0123456789abcdefghij"
			manager, err := pm.New(pm.Options{Store: pm.NewMemory(), Environments: []pm.Environment{unused{}}, FirstToken: operator, AccessKey: "parts"})
			if err != nil {
				t.Fatal(err)
			}
			routes := &mux.Mux{}
			manager.Routes(routes.Handle)
			platform := httptest.NewServer(routes)
			defer platform.Close()
			file := filepath.Join(t.TempDir(), "config.yml")
			run := func(token string, errs io.Writer, command string) string {
				t.Helper()
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				env := map[string]string{"OPRC_CONFIG_PATH": file, "OAAS_TOKEN": token}
				var out, said bytes.Buffer
				streams := cli.Streams{In: strings.NewReader(""), Out: &out, Err: io.MultiWriter(&said, errs)}
				code := cli.Run(ctx, "oaas", strings.Fields(command), streams, func(name string) (string, bool) { return env[name], env[name] != "" })
				if code != 0 || strings.Contains(said.String(), "the issuer has not") || strings.Contains(said.String(), "could not be renewed") {
					t.Fatalf("oaas %s: exit %d: %s", command, code, &said)
				}
				return out.String()
			}
			at := " --url " + platform.URL
			run(operator, io.Discard, "auth issuer add corp "+startProvider(t, modules, flow)+" --client-id oaas-cli"+at)
			run(operator, io.Discard, "auth grant developer staff --group --issuer corp"+at)

			run("", &person{t: t}, "login"+at)
			if got := run("", io.Discard, "auth status"); !strings.Contains(got, "alice, issuer corp") || !strings.Contains(got, "developer for all packages") {
				t.Errorf("after the login: %s", got)
			}
			if c, err := config.Load(file); err != nil || c.Contexts[c.Current].Login.Refresh == "" {
				t.Errorf("the login cannot be renewed: %v", err)
			}
			run("", io.Discard, "logout")
		})
	}
}

// unused is an environment to which nothing is deployed.
type unused struct{ pm.Environment }

// Name implements pm.Environment.
func (unused) Name() string { return "unused" }

// installProvider installs the issuer, once for all checkouts, and returns its node_modules.
func installProvider(t *testing.T) string {
	if _, err := exec.LookPath("npm"); err != nil && os.Getenv("CI") == "" {
		t.Skip("needs npm")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "oaas", strings.ReplaceAll(providerPackage, "@", "-"))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	unlock, err := filelock.Lock(t.Context(), filepath.Join(dir, ".lock"), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	if _, err := os.Stat(filepath.Join(dir, "package-lock.json")); err != nil { // npm writes it last
		install := exec.CommandContext(t.Context(), "npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", dir, providerPackage)
		if out, err := install.CombinedOutput(); err != nil {
			t.Fatalf("install %s: %v\n%s", providerPackage, err, out)
		}
	}
	return filepath.Join(dir, "node_modules")
}

// startProvider starts the issuer, and returns its address.
func startProvider(t *testing.T, modules, flow string) string {
	script, err := os.ReadFile("testdata/provider.cjs") // so that a change repeats the test
	if err != nil {
		t.Fatal(err)
	}
	node := exec.CommandContext(t.Context(), "node", "-e", string(script), "provider", flow)
	var said bytes.Buffer
	node.Env, node.Stderr = append(os.Environ(), "NODE_PATH="+modules), &said
	_, err = node.StdinPipe() // it ends with this process
	if err != nil {
		t.Fatal(err)
	}
	out, err := node.StdoutPipe()
	if err == nil {
		err = node.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _ = node.Wait(); t.Failed() { // it is killed
			t.Log(&said)
		}
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if at, ok := strings.CutPrefix(lines.Text(), "issuer "); ok {
			return at
		}
	}
	t.Fatal("the issuer has not started")
	return ""
}

var (
	invitation = regexp.MustCompile(`(http://\S+)(?: and enter the code (\S+))?\n`)
	form       = regexp.MustCompile(`(?s)<form [^>]*action="([^"]+)".*?</form>`)
	hidden     = regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`)
)

// person reads what a login prints, and fills in the forms of the issuer as alice.
type person struct{ t *testing.T }

// Write implements io.Writer.
func (p *person) Write(text []byte) (int, error) {
	if m := invitation.FindSubmatch(text); m != nil {
		if err := logIn(string(m[1]), string(m[2])); err != nil {
			p.t.Error(err)
		}
	}
	return len(text), nil
}

// logIn opens a page, and sends its form, and those of the following pages.
func logIn(at, code string) error {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return err
	}
	browser := &http.Client{Jar: jar, Timeout: time.Minute}
	answer, err := browser.Get(at)
	for pages := 0; err == nil; pages++ {
		page, failed := io.ReadAll(answer.Body)
		_ = answer.Body.Close()
		found := form.FindStringSubmatch(string(page))
		if failed != nil || found == nil || pages == 10 { // the login says whether it has worked
			return failed
		}
		values := url.Values{"login": {"alice"}, "password": {"any"}, "user_code": {code}}
		for _, field := range hidden.FindAllStringSubmatch(found[0], -1) {
			values.Set(field[1], html.UnescapeString(field[2]))
		}
		answer, err = browser.PostForm(html.UnescapeString(found[1]), values)
	}
	return err
}
