package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// classes are those of the next tests.
var classes = []odgm.Class{{Name: "test.a", Partitions: 2, Engine: backend.Pebble}, {Name: "test.b", Engine: backend.Memory}}

// filled returns a grid with objects in several chunks.
func filled(t testing.TB) *rig {
	r := open(t, odgm.Config{}, classes...)
	for i := range 100 {
		r.put("test.a", fmt.Sprintf("o%d", i), "text", value(i, 30_000))
	}
	r.put("test.b", "b", "text", "b")
	return r
}

// largest returns the path of the largest chunk in a folder.
func largest(t testing.TB, d *directory) (path string) {
	t.Helper()
	names, err := d.List(t.Context(), chunkPrefix)
	if err != nil {
		t.Fatal(err)
	}
	most := int64(0)
	for _, name := range names {
		info, err := os.Stat(d.path(name))
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() > most {
			path, most = d.path(name), info.Size()
		}
	}
	return path
}

func change(t testing.TB, path string, how func([]byte) []byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, how(data), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestDamage restores backups that are incomplete or changed. They are refused, and the grid serves
// on without any of their objects.
func TestDamage(t *testing.T) {
	source := filled(t)
	list := func(t *testing.T, d *directory) string {
		files, err := filepath.Glob(d.path("backups/*"))
		if err != nil || len(files) != 1 {
			t.Fatalf("%v, %v", files, err)
		}
		return files[0]
	}
	// relist changes the list of the backup together with its name
	relist := func(t *testing.T, d *directory, change func(*List)) {
		path, l := list(t, d), &List{}
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, l)
		}
		change(l)
		if err == nil {
			text, err = json.Marshal(l)
		}
		if err == nil {
			err = os.Remove(path)
		}
		if err == nil {
			err = os.WriteFile(d.path("backups/20260101T000000.000Z-"+hashOf(text)[:16]+".json"), text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	target := open(t, odgm.Config{}, classes...)
	for _, tc := range []struct {
		name, want string
		damage     func(*testing.T, *directory)
	}{
		{"a chunk is altered", "cut short or altered", func(t *testing.T, d *directory) {
			change(t, largest(t, d), func(data []byte) []byte { data[len(data)/2] ^= 1; return data })
		}},
		{"a chunk is cut short", "cut short or altered", func(t *testing.T, d *directory) {
			change(t, largest(t, d), func(data []byte) []byte { return data[:len(data)/2] })
		}},
		{"a chunk is missing", "is missing", func(t *testing.T, d *directory) {
			if err := os.Remove(largest(t, d)); err != nil {
				t.Fatal(err)
			}
		}},
		{"the list is altered", "its list was cut short or altered", func(t *testing.T, d *directory) {
			change(t, list(t, d), func(data []byte) []byte { return bytes.Replace(data, []byte("test.a"), []byte("test.c"), 1) })
		}},
		{"there is no list", "no complete backup", func(t *testing.T, d *directory) {
			if err := os.Remove(list(t, d)); err != nil {
				t.Fatal(err)
			}
		}},
		{"the format is newer", "has format 2, and this release of oaas reads up to 1", func(t *testing.T, d *directory) {
			relist(t, d, func(l *List) { l.Format = 2 })
		}},
		{"a partition is missing", "the backup has 1 of 2 partitions", func(t *testing.T, d *directory) {
			relist(t, d, func(l *List) { l.Parts = append(l.Parts[:1], l.Parts[2:]...) })
		}},
		{"other partitions", "it has 2 partitions, and 3 in the backup", func(t *testing.T, d *directory) {
			relist(t, d, func(l *List) { l.Parts[0].Partitions = 3 })
		}},
		{"unknown class", "is not deployed; deployed are: test.a, test.b", func(t *testing.T, d *directory) {
			relist(t, d, func(l *List) { l.Parts[2].Class = "test.z" })
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := folderStore(t)
			source.save(d)
			tc.damage(t, d)
			if err := target.restore(d, Selection{}); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
			for _, at := range [][2]string{{"test.a", "o1"}, {"test.a", "o99"}, {"test.b", "b"}} {
				if got := target.get(at[0], at[1], "text"); got != "NO_OBJECT" {
					t.Errorf("%s/%s: %.20s", at[0], at[1], got)
				}
			}
		})
	}
	d := folderStore(t)
	source.save(d)
	if err := target.restore(d, Selection{}); err != nil {
		t.Fatalf("after all refusals: %v", err)
	}
	if got := target.get("test.a", "o99", "text"); got != value(99, 30_000) {
		t.Errorf("restored %.20s", got)
	}
	// a second time it would overwrite the first one
	target.put("test.a", "o1", "text", "newer")
	if err := target.restore(d, Selection{}); err == nil || !strings.Contains(err.Error(), "a restore would overwrite the data of partition") {
		t.Errorf("restore onto newer data: %v", err)
	}
	if got := target.get("test.a", "o1", "text"); got != "newer" {
		t.Errorf("overwritten: %.20s", got)
	}
}

// TestInterruptedRestore opens a data folder after a process has ended during a restore.
func TestInterruptedRestore(t *testing.T) {
	dir := t.TempDir()
	first, err := odgm.Open(odgm.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	if err := first.Deploy(t.Context(), classes[0]); err != nil {
		t.Fatal(err)
	}
	restoration := first.Restore(odgm.RestoreOptions{Classes: []string{"test.a"}})
	loader, err := restoration.Load(t.Context(), odgm.Part{Class: "test.a", Partitions: 2, Engine: backend.Pebble})
	if err != nil {
		t.Fatal(err)
	}
	if err := loader.Put([]byte("mo1"), nil); err != nil {
		t.Fatal(err)
	}
	if err := loader.Finish(); err != nil {
		t.Fatal(err)
	}
	// what is on the disk at this moment
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if err := restoration.Discard(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := first.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{dir, copied} {
		r := open(t, odgm.Config{Dir: dir}, classes[0])
		if got := r.get("test.a", "o1", "text"); got != "NO_OBJECT" {
			t.Errorf("an object of the interrupted restore: %s", got)
		}
		r.put("test.a", "o1", "text", "x")
	}
}

// TestOnlyFromHere refuses requests of other machines and of web pages.
func TestOnlyFromHere(t *testing.T) {
	r := open(t, odgm.Config{}, classes...)
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		path := map[string]string{http.MethodGet: SavePath, http.MethodPost: RestorePath}[method]
		req, err := http.NewRequestWithContext(t.Context(), method, r.url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Origin", "http://example.org")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s from a web page: %s", method, resp.Status)
		}
	}
}

// TestLostConnection sends only a part of a backup. The class is served afterwards, without
// objects.
func TestLostConnection(t *testing.T) {
	d := folderStore(t)
	filled(t).save(d)
	_, list, err := Find(t.Context(), d, "", "")
	if err != nil {
		t.Fatal(err)
	}
	var all bytes.Buffer
	if err := Send(t.Context(), d, list, Selection{}, &all); err != nil {
		t.Fatal(err)
	}
	target := open(t, odgm.Config{}, classes...)
	for _, size := range []int{0, 1, 50, all.Len() / 2, all.Len() - 1} {
		resp, err := http.Post(target.url+RestorePath, ContentType, bytes.NewReader(all.Bytes()[:size]))
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusBadRequest {
			t.Errorf("%d of %d bytes: %s", size, all.Len(), resp.Status)
		}
		if got := target.get("test.a", "o1", "text"); got != "NO_OBJECT" {
			t.Errorf("%d of %d bytes: %.20s", size, all.Len(), got)
		}
	}
	if err := target.restore(d, Selection{}); err != nil {
		t.Errorf("after that: %v", err)
	}
}

// TestWritesDuringRestore writes to a class while another one is restored before it. The write is
// refused, as the class could not be restored with it.
func TestWritesDuringRestore(t *testing.T) {
	store := folderStore(t)
	filled(t).save(store)
	_, list, err := Find(t.Context(), store, "", "")
	if err != nil {
		t.Fatal(err)
	}
	var all bytes.Buffer
	if err := Send(t.Context(), store, list, Selection{}, &all); err != nil {
		t.Fatal(err)
	}
	target := open(t, odgm.Config{}, classes...)
	in, out := io.Pipe()
	done := make(chan error, 1)
	go func() {
		resp, err := http.Post(target.url+RestorePath, ContentType, in)
		if err == nil {
			var text []byte
			text, err = io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err == nil && resp.StatusCode != http.StatusNoContent {
				err = errors.New(string(text))
			}
		}
		done <- err
	}()
	half := all.Len() / 2
	if _, err := out.Write(all.Bytes()[:half]); err != nil {
		t.Fatal(err)
	}
	until(t, "neither class is served", func() bool {
		return target.get("test.a", "o1", "text") == "UNAVAILABLE" && target.get("test.b", "b", "text") == "UNAVAILABLE"
	})
	_, err = target.Write(t.Context(), at("test.b", "new"), object.Change{Puts: []object.Entry{{Key: "text", Data: []byte("x")}}}, odgm.WriteOptions{})
	if fault.CodeOf(err) != fault.Unavailable {
		t.Errorf("a write to the second class: %v", err)
	}
	if _, err := out.Write(all.Bytes()[half:]); err != nil {
		t.Error(err)
	}
	_ = out.Close()
	if err := <-done; err != nil {
		t.Errorf("the restore: %v", err)
	}
	if got := target.get("test.b", "b", "text"); got != "b" {
		t.Errorf("restored %q", got)
	}
}

// TestRepair damages a chunk, and then deletes it. Each time, the next backup writes it again.
func TestRepair(t *testing.T) {
	d, source := folderStore(t), filled(t)
	first := source.save(d)
	damaged := largest(t, d)
	change(t, damaged, func(data []byte) []byte { return data[:len(data)/2] })
	check := func() error { return Check(t.Context(), d, source.save(d).List) }
	if err := Check(t.Context(), d, first.List); err == nil || !strings.Contains(err.Error(), filepath.Base(damaged)) {
		t.Errorf("a damaged chunk: %v", err)
	}
	if err := check(); err != nil {
		t.Error(err)
	}
	if err := os.Remove(damaged); err != nil {
		t.Fatal(err)
	}
	if err := check(); err != nil {
		t.Error(err)
	}
}
