package gateway

import (
	"net/http"
	"strconv"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// getEntry returns the data of an entry or, if the client accepts JSON or protobuf, the entry with
// its metadata (in protobuf as a ValueResponse). ETag is the version of the object, because a write
// with If-Match compares that version.
func getEntry(x *exchange) error {
	t, err := x.target()
	if err != nil {
		return err
	}
	from, err := x.reads()
	if err != nil {
		return err
	}
	entry, meta, err := from.Entry(&x.ctx, t, x.param("key"))
	if err != nil {
		return err
	}
	x.setAge()
	contentType := contentOctets
	switch {
	case x.accepts(typeJSON):
		contentType = contentJSON
	case x.accepts(typeProtobuf):
		contentType = contentProtobuf
	}
	x.setVersion(meta.Version, meta.Life, x.form(contentType[0], typeOctets))
	x.w.Header()["Oaas-Entry-Version"] = []string{strconv.FormatUint(entry.Version, 10)}
	switch {
	case x.unchanged():
		x.send(http.StatusNotModified, nil, nil)
	case contentType[0] == typeJSON:
		x.encode(contentJSON, func(buf []byte) []byte {
			buf = appendEntryJSON(buf, &entry)
			buf = append(buf[:len(buf)-1], `,"object_version":`...)
			buf = strconv.AppendUint(buf, meta.Version, 10)
			return append(buf, '}')
		})
	case contentType[0] == typeProtobuf:
		x.send(http.StatusOK, contentProtobuf, appendValueResponse(nil, &entry, meta.Version))
	default:
		x.send(http.StatusOK, contentOctets, entry.Data)
	}
	return nil
}

// putEntry writes the body unchanged, whatever its content type is. The parameter type is the type
// of the entry: 0 for bytes, 1 for a CRDT map.
func putEntry(x *exchange) error {
	t, err := x.target()
	if err != nil {
		return err
	}
	kind := oprc.ValType_VAL_TYPE_BYTE
	if x.r.URL.RawQuery != "" {
		switch text := x.r.URL.Query().Get("type"); text {
		case "", "0":
		case "1":
			kind = oprc.ValType_VAL_TYPE_CRDT_MAP
		default:
			return fault.New(fault.InvalidArgument, "parameter type: unknown value type %q; want 0 (byte) or 1 (CRDT map)", text)
		}
	}
	expect, err := x.expect(t)
	if err != nil {
		return err
	}
	body, err := x.body()
	if err != nil {
		return err
	}
	put := object.Entry{Key: x.param("key"), Data: body, Type: kind}
	if _, err := x.write(t, object.Change{Puts: []object.Entry{put}, Expect: expect}); err != nil {
		return err
	}
	x.send(http.StatusOK, nil, nil)
	return nil
}

// deleteEntry deletes an entry. As for objects, a header reports whether it existed.
func deleteEntry(x *exchange) error {
	t, err := x.target()
	if err != nil {
		return err
	}
	return x.deleteEntry(t, x.param("key"))
}

func (x *exchange) deleteEntry(t odgm.Target, key string) error {
	expect, err := x.expect(t)
	if err != nil {
		return err
	}
	written, err := x.write(t, object.Change{Deletes: []string{key}, Expect: expect, NoCreate: true})
	if err != nil {
		return err
	}
	x.deleted(written.Deleted > 0)
	return nil
}

// listEntries returns a page of an object's entries, sorted by key in byte order. With the
// parameter values, long values are cut.
func listEntries(x *exchange) error {
	t, err := x.target()
	if err != nil {
		return err
	}
	page, err := x.page()
	if err != nil {
		return err
	}
	preview, err := x.preview()
	if err != nil {
		return err
	}
	if preview >= 0 {
		page.Cut = max(preview, 1)
	}
	from, err := x.reads()
	if err != nil {
		return err
	}
	entries, meta, next, err := from.ListEntries(&x.ctx, t, page)
	if err != nil {
		return err
	}
	x.setAge()
	x.setVersion(meta.Version, meta.Life, "")
	x.encode(contentJSON, func(buf []byte) []byte {
		buf = append(buf, `{"entries":`...)
		buf = appendEntries(buf, entries, preview)
		buf = append(buf, `,"version":`...)
		buf = strconv.AppendUint(buf, meta.Version, 10)
		return appendNext(appendExpires(buf, meta.Expires), next)
	})
	return nil
}
