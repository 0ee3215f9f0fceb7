package client

import (
	"fmt"
	"slices"
	"time"
)

// The values of Problem.Kind. Later versions may add more.
const (
	ProblemLinkCut          = "link-cut"          // two live nodes cannot reach each other
	ProblemLinkSlow         = "link-slow"         // the round trip between two nodes is too long for node-timeout
	ProblemDiskSlow         = "disk-slow"         // synced writes of a node take long enough to delay failovers
	ProblemNodeDegraded     = "node-degraded"     // the cluster drains a node because of its links
	ProblemReplicaStalled   = "replica-stalled"   // a live replica does not follow its primary
	ProblemReplicaMemory    = "replica-memory"    // no node has the memory for missing replicas
	ProblemUnevenSlots      = "uneven-slots"      // a member has far less than its share of the slots
	ProblemZoneQuorum       = "zone-quorum"       // the failure of one of several zones would cost the quorum
	ProblemZoneMissing      = "zone-missing"      // only some nodes have a zone
	ProblemPersistence      = "persistence"       // appendonly is requested, but not in effect
	ProblemImportMode       = "import-mode"       // the setting import-mode suspends expiry and eviction
	ProblemClockSkew        = "clock-skew"        // the clocks of two nodes differ by a second or more
	ProblemPasswordMismatch = "password-mismatch" // live nodes differ in requirepass, or ignore REDIS_PASSWORD
	ProblemTimeoutMismatch  = "timeout-mismatch"  // the members differ in node-timeout
	ProblemSharedMachine    = "shared-machine"    // copies of a slot are on one machine, although they could be apart
	ProblemMachineQuorum    = "machine-quorum"    // the failure of one of several machines would cost the quorum
)

// Problem is a condition that needs attention even if all nodes are up. A cluster that has one is not HealthHealthy.
type Problem struct {
	Kind   string   `json:"kind"`
	Nodes  []string `json:"nodes,omitempty"` // addresses of the affected nodes
	Text   string   `json:"text"`            // a phrase for people, as in Health.Reason
	Action string   `json:"action"`          // the remedy, in sentences
}

// HasProblem reports whether the cluster has a problem of this kind.
func (s *Status) HasProblem(kind string) bool {
	return slices.ContainsFunc(s.Problems, func(p Problem) bool { return p.Kind == kind })
}

// ClockSkew returns a lower bound of the largest difference between the clocks of two live nodes, and their addresses.
// Nodes older than 0.5.0 are not measured, nor is any node while such a node leads.
func (s *Status) ClockSkew() (skew time.Duration, ahead, behind string) {
	var first, last *NodeStatus
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Alive() {
			continue
		}
		if first == nil || n.ClockOffsetMillis > first.ClockOffsetMillis {
			first = n
		}
		if last == nil || n.ClockOffsetMillis < last.ClockOffsetMillis {
			last = n
		}
	}
	if first == nil {
		return 0, "", ""
	}
	return time.UnixMilli(first.ClockOffsetMillis).Sub(time.UnixMilli(last.ClockOffsetMillis)), first.Addr, last.Addr
}

// WaitingText describes s.Waiting in a phrase for people.
func (s *Status) WaitingText() string {
	what := "for the nodes that have their keys"
	if s.Persistence.AppendOnly {
		what = "to be restored from disk"
	}
	return fmt.Sprintf("%d slots wait %s: %s", s.Waiting.Slots, what, s.Waiting.Reason)
}
