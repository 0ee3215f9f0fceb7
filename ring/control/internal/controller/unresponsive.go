package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// The map keeps a replica in sync while it has missed nothing, even if it is dead. So whatever counts or advertises
// replicas must also ask View.Responsive.

const (
	// stalledAfter is how many NodeTimeouts a primary must report a replica as unconfirmed before the view shows it.
	// Every reconnection and failover leaves replicas unconfirmed for a moment.
	stalledAfter = 2
	// maxStalled limits the replicas in View.Stalled. It suffices for one node that has lost all its streams.
	maxStalled = 2 * ring.MaxNodes
)

// Responsive reports whether a replica is alive and follows its primary, as far as the leader last knew.
func (v *View) Responsive(primary, replica ring.NodeID) bool {
	return v.Nodes[replica].State != StateDown && !slices.Contains(v.Stalled[primary], replica)
}

type replicaOf struct{ primary, replica ring.NodeID }

// StallTracker times the entries of Report.Unconfirmed.
type StallTracker struct {
	since map[replicaOf]time.Duration // Mono time
}

// Update returns View.Stalled for a view of these nodes. before is that of the previous view, of any leader.
func (t *StallTracker) Update(s *State, nodes map[ring.NodeID]NodeView, before map[ring.NodeID][]ring.NodeID) map[ring.NodeID][]ring.NodeID {
	since, stalled, left := map[replicaOf]time.Duration{}, map[ring.NodeID][]ring.NodeID{}, maxStalled
	for i := range s.Map.Nodes {
		primary := s.Map.Nodes[i].ID
		if nodes[primary].State == StateDown {
			continue
		}
		var list []ring.NodeID
		for _, replica := range s.Nodes[primary].Report.unconfirmedOr(before[primary]) {
			if n, member := nodes[replica]; !member || n.State == StateDown {
				continue
			}
			pair := replicaOf{primary, replica}
			began, known := t.since[pair]
			if !known {
				began = s.Now
			}
			since[pair] = began
			if s.Now-began >= stalledAfter*s.NodeTimeout || slices.Contains(before[primary], replica) {
				list = append(list, replica)
			}
		}
		if n := min(len(list), left); n > 0 {
			stalled[primary], left = list[:n], left-n
		}
	}
	if t.since = since; len(stalled) == 0 {
		return nil
	}
	return stalled
}

// unconfirmedOr returns the unconfirmed replicas in order, or inherited if the node has not reported to this leader.
func (r *Report) unconfirmedOr(inherited []ring.NodeID) []ring.NodeID {
	if r == nil {
		return inherited
	}
	return slices.Sorted(maps.Keys(r.Unconfirmed))
}
