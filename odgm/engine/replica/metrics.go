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
		gauge("oaas_member_behind", "Commits of the leader that the copy of this member lacks.", func() float64 { return float64(m.standing.Load().behind) }),
		gauge("oaas_members_missing", "Wanted members that do not answer this one, or have no complete copy yet.", func() float64 {
			return float64(m.standing.Load().missing)
		}),
	}
}

// standing is what a member has learned from its last questions to all members.
type standing struct {
	behind  uint64
	missing int
}

// standingOf returns the standing of a member whose copy has the entries up to applied.
func standingOf(replies []reply, applied uint64) *standing {
	var s standing
	for _, r := range replies {
		if !r.peer.Leaving && (r.err != nil || !r.status.Voter) {
			s.missing++
		}
	}
	if leader := leaderOf(replies); leader != nil && leader.Applied > applied {
		s.behind = leader.Applied - applied
	}
	return &s
}
