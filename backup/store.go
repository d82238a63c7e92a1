package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/hpcclab/oaas-go/internal/filelock"
	"github.com/hpcclab/oaas-go/odgm/engine/folder"
)

// Store keeps files by name, such as chunks/ab/abcd. Its methods can be called concurrently.
type Store interface {
	// List returns the names that begin with a prefix that ends with a slash.
	List(ctx context.Context, prefix string) ([]string, error)
	// Read returns an error that is fs.ErrNotExist if there is no such file.
	Read(ctx context.Context, name string) ([]byte, error)
	// Write writes a file: all of it or, if it fails, nothing.
	Write(ctx context.Context, name string, data []byte) error
	Remove(ctx context.Context, name string) error
	Close() error
}

// Open opens the store at a place: s3://BUCKET/PREFIX, a file whose name ends with .tar, or a
// folder. With create, it is to be written, and created if necessary. env returns the variables for
// S3.
func Open(place string, create bool, env func(string) (string, bool)) (Store, error) {
	if err := checkPlace(place); err != nil {
		return nil, err
	}
	if rest, found := strings.CutPrefix(place, "s3://"); found {
		return openS3(rest, env)
	}
	if strings.HasSuffix(place, ".tar") {
		return openArchive(place, create)
	}
	return openFolder(place, create)
}

// checkPlace returns an error for an address that would be taken for the name of a folder.
func checkPlace(place string) error {
	if !strings.HasPrefix(place, "s3://") && (strings.Contains(place, "://") || strings.HasPrefix(strings.ToLower(place), "s3:")) {
		return fmt.Errorf("%s: want a folder, a file whose name ends with .tar, or s3://BUCKET/PREFIX", place)
	}
	return nil
}

// directory is a store in a folder. One process at a time writes to it.
type directory struct {
	dir  string
	lock *os.File

	mu      sync.Mutex
	changed map[string]bool // folders that have to be synced before a list is written
}

const lockFile = "lock"

func openFolder(dir string, create bool) (*directory, error) {
	d := &directory{dir: dir, changed: map[string]bool{}}
	info, err := os.Stat(dir)
	switch {
	case err == nil && !info.IsDir():
		return nil, fmt.Errorf("%s is a file; the name of a backup in one file ends with .tar", dir)
	case errors.Is(err, fs.ErrNotExist) && !create:
		return nil, fmt.Errorf("there is no folder %s", dir)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case !create:
		return d, nil
	}
	if err := folder.Make(dir, 0o700); err != nil {
		return nil, err
	}
	if d.lock, err = os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, err
	}
	taken, err := filelock.Try(d.lock)
	if err == nil && !taken {
		err = fmt.Errorf("another process writes a backup to %s; wait until it is done", dir)
	}
	if err != nil {
		return nil, errors.Join(err, d.lock.Close())
	}
	return d, nil
}

func (d *directory) path(name string) string { return filepath.Join(d.dir, filepath.FromSlash(name)) }

// List implements Store.
func (d *directory) List(_ context.Context, prefix string) (names []string, err error) {
	err = filepath.WalkDir(d.path(prefix), func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || e.IsDir() || strings.HasSuffix(path, ".new") { // the draft of an interrupted write
			return err
		}
		name, err := filepath.Rel(d.dir, path)
		names = append(names, filepath.ToSlash(name))
		return err
	})
	return names, err
}

// Read implements Store.
func (d *directory) Read(_ context.Context, name string) ([]byte, error) {
	return os.ReadFile(d.path(name))
}

// Write implements Store.
func (d *directory) Write(_ context.Context, name string, data []byte) error {
	path := d.path(name)
	if err := folder.Make(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	d.mu.Lock()
	if !strings.HasPrefix(name, listPrefix) {
		d.changed[filepath.Dir(path)] = true
		d.mu.Unlock()
		return folder.Replace(path, data, 0o600)
	}
	defer d.mu.Unlock()
	for dir := range d.changed { // what the list names must be there
		if err := folder.Sync(dir); err != nil {
			return err
		}
	}
	return folder.Write(path, data, 0o600)
}

// Remove implements Store.
func (d *directory) Remove(_ context.Context, name string) error { return os.Remove(d.path(name)) }

// Close implements Store.
func (d *directory) Close() error {
	if d.lock == nil {
		return nil
	}
	return d.lock.Close()
}
