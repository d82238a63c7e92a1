// Package backup copies the data of a running grid to a store, and back.
//
// Guarantee: a backup has the state that all partitions had at one moment. It is listed only when
// it is complete, and every part of it is checked when it is read. A restore changes nothing unless
// all of the backup can be read. See DESIGN.md in this directory.
package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/hpcclab/oaas-go/odgm"
)

// Format is the version of the format in which this release writes. It reads this one and earlier
// ones.
const Format = 1

func checkFormat(format int) error {
	if format < 1 || format > Format {
		return fmt.Errorf("the backup has format %d, and this release of oaas reads up to %d: use a later release", format, Format)
	}
	return nil
}

const (
	listPrefix  = "backups/"
	chunkPrefix = "chunks/"
	// stampFormat is the format of the time in the name of a backup.
	stampFormat = "20060102T150405.000Z"
	// writers is the number of chunks that are compressed and written at a time.
	writers = 4
)

// List is a backup: its parts with their chunks.
type List struct {
	Format int       `json:"format"`
	Taken  time.Time `json:"taken"`
	Parts  []Content `json:"parts"`
	// Packages are those that oaas dev had deployed.
	Packages []Package `json:"packages,omitempty"`
}

// Package is a deployed package.
type Package struct {
	Name string `json:"name"`
	// Dir is the folder of the project. Packages without one have their documents here.
	Dir         string            `json:"dir,omitempty"`
	Document    json.RawMessage   `json:"document,omitempty"`
	Deployments []json.RawMessage `json:"deployments,omitempty"`
}

// Content is a part with its chunks, in the order of their keys.
type Content struct {
	odgm.Part
	Chunks []Chunk `json:"chunks"`
}

// Chunk is a run of keys and values.
type Chunk struct {
	// Hash is the SHA-256 of the uncompressed bytes, in hexadecimal digits.
	Hash string `json:"sha256"`
	Size int    `json:"size"`
	// First is the first key.
	First []byte `json:"first"`
}

func (c *Chunk) name() string { return chunkPrefix + c.Hash[:2] + "/" + c.Hash }

// Classes returns the names of the classes in a backup.
func (l *List) Classes() (names []string) {
	for _, p := range l.Parts {
		if !slices.Contains(names, p.Class) {
			names = append(names, p.Class)
		}
	}
	return names
}

// Size returns the number of bytes of all chunks, before compression.
func (l *List) Size() (size int64) {
	for _, p := range l.Parts {
		for _, c := range p.Chunks {
			size += int64(c.Size)
		}
	}
	return size
}

// Saved says what a backup has written.
type Saved struct {
	Name string
	List *List
	// Chunks is the number of all chunks, New of those that were missing or damaged in the store,
	// and Written the size of the new ones after compression.
	Chunks, New int
	Written     int64
}

// Save writes the stream of a grid and the deployed packages to a store, and reads back all chunks
// of the backup. It writes those of earlier backups again if they are damaged.
func Save(ctx context.Context, to Store, from io.Reader, packages []Package) (*Saved, error) {
	r, err := NewReader(from)
	if err != nil {
		return nil, err
	}
	names, err := to.List(ctx, chunkPrefix)
	if err != nil {
		return nil, err
	}
	s := &saving{store: to, stored: map[string]bool{}, seen: map[string]bool{}, slots: make(chan struct{}, writers)}
	for _, name := range names {
		s.stored[path.Base(name)] = true
	}
	s.ctx, s.stop = context.WithCancelCause(ctx)
	defer s.stop(nil)
	list := &List{Format: Format, Taken: r.Header.Taken, Parts: []Content{}, Packages: packages}
	err = s.receive(r, list)
	s.writing.Wait()
	if cause := context.Cause(s.ctx); cause != nil {
		err = cause
	}
	if err != nil {
		return nil, err
	}
	if err := complete(ctx, to, list); err != nil {
		return nil, err
	}
	text, err := json.Marshal(list)
	if err != nil {
		return nil, err
	}
	stamp, err := nextStamp(ctx, to, list.Taken)
	if err != nil {
		return nil, err
	}
	s.saved.List, s.saved.Name = list, stamp+"-"+hashOf(text)[:16]
	return &s.saved, to.Write(ctx, listPrefix+s.saved.Name+".json", text)
}

// complete returns an error if the store has lost a chunk of a new backup. A bucket has no lock
// that keeps other processes from removing chunks.
func complete(ctx context.Context, in Store, list *List) error {
	names, err := in.List(ctx, chunkPrefix)
	if err != nil {
		return err
	}
	there := map[string]bool{}
	for _, name := range names {
		there[name] = true
	}
	for _, p := range list.Parts {
		for _, c := range p.Chunks {
			if !there[c.name()] {
				return fmt.Errorf("another process has removed %s, which this backup needs: let only one backup at a time write there, and repeat it", c.name())
			}
		}
	}
	return nil
}

// nextStamp returns the time for the name of a new backup. It follows those of all others, even if
// the clock was set back.
func nextStamp(ctx context.Context, in Store, taken time.Time) (string, error) {
	names, err := Names(ctx, in)
	if err != nil {
		return "", err
	}
	if len(names) > 0 {
		stamp, _, _ := strings.Cut(names[len(names)-1], "-")
		if last, err := time.Parse(stampFormat, stamp); err == nil && !taken.After(last) {
			taken = last.Add(time.Millisecond)
		}
	}
	return taken.UTC().Format(stampFormat), nil
}

func hashOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// saving is a running backup.
type saving struct {
	store   Store
	ctx     context.Context
	stop    context.CancelCauseFunc
	stored  map[string]bool // chunks that the store had before
	seen    map[string]bool // chunks of this backup
	slots   chan struct{}
	writing sync.WaitGroup

	mu    sync.Mutex
	saved Saved
}

func (s *saving) receive(r *Reader, list *List) error {
	for {
		part, data, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if part != nil {
			list.Parts = append(list.Parts, Content{Part: *part, Chunks: []Chunk{}})
			continue
		}
		if len(list.Parts) == 0 {
			return errors.New("the grid has sent data without a part")
		}
		c := Chunk{Hash: hashOf(data), Size: len(data)}
		if err := Pairs(data, func(key, _ []byte) error { c.First = bytes.Clone(key); return io.EOF }); !errors.Is(err, io.EOF) {
			return errors.Join(err, errors.New("the grid has sent an empty chunk"))
		}
		last := &list.Parts[len(list.Parts)-1]
		last.Chunks = append(last.Chunks, c)
		s.saved.Chunks++
		if s.seen[c.Hash] {
			continue
		}
		s.seen[c.Hash] = true
		select {
		case s.slots <- struct{}{}:
		case <-s.ctx.Done():
			return context.Cause(s.ctx)
		}
		s.writing.Go(func() {
			defer func() { <-s.slots }()
			if err := s.write(&c, data); err != nil {
				s.stop(err)
			}
		})
	}
}

var (
	compressor = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(writers))
	})
	decompressor = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderConcurrency(writers), zstd.WithDecoderMaxMemory(maxMessage))
	})
)

// write writes a chunk, unless the store has it undamaged.
func (s *saving) write(c *Chunk, data []byte) error {
	if s.stored[c.Hash] {
		// If it is missing, another process removes chunks, which complete reports.
		if _, err := readChunk(s.ctx, s.store, c); err == nil || errors.Is(err, errIncomplete) {
			return nil
		}
	}
	z, err := compressor()
	if err != nil {
		return err
	}
	packed := z.EncodeAll(data, nil)
	if err := s.store.Write(s.ctx, c.name(), packed); err != nil {
		return err
	}
	s.mu.Lock()
	s.saved.New++
	s.saved.Written += int64(len(packed))
	s.mu.Unlock()
	_, err = readChunk(s.ctx, s.store, c)
	return err
}

// errIncomplete is the error of a backup that lacks a chunk.
var errIncomplete = errors.New("the backup is incomplete")

// readChunk returns the keys and values of a chunk, after it has checked them.
func readChunk(ctx context.Context, from Store, c *Chunk) ([]byte, error) {
	if len(c.Hash) != 2*sha256.Size {
		return nil, fmt.Errorf("the backup names a chunk %q: want a SHA-256", c.Hash)
	}
	packed, err := from.Read(ctx, c.name())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s is missing", errIncomplete, c.name())
	}
	if err != nil {
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	z, err := decompressor()
	if err != nil {
		return nil, err
	}
	data, err := z.DecodeAll(packed, nil)
	if err != nil || hashOf(data) != c.Hash {
		return nil, fmt.Errorf("the backup is damaged: %s was cut short or altered", c.name())
	}
	return data, nil
}

// Names returns the names of all complete backups in a store, the oldest first.
func Names(ctx context.Context, in Store) ([]string, error) {
	files, err := in.List(ctx, listPrefix)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, file := range files {
		if name, found := strings.CutSuffix(path.Base(file), ".json"); found {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// Find returns the newest backup whose name begins with a prefix, which can be empty. If a class is
// given, it returns the newest of them with that class, if there is one.
func Find(ctx context.Context, in Store, prefix, class string) (name string, list *List, err error) {
	names, err := Names(ctx, in)
	if err != nil {
		return "", nil, err
	}
	if len(names) == 0 {
		return "", nil, errors.New("there is no complete backup")
	}
	for _, other := range slices.Backward(names) {
		if !strings.HasPrefix(other, prefix) {
			continue
		}
		found, err := Read(ctx, in, other)
		if err != nil || class == "" || slices.Contains(found.Classes(), class) {
			return other, found, err
		}
		if list == nil {
			name, list = other, found
		}
	}
	if list == nil {
		return "", nil, fmt.Errorf("there is no backup %s; there are: %s", prefix, strings.Join(names, ", "))
	}
	return name, list, nil
}

// LeftOut returns the classes that only backups before the one with a name have, sorted. It skips
// backups that cannot be read.
func LeftOut(ctx context.Context, in Store, name string, list *List) ([]string, error) {
	names, err := Names(ctx, in)
	if err != nil {
		return nil, err
	}
	var classes []string
	for _, other := range names {
		if other >= name {
			break
		}
		if earlier, err := Read(ctx, in, other); err == nil {
			classes = append(classes, earlier.Classes()...)
		}
	}
	slices.Sort(classes)
	has := list.Classes()
	return slices.DeleteFunc(slices.Compact(classes), func(class string) bool { return slices.Contains(has, class) }), nil
}

// Read returns the backup with a name.
func Read(ctx context.Context, in Store, name string) (*List, error) {
	text, err := in.Read(ctx, listPrefix+name+".json")
	if err != nil {
		return nil, fmt.Errorf("read backup %s: %w", name, err)
	}
	if _, hash, _ := strings.Cut(name, "-"); hash == "" || !strings.HasPrefix(hashOf(text), hash) {
		return nil, fmt.Errorf("backup %s is damaged: its list was cut short or altered", name)
	}
	list := &List{}
	if err := json.Unmarshal(text, list); err != nil {
		return nil, fmt.Errorf("read backup %s: %w", name, err)
	}
	return list, checkFormat(list.Format)
}

// Check reads all chunks of a backup.
func Check(ctx context.Context, in Store, list *List) error {
	return check(ctx, in, list, map[string]bool{})
}

// check reads the chunks of a backup whose hashes are not in checked, and adds them.
func check(ctx context.Context, in Store, list *List, checked map[string]bool) error {
	for _, p := range list.Parts {
		for _, c := range p.Chunks {
			if checked[c.Hash] {
				continue
			}
			checked[c.Hash] = true
			if _, err := readChunk(ctx, in, &c); err != nil {
				return err
			}
		}
	}
	return nil
}

// Prune removes all but the newest backups, and of each class all but the newest, and then the
// chunks that none of them has. It returns the number of removed backups. It removes nothing unless
// it has read all chunks that stay, except for those of saved, which Save has just read.
func Prune(ctx context.Context, in Store, keep int, saved ...*List) (int, error) {
	names, err := Names(ctx, in)
	if err != nil || len(names) <= keep {
		return 0, err
	}
	checked := map[string]bool{}
	for _, list := range saved {
		for _, p := range list.Parts {
			for _, c := range p.Chunks {
				checked[c.Hash] = true
			}
		}
	}
	var old []string
	used, newer := map[string]bool{}, map[string]int{} // newer is the number of newer backups of a class
	for i, name := range slices.Backward(names) {
		list, err := Read(ctx, in, name)
		if err != nil {
			return 0, fmt.Errorf("no old backup was removed: %w", err)
		}
		needed := len(names)-i <= keep
		for _, class := range list.Classes() {
			needed = needed || newer[class] < keep
			newer[class]++
		}
		if !needed {
			old = append(old, name)
			continue
		}
		if err := check(ctx, in, list, checked); err != nil {
			return 0, fmt.Errorf("no old backup was removed, because %s%s.json would stay: %w; if it is damaged for good, remove that file", listPrefix, name, err)
		}
		for _, p := range list.Parts {
			for _, c := range p.Chunks {
				used[c.name()] = true
			}
		}
	}
	for _, name := range old {
		if err := in.Remove(ctx, listPrefix+name+".json"); err != nil {
			return 0, err
		}
	}
	chunks, err := in.List(ctx, chunkPrefix)
	if err != nil {
		return len(old), err
	}
	for _, name := range chunks {
		if !used[name] {
			if err := in.Remove(ctx, name); err != nil {
				return len(old), err
			}
		}
	}
	return len(old), nil
}
