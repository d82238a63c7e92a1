package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm"
)

const objects = "/api/class/example.record/0/objects"

func protoOf(t *testing.T, m proto.Message) string {
	t.Helper()
	raw, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

func TestObjectsInProtobuf(t *testing.T) {
	r := newRig(t, rigOptions{})
	object := "o2"
	in := &oprc.ObjData{
		Metadata: &oprc.ObjMeta{ClsId: "ignored", PartitionId: 9, ObjectId: &object},
		Event: &oprc.ObjectEvent{FuncTrigger: map[string]*oprc.FuncTrigger{
			"mecho": {OnError: []*oprc.TriggerTarget{{ClsId: "example.record", PartitionId: 1, FnId: "echo", ReqOptions: map[string]string{"a": "b"}, ObjectId: &object}}},
		}},
		Entries: map[string]*oprc.ValData{"a": {Data: []byte{0, 255}}, "m": {Data: []byte("map"), Type: oprc.ValType_VAL_TYPE_CRDT_MAP}, "empty": {}},
	}
	for _, contentType := range []string{typeProtobuf, typeOctets, ""} {
		path := objects + "/proto"
		headers := []string{}
		if contentType != "" {
			headers = append(headers, "Content-Type: "+contentType)
		}
		r.must(http.StatusOK, http.MethodPut, path, protoOf(t, in), headers...)
		got := r.must(http.StatusOK, http.MethodGet, path, "")
		if ct := got.header.Get("Content-Type"); ct != typeProtobuf {
			t.Errorf("content type %q", ct)
		}
		out := &oprc.ObjData{}
		if err := proto.Unmarshal([]byte(got.body), out); err != nil {
			t.Fatal(err)
		}
		want := proto.CloneOf(in)
		id := "proto"
		want.Metadata = &oprc.ObjMeta{ClsId: "example.record", ObjectId: &id}
		if !proto.Equal(out, want) {
			t.Errorf("with type %q: got %v, want %v", contentType, out, want)
		}
	}
	partition1 := "/api/class/example.record/1/objects/p"
	r.must(http.StatusOK, http.MethodPut, partition1, `{"entries":{}}`, jsonBody)
	out := &oprc.ObjData{}
	if err := proto.Unmarshal([]byte(r.must(http.StatusOK, http.MethodGet, partition1, "").body), out); err != nil {
		t.Fatal(err)
	}
	if out.GetMetadata().GetPartitionId() != 1 || len(out.GetEntries()) != 0 {
		t.Errorf("got %v", out)
	}
}

// TestNumberedEntries checks requests of clients that use the older generation of messages.
func TestNumberedEntries(t *testing.T) {
	r := newRig(t, rigOptions{})
	in := &oprc.ObjData{NumericEntries: map[uint32]*oprc.ValData{7: {Data: []byte("x")}}}
	r.must(http.StatusOK, http.MethodPut, objects+"/o", protoOf(t, in), "Content-Type: "+typeProtobuf)
	if got := r.must(http.StatusOK, http.MethodGet, objects+"/o/entries/7", ""); got.body != "x" {
		t.Errorf("got %q", got.body)
	}
}

func TestMergedAndBatchedWrites(t *testing.T) {
	r := newRig(t, rigOptions{persistent: true})
	path := objects + "/o"
	r.must(http.StatusOK, http.MethodPut, path, `{"entries":{"a":{"data":"MQ==","type":0},"b":{"data":"Mg==","type":0}}}`, jsonBody)
	merged := r.must(http.StatusOK, http.MethodPost, path+"/merge", `{"entries":{"c":{"data":"Mw==","type":0}}}`, jsonBody, acceptJSON)
	for _, key := range []string{`"a":`, `"b":`, `"c":`} {
		if !strings.Contains(merged.body, key) {
			t.Errorf("merged object lacks %s: %s", key, merged.body)
		}
	}
	if tag := merged.header.Get("Etag"); tag != `"2"` {
		t.Errorf("ETag %s", tag)
	}
	batch := r.must(http.StatusOK, http.MethodPatch, path,
		`{"set":{"a":{"data":"OQ==","type":0}},"delete":["b"],"expected_version":2}`, jsonBody)
	if batch.body != `{"version":3}` || batch.header.Get("Oaas-Object-Version") != "3" || batch.header.Get("Oaas-Deleted") != "1" {
		t.Errorf("batch: %s %v", batch.body, batch.header)
	}
	request := &oprc.BatchSetValuesRequest{Values: map[string]*oprc.ValData{"z": {Data: []byte("z")}}, DeleteKeys: []string{"c"}, ExpectedObjectVersion: new(uint64(3))}
	batch = r.must(http.StatusOK, http.MethodPatch, path, protoOf(t, request), "Content-Type: "+typeProtobuf)
	if batch.body != `{"version":4}` {
		t.Errorf("batch in protobuf: %s", batch.body)
	}
	got := r.must(http.StatusOK, http.MethodGet, path, "", acceptJSON)
	if !strings.HasSuffix(got.body, `"entries":{"a":{"data":"OQ==","type":0},"z":{"data":"eg==","type":0}}}`) {
		t.Errorf("object: %s", got.body)
	}
}

func TestPreconditions(t *testing.T) {
	r := newRig(t, rigOptions{persistent: true})
	path := objects + "/cas"
	const body = `{"entries":{"a":{"data":"MQ==","type":0}}}`
	steps := []struct {
		method, path, body string
		header             string
		status             int
		code, tag          string
	}{
		{http.MethodPut, path, body, "If-Match: *", 412, "NO_OBJECT", ""},
		{http.MethodPut, path, body, `If-Match: "0"`, 412, "NO_OBJECT", ""},
		{http.MethodPut, path, body, "If-None-Match: *", 200, "", `"1"`},
		{http.MethodPut, path, body, "If-None-Match: *", 412, "VERSION_MISMATCH", ""},
		{http.MethodPut, path, body, `If-Match: "1"`, 200, "", `"2"`},
		{http.MethodPut, path, body, `If-Match: "1"`, 412, "VERSION_MISMATCH", ""},
		{http.MethodPatch, path, `{"set":{"b":{"data":"","type":0}},"expected_version":1}`, "X: x", 409, "VERSION_MISMATCH", ""},
		{http.MethodPatch, path, `{"set":{"b":{"data":"","type":0}}}`, `If-Match: "2"`, 200, "", `"3"`},
		{http.MethodPatch, path, `{"set":{"b":{"data":"","type":0}}}`, `If-Match: "2"`, 412, "VERSION_MISMATCH", ""},
		{http.MethodPut, path + "/entries/e", "raw", `If-Match: "3"`, 200, "", `"4"`},
		{http.MethodPut, path + "/entries/e", "raw", `If-Match: "3"`, 412, "VERSION_MISMATCH", ""},
		{http.MethodDelete, path + "/entries/e", "", `If-Match: "3"`, 412, "VERSION_MISMATCH", ""},
		{http.MethodDelete, path + "/entries/e", "", `If-Match: "4"`, 204, "", `"5"`},
		{http.MethodGet, path, "", `If-None-Match: "5"`, 200, "", `"5-protobuf"`}, // is that of the object in JSON
		{http.MethodGet, path, "", `If-None-Match: "a,b", W/"5-protobuf"`, 304, "", `"5-protobuf"`},
		{http.MethodGet, path, "", `If-None-Match: "4", W/"3"`, 200, "", `"5-protobuf"`},
		{http.MethodGet, path + "/entries/a", "", `If-None-Match: "4", "5"`, 304, "", `"5"`},
		{http.MethodDelete, path, "", `If-Match: "4"`, 412, "VERSION_MISMATCH", ""},
		{http.MethodDelete, path, "", `If-Match: W/"5"`, 412, "VERSION_MISMATCH", ""},
		{http.MethodDelete, path, "", `If-Match: "5a", "x,5"`, 412, "VERSION_MISMATCH", ""},
		{http.MethodDelete, path, "", `If-Match: "3", "4"`, 412, "VERSION_MISMATCH", ""},
		{http.MethodPut, path, body, `If-Match: 5`, 200, "", `"6"`},
		{http.MethodPut, path, body, `If-Match: "9", W/"1", "6-protobuf", "theirs"`, 200, "", `"7"`},
		{http.MethodDelete, path, "", `If-Match: "6", "7"`, 204, "", ""},
		{http.MethodDelete, path, "", `If-Match: "6", "7"`, 412, "NO_OBJECT", ""},
		{http.MethodDelete, path, "", `If-Match: *`, 412, "NO_OBJECT", ""},
		{http.MethodDelete, path, "", "X: x", 204, "", ""},
	}
	for i, s := range steps {
		before := r.dump()
		got := r.do(s.method, s.path, s.body, s.header, jsonBody)
		if got.status != s.status || got.code() != s.code || got.header.Get("Etag") != s.tag {
			t.Errorf("step %d, %s %s with %s: got %d %s %s %s, want %d %s %s", i, s.method, s.path, s.header,
				got.status, got.code(), got.header.Get("Etag"), got.body, s.status, s.code, s.tag)
		}
		if s.code != "" && r.dump() != before {
			t.Errorf("step %d changed the store", i)
		}
	}
}

// TestPartsOfValuesAreRefused resumes an upload, as curl -C does. The rest of the value must not
// replace it.
func TestPartsOfValuesAreRefused(t *testing.T) {
	r := newRig(t, rigOptions{})
	path := objects + "/o/entries/a"
	r.must(http.StatusOK, http.MethodPut, path, "01234")
	got := r.must(http.StatusBadRequest, http.MethodPut, path, "56789", "Content-Range: bytes 5-9/10")
	if !strings.Contains(got.body, "Content-Range") {
		t.Errorf("got %s", got.body)
	}
	if got := r.must(http.StatusOK, http.MethodGet, path, "").body; got != "01234" {
		t.Errorf("the value is %q", got)
	}
}

// TestTagsOfAnEarlierLife writes to an object of a class in memory with the tag of another object,
// which had the same id and version before the class lost its objects.
func TestTagsOfAnEarlierLife(t *testing.T) {
	r := newRig(t, rigOptions{})
	class := r.grid.Classes()[0]
	path := objects + "/o"
	write := func(status int, header string) answer {
		t.Helper()
		return r.must(status, http.MethodPut, path+"/entries/a", "x", header)
	}
	before := write(http.StatusOK, "If-None-Match: *").header
	read := r.must(http.StatusOK, http.MethodGet, path, "").header.Get("Etag")
	r.remove(class.Name)
	r.add(class)
	after := write(http.StatusOK, "If-None-Match: *").header
	if before.Get("Oaas-Object-Version") != "1" || after.Get("Oaas-Object-Version") != "1" {
		t.Fatalf("the versions are not equal: %v, %v", before, after)
	}
	for _, old := range []string{before.Get("Etag"), read, read + ", " + before.Get("Etag")} {
		if got := write(http.StatusPreconditionFailed, "If-Match: "+old); got.code() != "VERSION_MISMATCH" {
			t.Errorf("tag %s: %s", old, got.body)
		}
		r.must(http.StatusPreconditionFailed, http.MethodDelete, path, "", "If-Match: "+old)
		r.must(http.StatusOK, http.MethodGet, path, "", "If-None-Match: "+old)
	}
	write(http.StatusOK, "If-Match: "+after.Get("Etag"))
	read = r.must(http.StatusOK, http.MethodGet, path, "").header.Get("Etag")
	r.must(http.StatusNotModified, http.MethodGet, path, "", "If-None-Match: "+read)
	write(http.StatusOK, "If-Match: "+before.Get("Etag")+", "+read)
	write(http.StatusOK, `If-Match: "3"`) // a version is not that of a life
}

func TestDeletingTellsWhatWasThere(t *testing.T) {
	r := newRig(t, rigOptions{})
	for _, id := range []string{"43", "text"} {
		path := objects + "/" + id
		r.must(http.StatusOK, http.MethodPut, path+"/entries/a", "x")
		for _, existed := range []string{"true", "false"} {
			if got := r.must(http.StatusNoContent, http.MethodDelete, path+"/entries/a", ""); got.header.Get("Oaas-Existed") != existed {
				t.Errorf("entry of %s: %v, want existed %s", id, got.header, existed)
			}
		}
		for _, existed := range []string{"true", "false"} {
			if got := r.must(http.StatusNoContent, http.MethodDelete, path, ""); got.header.Get("Oaas-Existed") != existed {
				t.Errorf("object %s: %v, want existed %s", id, got.header, existed)
			}
		}
		if got := r.must(http.StatusNoContent, http.MethodDelete, path+"/entries/a", ""); got.header.Get("Oaas-Existed") != "false" {
			t.Errorf("entry of the deleted %s: %v", id, got.header)
		}
		r.must(http.StatusNotFound, http.MethodGet, path, "")
	}
}

// TestFormsHaveTags checks that caches can tell the representations of an address apart.
func TestFormsHaveTags(t *testing.T) {
	r := newRig(t, rigOptions{persistent: true})
	r.must(http.StatusOK, http.MethodPut, objects+"/o/entries/a", "1")
	for path, tags := range map[string]map[string]string{
		objects + "/o":           {typeJSON: `"1"`, "*/*": `"1"`, typeProtobuf: `"1-protobuf"`},
		objects + "/o/entries/a": {typeOctets: `"1"`, "*/*": `"1"`, typeJSON: `"1-json"`, typeProtobuf: `"1-protobuf"`},
	} {
		for accept, want := range tags {
			got := r.must(http.StatusOK, http.MethodGet, path, "", "Accept: "+accept)
			if got.header.Get("Etag") != want || !strings.HasPrefix(got.header.Get("Vary"), "Accept") || got.header.Get("Oaas-Object-Version") != "1" {
				t.Errorf("%s as %s: %v, want the tag %s", path, accept, got.header, want)
			}
			r.must(http.StatusNotModified, http.MethodGet, path, "", "Accept: "+accept, "If-None-Match: "+want)
		}
	}
}

func TestEntries(t *testing.T) {
	r := newRig(t, rigOptions{persistent: true})
	path := objects + "/o/entries"
	r.must(http.StatusOK, http.MethodPut, path+"/k.1", "\x00raw\xff", "Content-Type: image/png")
	r.must(http.StatusOK, http.MethodPut, path+"/k.2?type=1", "map")
	r.must(http.StatusOK, http.MethodPut, path+"/other", "")
	got := r.must(http.StatusOK, http.MethodGet, path+"/K.1", "", "Accept: */*")
	if got.body != "\x00raw\xff" || got.header.Get("Content-Type") != typeOctets || got.header.Get("Oaas-Entry-Version") != "1" || got.header.Get("Etag") != `"3"` {
		t.Errorf("raw entry: %q %v", got.body, got.header)
	}
	got = r.must(http.StatusOK, http.MethodGet, path+"/k.2", "", acceptJSON)
	if got.body != `{"key":"k.2","data":"bWFw","type":1,"version":2,"object_version":3}` {
		t.Errorf("entry as JSON: %s", got.body)
	}
	value := &oprc.ValueResponse{}
	got = r.must(http.StatusOK, http.MethodGet, path+"/k.2", "", "Accept: "+typeProtobuf)
	if err := proto.Unmarshal([]byte(got.body), value); err != nil {
		t.Fatal(err)
	}
	if string(value.GetValue().GetData()) != "map" || value.GetObjectVersion() != 3 || value.GetKey() != "k.2" || value.GetValue().GetType() != 1 {
		t.Errorf("entry as protobuf: %v", value)
	}
	page := r.must(http.StatusOK, http.MethodGet, path+"?prefix=k.&limit=1", "")
	var listed struct {
		Entries []struct {
			Key     string
			Data    []byte
			Type    int
			Version uint64
		}
		Version uint64
		Next    string `json:"next_cursor"`
	}
	if err := json.Unmarshal([]byte(page.body), &listed); err != nil {
		t.Fatal(err)
	}
	if len(listed.Entries) != 1 || listed.Entries[0].Key != "k.1" || string(listed.Entries[0].Data) != "\x00raw\xff" || listed.Version != 3 || listed.Next == "" {
		t.Errorf("first page: %s", page.body)
	}
	page = r.must(http.StatusOK, http.MethodGet, path+"?prefix=k.&cursor="+listed.Next, "")
	if page.body != `{"entries":[{"key":"k.2","data":"bWFw","type":1,"version":2}],"version":3}` {
		t.Errorf("second page: %s", page.body)
	}
}

func TestListingPagesThroughEverything(t *testing.T) {
	r := newRig(t, rigOptions{})
	want := map[string]bool{}
	for i := range 25 {
		id := "o" + string(rune('a'+i))
		want[id] = true
		r.must(http.StatusOK, http.MethodPut, "/api/class/example.record/_/objects/"+id, `{"entries":{}}`, jsonBody)
	}
	got := map[string]bool{}
	for cursor, pages := "", 0; ; pages++ {
		page := r.must(http.StatusOK, http.MethodGet, "/api/class/example.record/_/objects?limit=7&cursor="+cursor, "")
		var listed struct {
			Objects []struct {
				ID string `json:"object_id"`
			}
			Next string `json:"next_cursor"`
		}
		if err := json.Unmarshal([]byte(page.body), &listed); err != nil {
			t.Fatal(err)
		}
		for _, o := range listed.Objects {
			if got[o.ID] {
				t.Errorf("%s is listed twice", o.ID)
			}
			got[o.ID] = true
		}
		if cursor = listed.Next; cursor == "" {
			break
		}
		if pages > 25 {
			t.Fatal("the listing does not end")
		}
	}
	if len(got) != len(want) {
		t.Errorf("listed %d objects of %d", len(got), len(want))
	}
}

// A list of all objects can begin anywhere, in one partition or in all of them.
func TestListingSkips(t *testing.T) {
	for _, persistent := range []bool{false, true} {
		r := newRig(t, rigOptions{persistent: persistent})
		for i := range 25 {
			r.must(http.StatusOK, http.MethodPut, fmt.Sprintf("/api/class/example.record/_/objects/o%02d", i), `{"entries":{}}`, jsonBody)
		}
		for _, partition := range []string{"_", "0", "1"} {
			path := "/api/class/example.record/" + partition + "/objects?limit=3"
			idsOf := func(page string) (ids []string, next string) {
				var listed struct {
					Objects []struct {
						ID string `json:"object_id"`
					}
					Next string `json:"next_cursor"`
				}
				if err := json.Unmarshal([]byte(page), &listed); err != nil {
					t.Fatal(err)
				}
				for _, o := range listed.Objects {
					ids = append(ids, o.ID)
				}
				return ids, listed.Next
			}
			var all []string
			for ids, next := idsOf(r.must(http.StatusOK, http.MethodGet, path, "").body); ; ids, next = idsOf(r.must(http.StatusOK, http.MethodGet, path+"&cursor="+next, "").body) {
				if all = append(all, ids...); next == "" {
					break
				}
			}
			for row := 3; row < len(all); row++ {
				_, next := idsOf(r.must(http.StatusOK, http.MethodGet, fmt.Sprintf("%s&skip=%d", path, row-3), "").body)
				if got := r.must(http.StatusOK, http.MethodGet, path+"&row=true&cursor="+next, "").body; !strings.Contains(got+",", fmt.Sprintf(`],"row":%d`, row)) {
					t.Errorf("partition %s: the page at row %d is %s", partition, row, got)
				}
			}
			for n := range len(all) + 2 {
				want := all[min(n, len(all)):min(n+3, len(all))]
				got, next := idsOf(r.must(http.StatusOK, http.MethodGet, fmt.Sprintf("%s&skip=%d", path, n), "").body)
				if !slices.Equal(got, want) || (next != "") != (n+3 < len(all)) {
					t.Errorf("partition %s without the first %d of %d: %v, next %q; want %v", partition, n, len(all), got, next, want)
				}
			}
		}
		for _, query := range []string{"row=true&skip=1", "row=true&where=id%3D%3D'o01'", "row=true&count=true"} {
			if got := r.do(http.MethodGet, "/api/class/example.record/_/objects?"+query, ""); got.status != 400 || !strings.Contains(got.body, "parameter row") {
				t.Errorf("%s: %d %s", query, got.status, got.body)
			}
		}
		for _, query := range []string{"skip=x", "skip=1&prefix=o", "skip=1&where=id%3D%3D'o01'", "skip=1&cursor=AAA", "skip=1&sort=id", "skip=1&count=true"} {
			if got := r.do(http.MethodGet, "/api/class/example.record/_/objects?"+query, ""); got.status != 400 || !strings.Contains(got.body, "parameter skip") {
				t.Errorf("%s: %d %s", query, got.status, got.body)
			}
		}
	}
}

func TestPathsOfObjects(t *testing.T) {
	r := newRig(t, rigOptions{persistent: true})
	r.must(http.StatusOK, http.MethodPut, objects+"/A%3ab%2Dc", `{"entries":{}}`, jsonBody)
	r.must(http.StatusOK, http.MethodGet, objects+"/a:b-c", "", acceptJSON)
	for _, id := range []string{"a%2Fb", "a%20b", "%C3%A9", "a+b", strings.Repeat("x", 161), "a%00b", "%FF"} {
		if got := r.do(http.MethodGet, objects+"/"+id, ""); got.status != 400 || got.code() != "INVALID_OBJECT_ID" {
			t.Errorf("id %q: %d %s", id, got.status, got.body)
		}
	}
	any := "/api/class/example.record/_/objects/somewhere"
	put := r.must(http.StatusOK, http.MethodPut, any, `{"entries":{}}`, jsonBody)
	partition := put.header.Get("Oaas-Partition")
	if want := odgm.PartitionOf("somewhere", 2); partition != string('0'+rune(want)) {
		t.Errorf("partition %q, want %d", partition, want)
	}
	r.must(http.StatusOK, http.MethodGet, "/api/class/example.record/"+partition+"/objects/SomeWhere", "")
	head := r.must(http.StatusOK, http.MethodHead, any, "")
	if head.body != "" || head.header.Get("Etag") != `"0-protobuf"` || head.header.Get("Content-Type") != typeProtobuf || head.header.Get("Content-Length") != "" {
		t.Errorf("HEAD: %q %v", head.body, head.header)
	}
	if head = r.must(http.StatusOK, http.MethodHead, any, "", acceptJSON); head.header.Get("Content-Type") != typeJSON {
		t.Errorf("HEAD as JSON: %v", head.header)
	}
	if got := r.do(http.MethodHead, any+"x", ""); got.status != 404 || got.code() != "NO_OBJECT" {
		t.Errorf("HEAD of nothing: %d %v", got.status, got.header)
	}
}

// With the parameter values, listings have the beginnings of values and their sizes, so that a
// large one does not travel to be looked at.
func TestListingsCutValues(t *testing.T) {
	r := newRig(t, rigOptions{})
	long := strings.Repeat("x", 5000)
	r.must(http.StatusOK, http.MethodPut, objects+"/o1/entries/a", "12345")
	r.must(http.StatusOK, http.MethodPut, objects+"/o1/entries/b", long)
	r.must(http.StatusOK, http.MethodPut, objects+"/o2", `{"entries":{}}`, jsonBody)
	cut := `[{"key":"a","data":"MTIz","type":0,"version":1,"size":5},{"key":"b","data":"eHh4","type":0,"version":2,"size":5000}]`
	for path, want := range map[string]string{
		objects + "?values=3": `{"objects":[{"object_id":"o1","version":2,"entry_count":2,"entries":` + cut +
			`},{"object_id":"o2","version":0,"entry_count":0,"entries":[]}]}`,
		objects + "/o1/entries?values=3":         `{"entries":` + cut + `,"version":2}`,
		objects + "/o1/entries?values=0&limit=1": `{"entries":[{"key":"a","data":"","type":0,"version":1,"size":5}],"version":2,"next_cursor":"Yg"}`,
	} {
		if got := r.must(http.StatusOK, http.MethodGet, path, "").body; got != want {
			t.Errorf("%s:\n got %s\nwant %s", path, got, want)
		}
	}
	if got := r.must(http.StatusOK, http.MethodGet, objects+"/o1/entries?values=99999", "").body; strings.Count(got, "eHh4") != maxPreview/3 {
		t.Errorf("a long value has %d bytes", len(got))
	}
	r.must(http.StatusBadRequest, http.MethodGet, objects+"?values=many", "")

	// The grid sends only what is shown: whole values would not fit into one page.
	for _, key := range []string{"a", "b", "c"} {
		r.must(http.StatusOK, http.MethodPut, objects+"/large/entries/"+key, strings.Repeat("x", 4<<20))
	}
	if got := r.must(http.StatusOK, http.MethodGet, objects+"/large/entries?values=3", "").body; strings.Count(got, `"data":"eHh4"`) != 3 || strings.Count(got, `"size":4194304}`) != 3 {
		t.Errorf("large values: %s", got)
	}
	// Two objects with one id are in both partitions, one of which is not that of the hash.
	for partition, value := range []string{"YQ==", "Yg=="} {
		path := fmt.Sprintf("/api/class/example.record/%d/objects/o3", partition)
		r.must(http.StatusOK, http.MethodPut, path, `{"entries":{"a":{"data":"`+value+`","type":0}}}`, jsonBody)
	}
	for path, want := range map[string]string{"_": "YQ== Yg==", "0": "YQ==", "1": "Yg=="} {
		body := r.must(http.StatusOK, http.MethodGet, "/api/class/example.record/"+path+"/objects?values=9&prefix=o3", "").body
		var values []string
		for _, part := range strings.Split(body, `"data":"`)[1:] {
			values = append(values, part[:4])
		}
		if got := strings.Join(values, " "); got != want {
			t.Errorf("values in partition %s: %s, want %s: %s", path, got, want, body)
		}
	}
}
