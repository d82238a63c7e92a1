package gateway

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// getObject returns an object with all its entries.
func getObject(x *exchange) error {
	t, err := x.target()
	if err != nil {
		return err
	}
	wanted := object.Everything
	if x.r.Method == http.MethodHead {
		wanted = object.Selector{}
	}
	from, err := x.reads()
	if err != nil {
		return err
	}
	obj, ref, err := from.Get(&x.ctx, t, wanted)
	if err != nil {
		return err
	}
	x.setAge()
	x.setVersion(obj.Version, obj.Life, x.objectForm())
	x.setPartition(t, ref)
	if x.unchanged() {
		x.send(http.StatusNotModified, nil, nil)
		return nil
	}
	if x.r.Method == http.MethodHead {
		// the length is unknown, because the entries were not read
		x.send(http.StatusOK, x.objectType(), nil)
		return nil
	}
	return x.sendObject(ref, &obj)
}

// listObjects returns a page of the objects of one or all partitions, sorted by ID in byte order.
// With the parameter values, it adds the beginning of each object's state. Other parameters select
// objects by their state: see query.go.
func listObjects(x *exchange) error {
	partition, err := x.partition()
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
	from, err := x.reads()
	if err != nil {
		return err
	}
	query := x.r.URL.Query()
	if err := checkNames(query, listingParams...); err != nil {
		return err
	}
	if hasAny(query, summaryParams) {
		return x.sendSummary(from, partition)
	}
	if err := skip(query, &page); err != nil {
		return err
	}
	var place object.Page // begins where the page does, by its row
	if query.Get("row") == "true" {
		if err := whole(query, "row", "skip", "have rows"); err != nil {
			return err
		}
		if _, place.Cursor, err = from.ListObjects(&x.ctx, x.param("cls"), partition, object.Page{Cursor: object.PlaceCursor(page.Cursor)}); err != nil {
			return err
		}
	}
	var list found
	if hasAny(query, queryParams) {
		list, err = x.query(from, partition, page)
	} else {
		list.metas, list.next, err = from.ListObjects(&x.ctx, x.param("cls"), partition, page)
	}
	if err != nil {
		return err
	}
	var states [][]byte
	if preview >= 0 {
		if states, err = x.previews(from, list.metas, preview); err != nil {
			return err
		}
	}
	x.setAge()
	x.encode(contentJSON, func(buf []byte) []byte {
		buf = append(buf, `{"objects":[`...)
		for i, meta := range list.metas {
			if i > 0 {
				buf = append(buf, ',')
			}
			buf = append(buf, `{"object_id":`...)
			buf = oprc.AppendString(buf, meta.ID)
			buf = append(buf, `,"version":`...)
			buf = strconv.AppendUint(buf, meta.Version, 10)
			buf = append(buf, `,"entry_count":`...)
			buf = strconv.AppendUint(buf, meta.Entries, 10)
			if states != nil {
				buf = append(buf, `,"entries":`...)
				buf = append(buf, states[i]...)
			}
			if list.fields != nil {
				buf = append(buf, `,"fields":`...)
				buf = append(buf, list.fields[i]...)
			}
			buf = append(buf, '}')
		}
		buf = append(buf, ']')
		if row, ok := place.Row(); ok {
			buf = strconv.AppendUint(append(buf, `,"row":`...), row, 10)
		}
		return appendNext(buf, list.next)
	})
	return nil
}

// whole returns an error if a query with a parameter for lists of all objects has others that select some,
// or the parameter no.
func whole(query url.Values, name, no, what string) error {
	for _, other := range append([]string{no, "prefix"}, queryParams...) {
		if query.Has(other) {
			return fault.New(fault.InvalidArgument, "parameter %s: only a list of all objects can %s, not one with %s", name, what, other)
		}
	}
	return nil
}

// skip has a page begin after the number of objects in the parameter skip.
func skip(query url.Values, page *object.Page) error {
	if !query.Has("skip") {
		return nil
	}
	if err := whole(query, "skip", "cursor", "skip some of them"); err != nil {
		return err
	}
	skipped, err := strconv.ParseUint(query.Get("skip"), 10, 64)
	if err != nil {
		return fault.New(fault.InvalidArgument, "parameter skip: %q is not a number of objects", query.Get("skip"))
	}
	page.Cursor = object.RowCursor(skipped)
	return nil
}

// previews returns the first entries of each object in JSON, with values that are cut. An object
// that was deleted since it was listed has none.
func (x *exchange) previews(from odgm.Reads, metas []object.Meta, preview int) ([][]byte, error) {
	states := make([][]byte, len(metas))
	for i, meta := range metas {
		t := odgm.Target{Class: x.param("cls"), Partition: int(meta.Partition), ID: meta.ID}
		entries, _, _, err := from.ListEntries(&x.ctx, t, object.Page{Limit: previewed, Cut: max(preview, 1)})
		if err != nil && fault.CodeOf(err) != fault.NoObject {
			return nil, err
		}
		states[i] = appendEntries(nil, entries, preview) // now, so that no whole values are held
	}
	return states, nil
}

// wantsJSON reports whether the client gets objects as JSON: if it asks for it, or accepts
// anything, as curl and browsers do. Without an Accept header the answer is protobuf, as in
// OaaS-RS.
func (x *exchange) wantsJSON() bool {
	return x.accepts(typeJSON) || x.accepts("*/*") && !x.accepts(typeProtobuf)
}

// objectType returns the content type for objects that the client accepts.
func (x *exchange) objectType() []string {
	if x.wantsJSON() {
		return contentJSON
	}
	return contentProtobuf
}

// objectForm returns the form of objects that the client accepts.
func (x *exchange) objectForm() string { return x.form(x.objectType()[0], typeJSON) }

// sendObject sends an object in the encoding that the client accepts.
func (x *exchange) sendObject(ref object.Ref, obj *object.Object) error {
	if x.wantsJSON() {
		x.encode(contentJSON, func(buf []byte) []byte { return appendObjectJSON(buf, ref, obj) })
		return nil
	}
	event, err := triggersProto(ref, obj)
	if err == nil {
		x.encode(contentProtobuf, func(buf []byte) []byte { return appendObjectProto(buf, ref, obj, event) })
	}
	return err
}

// putObject writes the entries in the body and, if present, the triggers. Other entries of the
// object do not change.
func putObject(x *exchange) error {
	_, err := x.writeObject(false)
	if err == nil {
		x.send(http.StatusOK, nil, nil)
	}
	return err
}

// mergeObject is like putObject, but returns the object, and refuses to replace a CRDT value with a
// different one, because the gateway cannot merge them.
func mergeObject(x *exchange) error {
	t, err := x.writeObject(true)
	if err != nil {
		return err
	}
	obj, ref, err := x.g.grid.Get(&x.ctx, t, object.Everything)
	if err != nil {
		return err
	}
	x.setVersion(obj.Version, obj.Life, x.objectForm())
	return x.sendObject(ref, &obj)
}

func (x *exchange) writeObject(merge bool) (odgm.Target, error) {
	t, err := x.target()
	if err != nil {
		return t, err
	}
	data, err := x.objectBody()
	if err != nil {
		return t, err
	}
	puts, err := putsOf(data.GetEntries())
	if err != nil {
		return t, err
	}
	expect, err := x.expect(t)
	if err != nil {
		return t, err
	}
	_, err = x.write(t, object.Change{Puts: puts, Triggers: data.GetEvent(), Expect: expect, Merge: merge})
	return t, err
}

// write applies a change and sets the response headers that describe it.
func (x *exchange) write(t odgm.Target, change object.Change) (odgm.Written, error) {
	if part := x.header("Content-Range"); part != "" { // it would replace the whole value
		return odgm.Written{}, fault.New(fault.InvalidArgument, "header Content-Range: %s: a part cannot be written; send the whole body", part)
	}
	opt, err := x.writeOptions()
	if err != nil {
		return odgm.Written{}, err
	}
	written, err := x.g.grid.Write(&x.ctx, t, change, opt)
	if err != nil {
		return written, err
	}
	x.setVersion(written.Version, written.Life, "")
	x.setPartition(t, written.Ref)
	return written, nil
}

// patchObject atomically writes and deletes entries if the object has the expected version.
func patchObject(x *exchange) error {
	t, err := x.target()
	if err != nil {
		return err
	}
	batch, err := x.batchBody()
	if err != nil {
		return err
	}
	puts, err := putsOf(batch.Set)
	if err != nil {
		return err
	}
	expect, err := x.expect(t)
	if err != nil {
		return err
	}
	if batch.ExpectedVersion != nil {
		if expect.Version != nil && *expect.Version != *batch.ExpectedVersion {
			return fault.New(fault.InvalidArgument, "header If-Match expects version %d, the body expects %d", *expect.Version, *batch.ExpectedVersion)
		}
		expect.Version = batch.ExpectedVersion
	}
	written, err := x.write(t, object.Change{Puts: puts, Deletes: batch.Delete, Expect: expect, NoCreate: true})
	if err != nil {
		return err
	}
	if len(batch.Delete) > 0 {
		x.w.Header()["Oaas-Deleted"] = []string{strconv.Itoa(written.Deleted)}
	}
	x.encode(contentJSON, func(buf []byte) []byte {
		buf = append(buf, `{"version":`...)
		buf = strconv.AppendUint(buf, written.Version, 10)
		return append(buf, '}')
	})
	return nil
}

// deleteObject deletes an object. A header reports whether it existed, because clients expect
// status 204 in both cases.
func deleteObject(x *exchange) error {
	t, err := x.target()
	if err != nil {
		return err
	}
	return x.deleteObject(t)
}

func (x *exchange) deleteObject(t odgm.Target) error {
	expect, err := x.expect(t)
	if err != nil {
		return err
	}
	opt, err := x.writeOptions()
	if err != nil {
		return err
	}
	written, err := x.g.grid.Delete(&x.ctx, t, expect, opt)
	if err != nil {
		return err
	}
	x.setPartition(t, written.Ref)
	x.deleted(written.Existed)
	return nil
}
