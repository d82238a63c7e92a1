package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/odgm"
)

// TestIncremental makes several backups to one store, and removes the old ones.
func TestIncremental(t *testing.T) { testIncremental(t, folderStore(t)) }

func testIncremental(t *testing.T, store Store) {
	r := filled(t)
	for i := range 400 {
		r.put("test.a", fmt.Sprintf("more%d", i), "text", value(i, 30_000))
	}
	first := r.save(store)
	if first.New < 12 || first.New != first.Chunks || first.Written == 0 {
		t.Fatalf("the first backup: %+v", first)
	}
	if again := r.save(store); again.New != 0 || again.Chunks != first.Chunks {
		t.Errorf("a backup without changes writes %d of %d chunks", again.New, again.Chunks)
	}
	r.put("test.a", "o50", "text", "changed")
	r.put("test.a", "new", "text", "new")
	third := r.save(store)
	// each of the two has a chunk of its entry and one of its metadata, and its partition has
	// counters
	if third.New == 0 || third.New > 6 {
		t.Errorf("after two writes, %d of %d chunks are new", third.New, third.Chunks)
	}
	before, err := store.List(t.Context(), chunkPrefix)
	if err != nil {
		t.Fatal(err)
	}
	if removed, err := Prune(t.Context(), store, 1); err != nil || removed != 2 {
		t.Fatalf("removed %d backups, %v", removed, err)
	}
	names, err := Names(t.Context(), store)
	if err != nil || !slices.Equal(names, []string{third.Name}) {
		t.Errorf("left are %v, %v; want %s", names, err, third.Name)
	}
	chunks, err := store.List(t.Context(), chunkPrefix)
	if err != nil || len(chunks) != third.Chunks || len(chunks) >= len(before) {
		t.Errorf("%d of %d chunks are left, %v; want the %d of the last backup", len(chunks), len(before), err, third.Chunks)
	}
	copied := open(t, odgm.Config{}, classes...)
	if err := copied.restore(store, Selection{}); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]string{"o50": "changed", "new": "new", "o51": value(51, 30_000)} {
		if got := copied.get("test.a", id, "text"); got != want {
			t.Errorf("%s: %.20s", id, got)
		}
	}
}

// TestFile makes a backup in one file, and restores it, also after it was cut short.
func TestFile(t *testing.T) {
	r, path := filled(t), filepath.Join(t.TempDir(), "shop.tar")
	store, err := Open(path, true, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("the file is there before it is complete")
	}
	r.save(store)
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path, true, nil); err == nil || !strings.Contains(err.Error(), "exists") {
		t.Errorf("write the file again: %v", err)
	}
	store, err = Open(path, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	copied := open(t, odgm.Config{}, classes...)
	if err := copied.restore(store, Selection{}); err != nil {
		t.Fatal(err)
	}
	if got := copied.get("test.a", "o7", "text"); got != value(7, 30_000) {
		t.Errorf("restored %.20s", got)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{0, 100, 512, len(data) / 2, len(data) - 3000} {
		short := filepath.Join(t.TempDir(), "short.tar")
		if err := os.WriteFile(short, data[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		store, err := Open(short, false, nil)
		if err == nil {
			_, _, err = Find(t.Context(), store, "", "")
			_ = store.Close()
		}
		if err == nil || !strings.Contains(err.Error(), "complete backup") {
			t.Errorf("%d of %d bytes: %v", size, len(data), err)
		}
	}
	// an interrupted backup leaves no file
	store, err = Open(filepath.Join(t.TempDir(), "never.tar"), true, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Write(t.Context(), "chunks/aa/aa", []byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	if files, err := os.ReadDir(filepath.Dir(store.(*archive).path)); err != nil || len(files) > 0 {
		t.Errorf("left are %v, %v", files, err)
	}
}

// TestOneWriter refuses a second backup to a folder.
func TestOneWriter(t *testing.T) {
	first := folderStore(t)
	if _, err := Open(first.dir, true, nil); err == nil || !strings.Contains(err.Error(), "another process") {
		t.Errorf("a second writer: %v", err)
	}
	if _, err := Open(filepath.Join(first.dir, "missing"), false, nil); err == nil {
		t.Error("a folder that does not exist has no backups")
	}
}

// TestOneWriterOfFile refuses a second backup to a file while the first one is written, and after
// that.
func TestOneWriterOfFile(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "shop.tar"), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	first, err := openArchive(path, true)
	if err != nil {
		t.Fatal(err)
	}
	if second, err := openArchive(path, true); err == nil || !strings.Contains(err.Error(), "another process") {
		t.Errorf("a second writer: %v", err)
		saveOf(t, first, now, "test.a")
		_ = second.Close()
	}
	name := saveOf(t, first, now, "test.a")
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	read, err := openArchive(path, false)
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	list, err := Read(t.Context(), read, name)
	if err == nil {
		err = Check(t.Context(), read, list)
	}
	if err != nil {
		t.Error(err)
	}
	// what a process leaves that was killed is overwritten
	path = filepath.Join(t.TempDir(), "killed.tar")
	if err := os.WriteFile(path+draft, []byte("half of a backup"), 0o600); err != nil {
		t.Fatal(err)
	}
	again, err := openArchive(path, true)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	saveOf(t, again, now, "test.a")
}

// TestMistypedBucket refuses places that were meant to be buckets, instead of making folders.
func TestMistypedBucket(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, place := range []string{"s3:/bucket/prefix", "s3:bucket", "S3:/bucket", "gs://bucket"} {
		store, err := Open(place, true, nil)
		if err == nil {
			_ = store.Close()
		}
		for _, err := range []error{err, (&Schedule{Place: place}).Validate()} {
			if err == nil || !strings.Contains(err.Error(), "s3://BUCKET/PREFIX") {
				t.Errorf("%s: %v", place, err)
			}
		}
	}
}
