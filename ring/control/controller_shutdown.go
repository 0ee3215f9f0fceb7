package control

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

type leavingReply struct {
	Left       int `json:"left"`   // slots that still need the node
	Successors int `json:"takers"` // healthy nodes that are not leaving

	VoteNeeded bool `json:"votes,omitempty"` // the remaining voters would have no quorum
}

func (r *leavingReply) mayExit() bool { return r.Left == 0 && !r.VoteNeeded }

// departure computes what would be lost if node id, which began to leave at since, exited now.
func (s *State) departure(id ring.NodeID, since time.Duration) (r leavingReply) {
	at, p := s.Map.IndexOf(id), s.newFacts()
	stays := make([]bool, len(p.nodes))
	for i := range p.nodes {
		f := &p.nodes[i]
		if ring.Index(i) != at && f.healthy && !f.leaving && !f.journalFailed {
			r.Successors++
			stays[i] = f.fresh && s.Nodes[s.Map.Nodes[i].ID].LastRequest >= since
		}
	}
	r.VoteNeeded = r.Successors > 0 && s.Voters[id] && s.neededForQuorum(id, false)
	if at == ring.None {
		return r // a node that was just removed may still have its vote
	}
	for i := range s.Map.Slots {
		if !p.nodes[at].leaving || slotNeedsNode(&s.Map.Slots[i], at, stays) {
			r.Left++
		}
	}
	return r
}

// slotNeedsNode reports whether node at is the slot's primary or handoff target, or an in-sync replica of a slot that
// no remaining node has.
func slotNeedsNode(slot *ring.Slot, at ring.Index, stays []bool) bool {
	switch {
	case slot.Primary == ring.None:
		return false
	case slot.Primary == at || slot.Next == at:
		return true
	case !slot.IsInSync(at) || stays[slot.Primary]:
		return false
	}
	for _, r := range slot.Copies() {
		if stays[r] && slot.IsInSync(r) {
			return false
		}
	}
	return true
}
