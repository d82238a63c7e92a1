package gateway

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// classDocument describes a deployed class.
type classDocument struct {
	Name          string                 `json:"name"`
	Package       string                 `json:"package"`
	Partitions    int                    `json:"partitions"`
	Engine        string                 `json:"engine"`
	Methods       []methodDocument       `json:"methods"`
	Subscriptions []subscriptionDocument `json:"subscriptions"`
	Triggers      int                    `json:"triggers"`
	// Entries are those with a type that every write has to respect.
	Entries []entryTypeDocument `json:"entries,omitempty"`
	// Expiring has the entries that expire after a time, and Expires is that of objects.
	Expiring []expiryDocument `json:"expiring,omitempty"`
	Expires  string           `json:"expires,omitempty"`
	// History is how long it is known what objects were.
	History string `json:"history,omitempty"`
	// Devices is set if objects can be devices.
	Devices *devicesDocument `json:"devices,omitempty"`
}

type devicesDocument struct {
	// OfflineAfter is the time after which a device without a connection counts as offline.
	OfflineAfter string `json:"offline_after,omitempty"`
}

type entryTypeDocument struct {
	Key   string `json:"key"`
	Type  string `json:"type"`
	Index bool   `json:"index"`
}

type expiryDocument struct {
	// Entry is a key, or a prefix that ends with *.
	Entry string `json:"entry"`
	After string `json:"after"`
}

type methodDocument struct {
	Name      string `json:"name"`
	Function  string `json:"function"`
	Stateless bool   `json:"stateless"`
	ReadOnly  bool   `json:"readonly"`
	// Device is true if the device itself runs the method.
	Device  bool   `json:"device,omitempty"`
	Access  string `json:"access"`
	Timeout string `json:"timeout,omitempty"`
	Retries int    `json:"retries"`
}

type subscriptionDocument struct {
	Type       string `json:"type"`
	Source     string `json:"source,omitempty"`
	Method     string `json:"method"`
	Object     string `json:"object,omitempty"`
	ObjectFrom string `json:"object_from,omitempty"`
}

// listClasses returns the deployed classes, sorted by name.
func listClasses(x *exchange) error {
	classes := x.g.grid.Classes()
	documents := make([]classDocument, 0, len(classes))
	for i := range classes {
		if x.describes(&classes[i]) {
			documents = append(documents, describeClass(&classes[i]))
		}
	}
	return x.sendJSON(http.StatusOK, map[string]any{"classes": documents})
}

func describeClass(c *odgm.Class) classDocument {
	d := classDocument{
		Name: c.Name, Package: c.Package, Partitions: c.Partitions, Engine: c.Engine, Triggers: len(c.Triggers),
		Methods: []methodDocument{}, Subscriptions: []subscriptionDocument{},
	}
	for _, name := range slices.Sorted(maps.Keys(c.Methods)) {
		m := c.Methods[name]
		method := methodDocument{Name: name, Function: m.Function, Stateless: m.Stateless, ReadOnly: m.ReadOnly, Device: m.Device, Access: "PUBLIC", Retries: m.Retries}
		if access := c.Access[name]; access != "" {
			method.Access = access
		}
		if m.Timeout > 0 {
			method.Timeout = m.Timeout.String()
		}
		d.Methods = append(d.Methods, method)
	}
	for _, s := range c.Subscriptions {
		d.Subscriptions = append(d.Subscriptions, subscriptionDocument(s))
	}
	for _, e := range c.Entries {
		kind := strings.ToLower(strings.TrimPrefix(e.GetType().String(), "VALUE_TYPE_"))
		d.Entries = append(d.Entries, entryTypeDocument{e.GetKey(), kind, e.GetIndex()})
	}
	for _, e := range c.EntryTTLs {
		d.Expiring = append(d.Expiring, expiryDocument{e.GetEntry(), time.Duration(e.GetTtl()).String()})
	}
	if c.TTL > 0 {
		d.Expires = c.TTL.String()
	}
	if c.Devices != nil {
		d.Devices = &devicesDocument{}
		if c.Devices.OfflineAfter > 0 {
			d.Devices.OfflineAfter = c.Devices.OfflineAfter.String()
		}
	}
	if c.History.Age > 0 {
		d.History = c.History.Age.String()
	}
	return d
}

// triggerDocument describes a trigger that a class declares.
type triggerDocument struct {
	Name      string         `json:"name"`
	On        string         `json:"on"`
	Entry     string         `json:"entry,omitempty"`
	Method    string         `json:"method,omitempty"`
	Condition string         `json:"condition,omitempty"`
	Target    targetDocument `json:"target"`
}

// targetDocument describes the destination of an event: a method or a sink.
type targetDocument struct {
	Class     string            `json:"class,omitempty"`
	Partition *uint32           `json:"partition,omitempty"`
	Object    string            `json:"object,omitempty"`
	Method    string            `json:"method,omitempty"`
	Options   map[string]string `json:"options,omitempty"`
	Sink      string            `json:"sink,omitempty"`
}

// listTriggers returns the triggers that a class declares.
func listTriggers(x *exchange) error {
	class, err := x.g.grid.Class(x.param("cls"))
	if err == nil && !x.lists(&class) {
		err = fault.New(fault.Forbidden, "%s may not list the triggers of class %s: this needs the role viewer for package %s", x.caller, class.Name, class.Package)
	}
	if err != nil {
		return err
	}
	documents := make([]triggerDocument, 0, len(class.Triggers))
	for _, t := range class.Triggers {
		documents = append(documents, triggerDocument{
			Name: t.GetName(), On: event.TypeOf(int32(t.GetOn())), Entry: t.GetEntry(), Method: t.GetMethod(), Condition: t.GetCondition(),
			Target: describeTarget(t.GetTarget()),
		})
	}
	return x.sendJSON(http.StatusOK, map[string]any{"triggers": documents})
}

// callStatsDocument has the statistics of a method since the process of its grid began.
type callStatsDocument struct {
	Method   string `json:"method"`
	Calls    uint64 `json:"calls"`
	Failures uint64 `json:"failures"`
	// Running is the number of requests that the function has not answered.
	Running int `json:"running"`
	// MedianMillis and P95Millis are quantiles of the time from call to answer.
	MedianMillis float64 `json:"median_ms"`
	P95Millis    float64 `json:"p95_ms"`
}

// listCallStats returns the statistics of the methods of a class that have been called.
func listCallStats(x *exchange) error {
	list, err := x.g.grid.CallStats(&x.ctx, x.param("cls"))
	if err != nil {
		return err
	}
	documents := make([]callStatsDocument, len(list))
	for i, s := range list {
		documents[i] = callStatsDocument{s.Method, s.Calls, s.Failures, s.Running, activity.Millis(s.Median), activity.Millis(s.P95)}
	}
	return x.sendJSON(http.StatusOK, map[string]any{"methods": documents})
}

// describeTarget describes a target. It omits the partition if the hash of the object ID determines
// it.
func describeTarget(t *record.Target) targetDocument {
	d := targetDocument{Class: t.GetClass(), Object: t.GetObject(), Method: t.GetMethod(), Options: t.GetOptions()}
	if t.GetSink() != "" {
		d.Sink = eventing.Redact(t.GetSink())
	}
	if d.Sink == "" && !t.GetByHash() {
		partition := t.GetPartition()
		d.Partition = &partition
	}
	return d
}
