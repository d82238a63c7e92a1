package dev

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// errOneCopy is the answer to requests about nodes if there are none.
var errOneCopy = fault.New(fault.Conflict, "this platform keeps one copy of its data; start it with: oaas dev --nodes 3")

// number returns the number of wanted nodes, or 0 without any.
func (ns *nodes) number() int {
	if ns == nil {
		return 0
	}
	return ns.wanted
}

func (p *platform) getMembers(w http.ResponseWriter, r *http.Request) {
	if p.grid.nodes == nil {
		refuse(w, errOneCopy)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Second)
	defer cancel()
	answer(w, http.StatusOK, p.grid.nodes.status(ctx))
}

// status returns the status of all nodes. Those that are stopped have only a name.
func (ns *nodes) status(ctx context.Context) []replica.Status {
	if m, err := ns.any(); err == nil {
		return m.Status(ctx)
	}
	all := make([]replica.Status, ns.wanted)
	for i := range all {
		all[i].Name = ns.all[i].name
	}
	return all
}

// orderMember carries out an order to a node.
func (p *platform) orderMember(w http.ResponseWriter, r *http.Request) {
	ns := p.grid.nodes
	if ns == nil {
		refuse(w, errOneCopy)
		return
	}
	if err := ns.obey(r.Context(), r.PathValue("member"), r.Method+" "+r.PathValue("order")); err != nil {
		refuse(w, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (ns *nodes) obey(ctx context.Context, name, what string) error {
	n, err := ns.find(name)
	if err != nil {
		return err
	}
	tell := func(text string) {
		ns.p.activity.Add(activity.Activity{Kind: activity.KindNode, Message: fmt.Sprintf("node %s %s", name, text)})
	}
	switch what {
	case "POST kill":
		tell("is killed")
		return ns.kill(n)
	case "POST start":
		if err := ns.start(n); err != nil {
			return err
		}
		tell("started")
		return nil
	}
	m, err := ns.any()
	if err != nil {
		return err
	}
	return m.Order(ctx, name, what, "lead, drain, kill or start")
}
