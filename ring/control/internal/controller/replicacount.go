package controller

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// The replica count is cluster-wide, whichever node leads. Each node reports its --replicas flag to the leader:
//   - If all flags are equal, that value applies.
//   - If they differ, the previous count stays in effect, and is stored in the map permanently (ring.SetAgreed).
//   - CONFIG SET replicas stores a count in the map, regardless of the flags.
//   - If all flags later change to the same new value, that value replaces the stored count.
//
// So in a rolling restart with a new flag, the count changes when the last node restarts.

// ReplicaCount remembers the replica count on the leader while the map has none. It holds count+1, or 0 if unknown.
type ReplicaCount struct{ atomic.Int32 }

// Choose returns the effective replica count. A leader that has never seen all flags agree uses the most common one.
// During an upgrade old nodes report no flag, so the count is at least the number of existing replicas: one replica too
// many is safer than dropping them all.
func (c *ReplicaCount) Choose(s *State) int {
	votes, heard := [ring.MaxReplicas + 1]int{}, 0
	for i := range s.Map.Nodes {
		if flag, known := s.replicasFlag(i); known {
			votes[flag]++
			heard++
		}
	}
	n := s.ReplicasFlag
	for k := range votes {
		if votes[k] > 0 && votes[k] >= votes[n] {
			n = k
		}
	}
	kept := int(c.Load())
	switch {
	case s.Map.Agreed != nil:
		n = s.Map.Agreed.Replicas
	case heard > 0 && votes[n] == len(s.Map.Nodes):
	case kept > 0:
		return kept - 1
	case s.Level < feature.ReplicaCount:
		return max(n, commonReplicaCount(s.Map))
	default:
		return n
	}
	c.Store(int32(n + 1))
	return n
}

// commonReplicaCount returns the replica count that most slots have, or will have after the running rebalance.
func commonReplicaCount(m *ring.Map) (n int) {
	slots := [ring.MaxReplicas + 1]int{}
	if m.Rebalance.Running() { // some slots temporarily have extra replicas
		for i := range m.Rebalance.Goals {
			slots[m.Rebalance.Goals[i].ReplicaCount]++
		}
	} else {
		for i := range m.Slots {
			slots[m.Slots[i].ReplicaCount]++
		}
	}
	for k := range slots {
		if slots[k] > slots[n] {
			n = k
		}
	}
	return n
}

// replicasFlag returns the --replicas flag of node i, if the node has reported it.
func (s *State) replicasFlag(i int) (n int, known bool) {
	r := s.Nodes[s.Map.Nodes[i].ID].Report
	if s.Map.Nodes[i].ID == s.Self {
		return s.ReplicasFlag, true
	}
	if r == nil || r.Replicas == nil {
		return 0, false
	}
	return *r.Replicas, true
}

// reconcileReplicaCount stores the count in the map when the flags start to differ, or all change to a new value.
func (s *State) reconcileReplicaCount() []ring.Change {
	if len(s.Map.Nodes) == 0 {
		return nil // the cluster is not bootstrapped yet
	}
	all, differs := true, false // all flags are equal; some flag differs from the effective count
	first, _ := s.replicasFlag(0)
	for i := range s.Map.Nodes {
		n, known := s.replicasFlag(i)
		all = all && known && n == first
		differs = differs || known && n != s.Replicas
	}
	switch a := s.Map.Agreed; {
	case s.Level < feature.ReplicaCount:
	case a == nil && differs && !all:
		return []ring.Change{ring.SetAgreed{Agreed: ring.Agreed{Replicas: s.Replicas, Setting: s.Replicas}}}
	case a != nil && all && first != a.Setting:
		return []ring.Change{ring.SetAgreed{Agreed: ring.Agreed{Replicas: first, Setting: first}}}
	}
	return nil
}
