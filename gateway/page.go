package gateway

import (
	"encoding/base64"
	"net/url"
	"strconv"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// page returns the parameters of a listing.
func (x *exchange) page() (object.Page, error) {
	query, err := queryOf(x.r)
	if err != nil {
		return object.Page{}, err
	}
	page := object.Page{Prefix: query.Get("prefix")}
	limit, err := queryLimit(query)
	if err != nil {
		return page, err
	}
	page.Limit = limit
	if text := query.Get("cursor"); text != "" {
		if page.Cursor, err = decodeCursor(text); err != nil {
			return page, err
		}
	}
	return page, nil
}

// maxRows is the maximum number of rows on a page, as in OaaS-RS. Larger values of the parameter
// limit are reduced to it.
const maxRows = 1000

// previewed limits the entries of each object in a listing of objects.
const previewed = 20

// maxPreview is the largest number of bytes of a value in a listing with the parameter values.
const maxPreview = 4096

// preview returns the parameter values of a listing: the number of bytes after which values are
// cut. It is -1 without the parameter.
func (x *exchange) preview() (int, error) {
	text := x.r.URL.Query().Get("values")
	if text == "" {
		return -1, nil
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, fault.New(fault.InvalidArgument, "parameter values: %q is not a number of bytes", text)
	}
	return int(min(n, maxPreview)), nil
}

// appendEntries appends a list of entries. With a preview of 0 or more bytes, values are cut, and
// size is the length of the whole value.
func appendEntries(buf []byte, entries []object.Entry, preview int) []byte {
	buf = append(buf, '[')
	for i, e := range entries {
		if i > 0 {
			buf = append(buf, ',')
		}
		size := max(len(e.Data), e.Size)
		if preview >= 0 {
			e.Data = e.Data[:min(len(e.Data), preview)]
		}
		buf = appendEntryJSON(buf, &e)
		if preview >= 0 {
			buf = append(buf[:len(buf)-1], `,"size":`...)
			buf = append(strconv.AppendInt(buf, int64(size), 10), '}')
		}
	}
	return append(buf, ']')
}

func queryLimit(query url.Values) (int, error) {
	text := query.Get("limit")
	if text == "" {
		return object.DefaultLimit, nil
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, fault.New(fault.InvalidArgument, "parameter limit: %q is not a number of rows", text)
	}
	if n == 0 {
		return object.DefaultLimit, nil
	}
	return int(min(n, maxRows)), nil
}

// decodeCursor decodes the cursor of a listing. The error names the first invalid character.
func decodeCursor(text string) ([]byte, error) {
	cursor, err := base64.RawURLEncoding.DecodeString(text)
	if err == nil {
		return cursor, nil
	}
	for i := range len(text) {
		c := text[i]
		if (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' {
			return nil, fault.New(fault.InvalidArgument, "invalid cursor encoding: Invalid symbol %d, offset %d.", c, i)
		}
	}
	return nil, fault.New(fault.InvalidArgument, "invalid cursor encoding: Invalid input length or padding.")
}

// appendNext completes a listing. next is nil on the last page.
func appendNext(buf, next []byte) []byte {
	if next != nil {
		buf = append(buf, `,"next_cursor":"`...)
		buf = append(encodeCursor(buf, next), '"')
	}
	return append(buf, '}')
}

func encodeCursor(dst, cursor []byte) []byte { return base64.RawURLEncoding.AppendEncode(dst, cursor) }
