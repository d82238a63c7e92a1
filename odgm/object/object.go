// Package object describes objects: their identity, entries and versions, and the reads and writes
// of them.
//
// Guarantee: values of these types are plain data. Every id and key returned by NormalizeID or
// NormalizeKey is safe to store.
package object

import (
	"bytes"
	"encoding/binary"
	"strconv"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
)

// MaxIDLength is the maximum length of object ids and entry keys, in bytes.
const MaxIDLength = 160

// Ref identifies an object by its class ("package.class"), partition and normalized id.
type Ref struct {
	Class     string
	Partition uint32
	ID        string
}

// String returns class/partition/id, as used in error messages and call chains.
func (r Ref) String() string {
	return r.Class + "/" + strconv.FormatUint(uint64(r.Partition), 10) + "/" + r.ID
}

// Entry is one value of an object's state.
type Entry struct {
	Key  string
	Data []byte
	Type oprc.ValType
	// Version is the version of the object that the write of this value created.
	Version uint64
	// Expires is when the entry expires in Unix nanoseconds, or 0. Writes ignore it.
	Expires int64
	// Measured is when the value was measured, in Unix nanoseconds, or 0 if a writer does not know.
	// In classes with devices, a value never replaces one that was measured later, and a value that
	// is read has the time of the write if none was given.
	Measured int64
	// Size is the length of the whole value if Data is only its beginning, see [Page].
	Size int
}

// Meta describes an object without its entries.
type Meta struct {
	ID      string
	Version uint64
	Entries uint64
	// Partition is where the object is. It is only set in listings of objects.
	Partition uint32
	// Life distinguishes versions of classes in memory from those before a restart, which begin at
	// 1 again. It is 0 for persistent classes.
	Life uint32
	// Expires is when the object expires in Unix nanoseconds, or 0.
	Expires int64
	// Former is the last version of a deleted object with the same id, and Begun the time at which
	// this one has followed it. Both are 0 if the shard knows nothing of such an object.
	Former uint64
	Begun  int64
}

// Object is an object with its triggers, which may be nil, and the requested entries in ascending
// order of their keys.
type Object struct {
	Meta
	Triggers *oprc.ObjectEvent
	State    []Entry
}

// Expect is the condition of a compare-and-swap. The zero value has no conditions.
type Expect struct {
	// Version, if not nil, must be the object's version; an object that does not exist has version
	// 0.
	Version *uint64
	// Life, if it is not 0, must be that of Meta, so that Version is not one of another life.
	Life    uint32
	Absent  bool
	Present bool
}

// Change is an atomic write of one object.
type Change struct {
	Puts    []Entry // Version is ignored
	Deletes []string
	// DeletedAt is to Deletes what Entry.Measured is to a put: in a class with devices, values that
	// were measured later stay. 0 means unknown.
	DeletedAt int64
	// Triggers replaces the object's triggers if it is not nil.
	Triggers *oprc.ObjectEvent
	Expect   Expect
	// Merge refuses to replace a CRDT value with a different one, because the grid cannot merge
	// values of that type.
	Merge bool
	// NoCreate prevents that a change without puts creates an object that does not exist.
	NoCreate bool
	// Presence, if not nil, reports whether the object's device is connected.
	Presence *Presence
}

// Presence is what an entrance knows of the connection of a device. It sets the entry online of the
// object.
type Presence struct {
	Online bool
	// Session distinguishes the connections of a device, so that the end of one changes nothing
	// after the next one has begun. It is empty for messages of a device without a connection.
	Session string
	// Lease is the time after which the device is offline, unless its presence is reported again. 0
	// is the offline_after of the class.
	Lease time.Duration
}

// Page selects a part of a listing.
type Page struct {
	Prefix string
	// Limit is the maximum number of rows; 0 means DefaultLimit, and more than MaxLimit means
	// MaxLimit.
	Limit int
	// Cursor is the cursor returned with the previous page; nil starts at the beginning.
	Cursor []byte
	// Cut is the number of bytes after which the values of entries are cut; 0 means never.
	Cut int
}

// RowCursor returns the cursor of a listing of objects at a row, counted from 0.
func RowCursor(row uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(rowMark), row)
}

// PlaceCursor returns the cursor of an empty page, whose next cursor is the [RowCursor] of the row at
// which the page with another cursor begins.
func PlaceCursor(cursor []byte) []byte { return append([]byte(placeMark), cursor...) }

// rowMark and placeMark stand where other cursors have the number of a partition, or an id. Behind
// rowMark are 8 bytes, and here more.
const (
	rowMark   = "\xff\xff"
	placeMark = rowMark + "place of "
)

// Place returns the other cursor, if that of the page is a [PlaceCursor].
func (p Page) Place() (cursor []byte, ok bool) { return bytes.CutPrefix(p.Cursor, []byte(placeMark)) }

// Row returns the row at which the page begins, if its cursor is a [RowCursor].
func (p Page) Row() (row uint64, ok bool) {
	text, ok := strings.CutPrefix(string(p.Cursor), rowMark)
	if !ok || len(text) != 8 {
		return 0, false
	}
	return binary.BigEndian.Uint64([]byte(text)), true
}

// Limits of listings.
const (
	DefaultLimit = 100
	MaxLimit     = 1024
)

// Rows returns the maximum number of rows in the page.
func (p Page) Rows() int {
	switch {
	case p.Limit <= 0:
		return DefaultLimit
	case p.Limit > MaxLimit:
		return MaxLimit
	}
	return p.Limit
}

// NormalizeID returns an object id in lower case (ASCII). It returns an error unless the id has 1
// to 160 characters of a-z 0-9 . _ : -
func NormalizeID(id string) (string, error) {
	normal, why := normalize(id, MaxIDLength)
	switch why {
	case valid:
		return normal, nil
	case empty:
		return "", fault.New(fault.InvalidObjectID, "Invalid object id: empty object id")
	case tooLong:
		return "", fault.New(fault.InvalidObjectID, "Invalid object id: object id too long")
	default:
		return "", fault.New(fault.InvalidObjectID, "Invalid object id: invalid characters in object id %q: allowed are a-z 0-9 . _ : -", id)
	}
}

// NormalizeKey returns an entry key in lower case (ASCII) and checks it by the same rules as object
// ids.
func NormalizeKey(key string) (string, error) {
	normal, why := normalize(key, MaxIDLength)
	switch why {
	case valid:
		return normal, nil
	case empty:
		return "", fault.New(fault.InvalidArgument, "entry key cannot be empty")
	case tooLong:
		return "", fault.New(fault.InvalidArgument, "entry key length %d exceeds maximum %d", len(key), MaxIDLength)
	default:
		return "", fault.New(fault.InvalidArgument, "entry key %q contains invalid characters: allowed are a-z 0-9 . _ : -", key)
	}
}

// NormalizePrefix returns the prefix of a listing in lower case and checks its characters. An empty
// prefix matches every key.
func NormalizePrefix(prefix string) (string, error) {
	if prefix == "" {
		return "", nil
	}
	normal, why := normalize(prefix, MaxIDLength)
	if why != valid {
		return "", fault.New(fault.InvalidArgument, "prefix %q: want at most %d characters of a-z 0-9 . _ : -", prefix, MaxIDLength)
	}
	return normal, nil
}

type verdict int

const (
	valid verdict = iota
	empty
	tooLong
	badCharacter
)

func normalize(text string, limit int) (string, verdict) {
	if text == "" {
		return "", empty
	}
	if len(text) > limit {
		return "", tooLong
	}
	upper := false
	for i := range len(text) {
		switch c := text[i]; {
		case c >= 'a' && c <= 'z', c >= '0' && c <= '9', c == '.', c == '_', c == ':', c == '-':
		case c >= 'A' && c <= 'Z':
			upper = true
		default:
			return "", badCharacter
		}
	}
	if !upper {
		return text, valid
	}
	lower := []byte(text)
	for i, c := range lower {
		if c >= 'A' && c <= 'Z' {
			lower[i] = c + 'a' - 'A'
		}
	}
	return string(lower), valid
}
