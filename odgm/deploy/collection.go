package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/container"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
)

// Collection is a class as OaaS-RS describes it: CreateCollectionRequest in its JSON, of which
// unknown fields are ignored.
type Collection struct {
	Name        string            `json:"name"`
	Partitions  int               `json:"partition_count"`
	Replicas    int               `json:"replica_count"`
	ShardType   string            `json:"shard_type"`
	Options     map[string]string `json:"options"`
	Invocations *struct {
		Routes   map[string]Route `json:"fn_routes"`
		Disabled []string         `json:"disabled_fn"`
	} `json:"invocations"`
	Assignments []Assignment `json:"shard_assignments"`
}

// Assignment lists the nodes that hold the shards of a partition.
type Assignment struct {
	Primary  *uint64  `json:"primary"`
	Replicas []uint64 `json:"replica"`
}

// Route describes where a method runs.
type Route struct {
	URL       string  `json:"url"`
	Stateless bool    `json:"stateless"`
	ModuleURL *string `json:"wasm_module_url"`
}

// Collections are those of the variable ODGM_COLLECTION.
type Collections []Collection

// Set implements flag.Value.
func (l *Collections) Set(text string) error {
	*l = nil
	if err := json.Unmarshal([]byte(text), l); err != nil {
		return fmt.Errorf("want a JSON array of collections: %w", err)
	}
	there := map[string]bool{}
	for _, c := range *l {
		if c.Name == "" {
			return errors.New("a collection has no name")
		}
		if there[c.Name] {
			return fmt.Errorf("duplicate collection %s", c.Name)
		}
		there[c.Name] = true
	}
	return nil
}

func (l *Collections) String() string { return strings.Join(l.Names(), ",") }

// Names returns the names of the classes.
func (l Collections) Names() []string {
	var names []string
	for _, c := range l {
		names = append(names, c.Name)
	}
	return names
}

// Dir returns the first storage_path of a collection, or "".
func (l Collections) Dir() string {
	for _, c := range l {
		if path := c.Options["storage_path"]; path != "" {
			return path
		}
	}
	return ""
}

// Classes returns the classes of the collections. If values is true, their changes contain the new
// values.
func (l Collections) Classes(values bool) ([]odgm.Class, error) {
	containers := container.NewTransport()
	var all []odgm.Class
	for i := range l {
		class, err := l[i].class(containers)
		if err != nil {
			return nil, fmt.Errorf("ODGM_COLLECTION: collection %s: %w", l[i].Name, err)
		}
		class.Changes.Values = class.Changes.Values || values
		all = append(all, class)
	}
	return all, nil
}

// class returns the class of a collection: its functions are containers of OaaS-RS.
func (c *Collection) class(containers http.RoundTripper) (odgm.Class, error) {
	class := odgm.Class{
		Name: c.Name, Package: c.Name[:max(strings.LastIndexByte(c.Name, '.'), 0)], Partitions: c.Partitions, Engine: backend.Memory,
		Methods: map[string]call.Method{}, Disabled: map[string]bool{},
	}
	switch c.Options["storage_backend"] {
	case "", "memory", "skiplist":
	case "fjall", backend.Pebble:
		class.Engine = backend.Pebble
	case backend.Bbolt:
		class.Engine = backend.Bbolt
	default:
		return class, fmt.Errorf("option storage_backend %q: want memory, fjall, pebble or bbolt", c.Options["storage_backend"])
	}
	switch c.ShardType {
	case "", "none", "basic", "single", "mst", "raft":
	default:
		return class, fmt.Errorf("shard_type %q: want none, basic, mst or raft", c.ShardType)
	}
	class.Changes.Values = c.Options["ws_event_include_values"] == "true"
	if text, given := c.Options["zenoh_event_publish"]; given {
		on := text == "true"
		class.Publish.On = &on
	}
	class.Publish.Locality = c.Options["zenoh_event_locality"]
	if c.Invocations == nil {
		return class, nil
	}
	for name, route := range c.Invocations.Routes {
		if route.ModuleURL != nil || strings.HasPrefix(route.URL, "wasm:") {
			return class, fmt.Errorf("method %s: the WebAssembly modules of OaaS-RS are components, which are not supported; use a module of WASI preview 1 in a package file (--package)", name)
		}
		class.Methods[name] = call.Method{
			Name: name, Function: name, Stateless: route.Stateless, Container: true, URL: route.URL, Transport: containers, Timeout: container.DefaultTimeout,
		}
	}
	for _, name := range c.Invocations.Disabled {
		class.Disabled[name] = true
	}
	return class, nil
}

// ignored returns the fields, with their values, that request more copies of the data than the
// single one that this process keeps.
func (c *Collection) ignored() []string {
	var fields []string
	if c.Replicas > 1 {
		fields = append(fields, fmt.Sprintf("replica_count=%d", c.Replicas))
	}
	if c.ShardType == "raft" || c.ShardType == "mst" {
		fields = append(fields, "shard_type="+c.ShardType)
	}
	var nodes []uint64
	for _, a := range c.Assignments {
		nodes = append(nodes, a.Replicas...)
		if a.Primary != nil {
			nodes = append(nodes, *a.Primary)
		}
	}
	slices.Sort(nodes)
	if nodes = slices.Compact(nodes); len(nodes) > 1 {
		fields = append(fields, fmt.Sprintf("shard_assignments to nodes %v", nodes))
	}
	return fields
}

// Warn logs the collections that request replication, for a process without other members.
func (l Collections) Warn(log *slog.Logger) {
	for i := range l {
		if fields := l[i].ignored(); len(fields) > 0 {
			log.Warn("ODGM_COLLECTION requests replication, which needs --members: this process has the only copy of each partition",
				"collection", l[i].Name, "ignored", strings.Join(fields, ", "))
		}
	}
}
