package backup

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/odgm"
)

// saveOf makes a backup of classes with one record, by a grid whose clock shows a certain time.
func saveOf(t *testing.T, to Store, taken time.Time, classes ...string) string {
	t.Helper()
	var stream bytes.Buffer
	w, err := NewWriter(&stream, Header{Format: Format, Taken: taken})
	for _, class := range classes {
		if err == nil {
			err = w.Part(odgm.Part{Class: class, Partitions: 1, Engine: "memory"})
		}
		if err == nil {
			err = w.Put([]byte("mo1"), []byte(class+taken.String()))
		}
	}
	if err == nil {
		err = w.End()
	}
	if err != nil {
		t.Fatal(err)
	}
	saved, err := Save(t.Context(), to, &stream, nil)
	if err != nil {
		t.Fatal(err)
	}
	return saved.Name
}

// left checks which backups are left after all but the newest keep were removed, and that they are
// complete.
func left(t *testing.T, in Store, keep int, want ...string) {
	t.Helper()
	if _, err := Prune(t.Context(), in, keep); err != nil {
		t.Fatal(err)
	}
	names, err := Names(t.Context(), in)
	if err != nil || !slices.Equal(names, want) {
		t.Errorf("left are %v, %v; want %v", names, err, want)
	}
	for _, name := range names {
		list, err := Read(t.Context(), in, name)
		if err == nil {
			err = Check(t.Context(), in, list)
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestClockSetBack makes backups after the clock was set back. They are the newest nevertheless.
func TestClockSetBack(t *testing.T) {
	store, now := folderStore(t), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	saveOf(t, store, now, "test.a")
	saveOf(t, store, now.AddDate(-5, 0, 0), "test.a")
	last := saveOf(t, store, now.AddDate(-4, 0, 0), "test.a")
	name, list, err := Find(t.Context(), store, "", "")
	if err != nil || name != last || !list.Taken.Equal(now.AddDate(-4, 0, 0)) {
		t.Errorf("the newest backup is %s of %v, %v; want %s", name, list.Taken, err, last)
	}
	left(t, store, 1, last)
}

// TestKeepEachClass backs up classes by themselves to one place, and then a platform that has lost
// all of them. The last backup of each class is kept.
func TestKeepEachClass(t *testing.T) {
	store, now := folderStore(t), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	saveOf(t, store, now, "test.a")
	a := saveOf(t, store, now.Add(1*time.Hour), "test.a")
	b := saveOf(t, store, now.Add(2*time.Hour), "test.b")
	left(t, store, 1, a, b)
	none := saveOf(t, store, now.Add(3*time.Hour))
	left(t, store, 1, a, b, none)
	both := saveOf(t, store, now.Add(4*time.Hour), "test.a", "test.b")
	left(t, store, 1, both)
}

// thief is a store from which another process removes chunks while a backup runs.
type thief struct {
	Store
	steal func()
}

func (s *thief) List(ctx context.Context, prefix string) ([]string, error) {
	names, err := s.Store.List(ctx, prefix)
	if s.steal != nil && prefix == chunkPrefix {
		s.steal()
		s.steal = nil
	}
	return names, err
}

// TestChunksRemovedMeanwhile makes a backup while another process removes chunks that it needs,
// which only a folder prevents. There is no list of a backup that cannot be restored.
func TestChunksRemovedMeanwhile(t *testing.T) {
	store, now := folderStore(t), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	r := filled(t)
	first := r.save(store)
	resp, err := http.Get(r.url + SavePath)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	other := &thief{store, func() {
		saveOf(t, store, now, "test.a", "test.b")
		left(t, store, 1, func() string { names, _ := Names(t.Context(), store); return names[len(names)-1] }())
	}}
	if _, err := Save(t.Context(), other, resp.Body, nil); err == nil || !strings.Contains(err.Error(), "another process") {
		t.Errorf("a backup without its chunks: %v", err)
	}
	if names, err := Names(t.Context(), store); err != nil || len(names) != 1 || names[0] == first.Name {
		t.Errorf("there are %v, %v", names, err)
	}
}

// damage cuts the chunks of a backup short.
func damage(t *testing.T, in Store, name string) {
	t.Helper()
	list, err := Read(t.Context(), in, name)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range list.Parts {
		for _, c := range p.Chunks {
			if err := in.Write(t.Context(), c.name(), nil); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestDamagedChunkIsWrittenAgain makes a backup that needs a chunk which is damaged in the store.
func TestDamagedChunkIsWrittenAgain(t *testing.T) {
	store, now := folderStore(t), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	saveOf(t, store, now.Add(-time.Hour), "test.a")
	damage(t, store, saveOf(t, store, now, "test.a"))
	left(t, store, 1, saveOf(t, store, now, "test.a"))
}

// TestKeepOnlyWhatIsVerified removes nothing in favour of a damaged backup.
func TestKeepOnlyWhatIsVerified(t *testing.T) {
	store, now := folderStore(t), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	good := saveOf(t, store, now, "test.a")
	bad := saveOf(t, store, now.Add(time.Hour), "test.a")
	damage(t, store, bad)
	other := saveOf(t, store, now.Add(2*time.Hour), "test.b")
	if _, err := Prune(t.Context(), store, 1); err == nil || !strings.Contains(err.Error(), listPrefix+bad) {
		t.Errorf("got %v, want an error that names %s", err, bad)
	}
	if names, err := Names(t.Context(), store); err != nil || !slices.Equal(names, []string{good, bad, other}) {
		t.Errorf("left are %v, %v; want all three", names, err)
	}
	left(t, store, 1, other, saveOf(t, store, now.Add(3*time.Hour), "test.a"))
}
