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

// evacuate ensures that a slot whose primary is vacating has a replica on a remaining node, and reports success.
func (p *pass) evacuate(i int, slot *ring.Slot, step *slotStep) bool {
	stays := p.placeable
	if p.nodes[slot.Primary].leaving { // even a draining node is better than none
		stays = func(r ring.Index) bool { return p.nodes[r].healthy && !p.nodes[r].leaving && !p.nodes[r].journalFailed }
	}
	worst := ring.None // the replica to evict if the set is full, preferably one out of sync
	for _, r := range slot.Copies() {
		switch {
		case step.drop.has(r):
		case stays(r):
			return true
		case worst == ring.None || !slot.IsInSync(r):
			worst = r
		}
	}
	to := p.lightest(i, func(r ring.Index) bool { return r != slot.Primary && stays(r) })
	if to == ring.None {
		return false
	}
	if int(slot.ReplicaCount)-step.drop.len() >= ring.MaxReplicas {
		step.dropReplica(worst)
	}
	step.add.add(to)
	p.counts[to].Primaries++ // count the future primary, so that later slots are spread evenly
	return true
}
