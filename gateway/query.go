package gateway

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// The parameters of a listing that select objects by their state, and those that ask for numbers
// about them instead.
var (
	queryParams   = []string{"where", "sort", "fields"}
	summaryParams = []string{"count", "sum", "avg", "min", "max", "group"}
)

// listingParams are the parameters of a listing. It ignores others.
var listingParams = slices.Concat(queryParams, []string{"count", "group", "prefix", "limit", "cursor", "skip", "row", "values"})

// checkNames refuses a parameter that differs from a known one by a letter. It would be ignored like
// all others, so that the answer had more than meant, or the present instead of the past.
func checkNames(query url.Values, known ...string) error {
	for name := range query {
		if i := slices.IndexFunc(known, func(k string) bool { return k != name && almost(k, name) }); i >= 0 && !slices.Contains(known, name) {
			return fault.New(fault.InvalidArgument, "parameter %q is unknown; did you mean %q?", name, known[i])
		}
	}
	return nil
}

// almost reports whether two names differ by one letter at most, or by two that have changed places.
func almost(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}

func hasAny(query url.Values, names []string) bool {
	return slices.ContainsFunc(names, query.Has)
}

// queryOf returns the parameters of a request. Go leaves out those that it cannot read, such as the
// condition n % 2 == 0, and what is left would select more objects than meant.
func queryOf(r *http.Request) (url.Values, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidURL, err, "the parameters cannot be read (want %%25 for %% and %%3B for ; in the address)")
	}
	return query, nil
}

// listOf returns the values of a parameter, which are separated by commas.
func listOf(query url.Values, name string) (values []string) {
	for _, text := range query[name] {
		for value := range strings.SplitSeq(text, ",") {
			if value = strings.TrimSpace(value); value != "" {
				values = append(values, value)
			}
		}
	}
	return values
}

// whereOf returns the condition in a request. In an address, & and && end it unless they are encoded;
// what is left would select more objects than meant. The rest of the condition shows as a parameter
// whose name is none or, if the request can only have some others, as an unknown one.
func whereOf(r *http.Request, others ...string) (string, error) {
	_, after, _ := strings.Cut("&"+r.URL.RawQuery, "&where=")
	if _, rest, _ := strings.Cut(after, "&"); strings.HasPrefix(rest, "&") {
		return "", fault.New(fault.InvalidArgument, "parameter where: it ends at && in the address; want %%26%%26 there")
	}
	query, err := queryOf(r)
	if err != nil {
		return "", err
	}
	for name := range query {
		unknown := len(others) > 0 && !slices.Contains(others, name)
		if name != "where" && query.Has("where") && (unknown || strings.ContainsAny(name, "!<>=()\"' ")) {
			return "", fault.New(fault.InvalidArgument, "parameter %q is unknown; if it belongs to the condition in where, want %%26 for & in the address", name)
		}
	}
	return query.Get("where"), nil
}

// found is a page of a listing.
type found struct {
	metas []object.Meta
	next  []byte
	// fields has the selected entries of each object as JSON; it is nil without the parameter
	// fields.
	fields []json.RawMessage
}

// query returns a page of the objects that match.
func (x *exchange) query(from odgm.Reads, partition int, page object.Page) (found, error) {
	where, err := whereOf(x.r)
	if err != nil {
		return found{}, err
	}
	query := x.r.URL.Query()
	q := odgm.Query{Where: where, Prefix: page.Prefix, Sort: listOf(query, "sort"), Fields: listOf(query, "fields"), Limit: page.Limit, Cursor: page.Cursor}
	if n, err := strconv.ParseUint(query.Get("limit"), 10, 31); err == nil && n > 0 { // more than a listing has
		q.Limit = int(n)
	}
	objects, next, err := from.Query(&x.ctx, x.param("cls"), partition, q)
	if err != nil {
		return found{}, err
	}
	list := found{metas: make([]object.Meta, len(objects)), next: next}
	if query.Has("fields") {
		list.fields = make([]json.RawMessage, len(objects))
	}
	for i := range objects {
		list.metas[i] = objects[i].Meta
		if list.fields != nil {
			list.fields[i] = device.AppendJSON(nil, objects[i].State)
		}
	}
	return list, nil
}

// groupDocument has numbers about a group of objects.
type groupDocument struct {
	Group map[string]json.RawMessage `json:"group,omitempty"`
	Count *uint64                    `json:"count,omitempty"`
	Sum   map[string]json.RawMessage `json:"sum,omitempty"`
	Avg   map[string]json.RawMessage `json:"avg,omitempty"`
	Min   map[string]json.RawMessage `json:"min,omitempty"`
	Max   map[string]json.RawMessage `json:"max,omitempty"`
}

// sendSummary answers with numbers about the objects that match.
func (x *exchange) sendSummary(from odgm.Reads, partition int) error {
	query := x.r.URL.Query()
	for _, name := range []string{"sort", "fields", "values", "cursor", "skip", "row", "limit"} {
		if query.Has(name) {
			return fault.New(fault.InvalidArgument, "parameter %s: it selects objects, but %s asks for numbers about them", name, strings.Join(slices.DeleteFunc(
				slices.Clone(summaryParams), func(name string) bool { return !query.Has(name) }), ", "))
		}
	}
	where, err := whereOf(x.r)
	if err != nil {
		return err
	}
	s := odgm.Summary{Where: where, Prefix: query.Get("prefix"), By: listOf(query, "group")}
	for _, name := range summaryParams[1:5] {
		for _, key := range listOf(query, name) {
			s.Functions = append(s.Functions, odgm.Function{Name: name, Key: key})
		}
	}
	counted := query.Has("count") || len(s.Functions) == 0
	if text := query.Get("count"); text != "" {
		var err error
		if counted, err = strconv.ParseBool(text); err != nil {
			return fault.New(fault.InvalidArgument, "parameter count: %q is not true or false", text)
		}
	}
	if counted {
		s.Functions = append(s.Functions, odgm.Function{Name: "count"})
	}
	groups, err := from.Summarise(&x.ctx, x.param("cls"), partition, s)
	if err != nil {
		return err
	}
	documents := make([]groupDocument, len(groups))
	for i := range groups {
		if err := documents[i].fill(&s, &groups[i]); err != nil {
			return err
		}
	}
	x.setAge()
	return x.sendJSON(http.StatusOK, map[string]any{"groups": documents})
}

func (d *groupDocument) fill(s *odgm.Summary, g *odgm.Group) error {
	for i, key := range s.By {
		set(&d.Group, key, g.By[i])
	}
	for i, f := range s.Functions {
		switch f.Name {
		case "count":
			if err := json.Unmarshal(g.Results[i], &d.Count); err != nil {
				return err
			}
		case "sum":
			set(&d.Sum, f.Key, g.Results[i])
		case "avg":
			set(&d.Avg, f.Key, g.Results[i])
		case "min":
			set(&d.Min, f.Key, g.Results[i])
		case "max":
			set(&d.Max, f.Key, g.Results[i])
		}
	}
	return nil
}

func set(in *map[string]json.RawMessage, key string, value json.RawMessage) {
	if *in == nil {
		*in = map[string]json.RawMessage{}
	}
	(*in)[key] = value
}

// indexDocument describes an index of a class.
type indexDocument struct {
	Entry string `json:"entry"`
	Type  string `json:"type"`
	// Ready reports that queries use the index. It has Done of the Objects.
	Ready   bool   `json:"ready"`
	Done    uint64 `json:"done"`
	Objects uint64 `json:"objects"`
	// Misfits is the number of objects that it lacks because of their values, and Misfit one of
	// them.
	Misfits uint64 `json:"misfits"`
	Misfit  string `json:"misfit,omitempty"`
}

// listIndexes returns the indexes of a class with their progress.
func listIndexes(x *exchange) error {
	from, err := x.reads()
	if err != nil {
		return err
	}
	list, err := from.Indexes(&x.ctx, x.param("cls"))
	if err != nil {
		return err
	}
	documents := make([]indexDocument, len(list))
	for i, index := range list {
		documents[i] = indexDocument(index)
	}
	x.setAge()
	return x.sendJSON(http.StatusOK, map[string]any{"indexes": documents})
}
