package replica

import (
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
)

// Metrics returns the metrics of this member. Collecting them asks no other member, so it takes no
// longer while some are away.
func (m *Member) Metrics() []prometheus.Collector {
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	flag := func(name, help string, holds func() bool) prometheus.Collector {
		return gauge(name, help, func() float64 {
			if holds() {
				return 1
			}
			return 0
		})
	}
	return []prometheus.Collector{
		flag("oaas_member_leads", "1 if this member leads its grid.", func() bool { return m.raft.State() == raft.Leader }),
		flag("oaas_member_has_leader", "1 if this member knows one that leads.", func() bool {
			_, leader := m.raft.LeaderWithID()
			return leader != ""
		}),
		gauge("oaas_member_term", "Raft's term, which grows with each election.", func() float64 { return float64(m.raft.CurrentTerm()) }),
		gauge("oaas_member_behind", "Commits of the leader that the copy of this member lacks.", func() float64 {
			if leader := leaderOf(m.lastReplies()); leader != nil {
				return max(0, float64(leader.Applied)-float64(m.machine.applied.Load()))
			}
			return 0
		}),
		gauge("oaas_members_missing", "Wanted members that do not answer this one, or have no complete copy yet.", func() (n float64) {
			for _, r := range m.lastReplies() {
				if !r.peer.Leaving && (r.err != nil || !r.status.Voter) {
					n++
				}
			}
			return n
		}),
	}
}

// lastReplies returns what the members have answered to the last questions, if any were asked.
func (m *Member) lastReplies() []reply {
	if heard := m.heard.Load(); heard != nil {
		return *heard
	}
	return nil
}
