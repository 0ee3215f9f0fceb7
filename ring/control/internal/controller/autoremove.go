package controller

import "github.com/ringcache/ringcache/ring"

// minNodesAfterRemoval is the smallest cluster that survives the failure of any node. Of two nodes only one votes.
const minNodesAfterRemoval = 3

// removal is a decision to remove a dead node.
type removal struct {
	Node    *ring.Node
	Reason  string
	Changes []ring.Change
}

// AutoRemoval returns the next removal under --auto-remove-after, or nil. It is a pure function. It is stricter than
// State.remove, because no operator has confirmed that the node is gone: every slot of the node must be served by
// another.
func AutoRemoval(s *State) *removal {
	if s.AutoRemoveAfter <= 0 {
		return nil
	}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		if n.ID == s.Self || s.StateOf(n) != StateDown || !s.MayPromote(n.ID) {
			continue
		}
		p := s.newFacts()
		reason := p.removalReason(ring.Index(i))
		if reason == "" || !p.servedWithout(ring.Index(i)) {
			continue
		}
		if changes, err := Remove(s, n.ID); err == nil {
			return &removal{n, reason, changes}
		}
	}
	return nil
}

// servedWithout reports whether every slot of which the dead node at has a copy has a primary that is certainly alive.
func (p *pass) servedWithout(at ring.Index) bool {
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == at || slot.ReplicaAt(at) >= 0 && !p.nodes[slot.Primary].fresh {
			return false
		}
	}
	return true
}

// removalReason says why the dead node at should be removed, or returns "" if it should stay.
func (p *pass) removalReason(at ring.Index) string {
	remaining := 0
	for i := range p.nodes {
		if f := &p.nodes[i]; f.mayExit {
			return "" // that node's exit was approved for the current voters
		} else if f.fresh && !f.vacating {
			remaining++
		}
	}
	n, enough := &p.Map.Nodes[at], remaining >= minNodesAfterRemoval
	// Another member may have this node's hostname or IP address, so the endpoint alone must not cost a voter.
	if by := p.endpointTakenBy(n); by != "" && (enough || !p.Voters[n.ID]) {
		return "replaced by node " + by.Short()
	}
	if p.Now-p.nodes[at].lastSeen >= p.AutoRemoveAfter && (enough || n.Draining) {
		return "down for longer than --auto-remove-after"
	}
	return ""
}
