package dev

import (
	"time"

	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// rescue goes on with the copy of one node if most of them have lost their folders, as then none
// could ever lead again. It returns when the platform stops.
func (ns *nodes) rescue() {
	again := time.NewTicker(4 * silence) // an election takes less
	defer again.Stop()
	for {
		select {
		case <-ns.p.stopping.Done():
			return
		case <-again.C:
		}
		if replica.LeaderOf(ns.status(ns.p.stopping)) == "" {
			ns.recoverOne()
		}
	}
}

// recoverOne recovers from the first node that has everything that is left; the others refuse. It
// does nothing while a node is stopped, as that one may have what the others have lost.
func (ns *nodes) recoverOne() {
	ids := map[string]bool{}
	for i, n := range ns.all { // those that are to leave may still decide
		if m := n.running(); m != nil {
			ids[m.ID()] = true
		} else if i < ns.wanted {
			return
		}
	}
	for _, n := range ns.all[:ns.wanted] {
		m := n.running()
		if m == nil || hasMajority(m.VoterIDs(), ids) {
			return // on a busy machine, an election can take long
		}
		lost, err := m.Recover(ns.p.stopping)
		if err != nil {
			ns.p.log.Debug("recover from a node", "node", n.name, "error", err)
			continue
		}
		if err := ns.kill(n); err != nil {
			ns.p.log.Warn("close a node", "node", n.name, "error", err)
		}
		if err := ns.start(n); err != nil {
			ns.p.problem(activity.Activity{Message: "start node " + n.name + ": " + err.Error(), Hint: "stop oaas dev, and start it again"})
			return
		}
		ns.p.problem(activity.Activity{Message: "most nodes have lost their folders: " + lost})
		return
	}
}

// hasMajority reports whether most of the members that decide are there.
func hasMajority(voters []string, there map[string]bool) bool {
	n := 0
	for _, id := range voters {
		if there[id] {
			n++
		}
	}
	return 2*n > len(voters)
}
