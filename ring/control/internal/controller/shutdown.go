package controller

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// A leaving node cannot know whether the others will stop next. Without persistence, it hands off everything, even its
// vote. With persistence, that would pile all keys and the only vote on the last node. So it hands off what fits,
// leaves the rest in its journal, and keeps its vote if fewer than three voters would remain.

const (
	// goneAfter is how many NodeTimeouts a leaving node waits for peers that may only be restarting.
	goneAfter = 3
	// Bounds on goneAfter: a restart's duration does not depend on NodeTimeout, and shutdown has its own timeout.
	minGoneAfter = 3 * time.Second
	maxGoneAfter = 8 * time.Second
)

// RestartGrace returns goneAfter as a duration.
func RestartGrace(nodeTimeout time.Duration) time.Duration {
	return max(minGoneAfter, min(goneAfter*nodeTimeout, maxGoneAfter))
}

// LeavingReply tells a leaving node what still depends on it.
type LeavingReply struct {
	Left       int `json:"left"`              // slots that still need the node
	Successors int `json:"takers"`            // healthy nodes that are not leaving
	OnDisk     int `json:"on_disk,omitempty"` // slots that no other node can take, and that stay in the node's journal

	VoteNeeded bool `json:"votes,omitempty"`      // the others would have no quorum, or a spare takes the vote
	KeepsVote  bool `json:"keeps_vote,omitempty"` // the voters will not change on that account
}

// MayExit reports whether nothing does.
func (r *LeavingReply) MayExit() bool { return r.Left == 0 && !r.VoteNeeded }

// persistent reports whether shutdowns may rely on journals.
func (s *State) persistent() bool { return s.Level >= feature.PartialFailures && s.appendOnly() }

// leavesOnDisk reports whether node i is leaving, and its journal will keep what it does not hand off.
func (p *pass) leavesOnDisk(i ring.Index) bool {
	f := &p.nodes[i]
	return f.leaving && !f.restarted && f.report.Journal.Complete() && p.persistent()
}

// stopping reports whether all live nodes are leaving with their journals. The slots then stay as they are: a failover
// or a smaller in-sync set would only disqualify the journals of the nodes that happen to exit first.
func (p *pass) stopping() bool {
	needsChanges := func(i ring.Index) bool { return p.nodes[i].restarted || p.nodes[i].present && !p.leavesOnDisk(i) }
	return p.anyNode(p.leavesOnDisk) && !p.anyNode(needsChanges)
}

// JudgeDeparture computes what would be lost if node id, which began to leave at since, exited now.
func JudgeDeparture(s *State, id ring.NodeID, since time.Duration) (r LeavingReply) {
	at, p := s.Map.IndexOf(id), s.newFacts()
	stays := make([]bool, len(p.nodes))
	for i := range p.nodes {
		f := &p.nodes[i]
		if ring.Index(i) != at && f.healthy && !f.leaving && !f.journalFailed {
			r.Successors++
			stays[i] = f.fresh && s.Nodes[s.Map.Nodes[i].ID].LastRequest >= since
		}
	}
	waited := s.Now-since >= RestartGrace(s.NodeTimeout)
	if s.Voters[id] && s.neededForQuorum(id, false) && (r.Successors > 0 || p.othersNeedQuorum(at)) {
		r.KeepsVote = at != ring.None && s.keepsVote()
		r.VoteNeeded = !r.KeepsVote || !waited
	} else if s.Voters[id] && r.Successors > 0 && !waited {
		r.VoteNeeded = s.handsVoteOver()
	}
	switch {
	case at == ring.None: // a node that was just removed may still have its vote
	case !p.nodes[at].leaving:
		r.Left = ring.Slots
	default:
		r.Left, r.OnDisk = p.slotsLeft(at, stays, waited)
	}
	return r
}

// othersNeedQuorum reports whether a node other than at stays. A voter counts even if it is briefly down.
func (p *pass) othersNeedQuorum(at ring.Index) bool {
	return p.anyNode(func(i ring.Index) bool {
		f := &p.nodes[i]
		alive := f.present || p.Voters[p.Map.ID(i)] && !f.absent
		return i != at && alive && !f.report.Leaving
	})
}

// slotsLeft counts the slots for which the leaving node at must wait, and those that stay in its journal. None stays
// there until the node has waited for restarting peers.
func (p *pass) slotsLeft(at ring.Index, stays []bool, waited bool) (left, onDisk int) {
	durable, candidates := p.leavesOnDisk(at), p.candidates()
	for i := range p.Map.Slots {
		switch slot := &p.Map.Slots[i]; {
		case !slotNeedsNode(slot, at, stays):
			if durable && p.awaitsConfirmation(slot, at, stays) {
				left++
			}
		case durable && waited && !p.canMove(i, slot, candidates):
			onDisk++
		default:
			left++
		}
	}
	return left, onDisk
}

// candidates returns the nodes that could take over a leaving node's slots, including those that are briefly silent.
func (p *pass) candidates() (nodes []ring.Index) {
	for i := range p.nodes {
		f := &p.nodes[i]
		if unfit := f.leaving || f.restoring || f.journalFailed; !unfit && f.state != StateDown {
			nodes = append(nodes, ring.Index(i))
		}
	}
	return nodes
}

// futileFailover reports whether a silent primary's successor is about to exit with slot i in its journal. Promoting it
// would only disqualify the primary's journal.
func (p *pass) futileFailover(i int, slot *ring.Slot, successor ring.Index) bool {
	primary := &p.nodes[slot.Primary]
	silent := primary.state == StateDown && !primary.restarted
	return silent && p.leavesOnDisk(successor) && !p.canMove(i, slot, p.candidates())
}

// awaitsConfirmation reports whether replica at would leave the in-sync set if it exited now, even without writes.
func (p *pass) awaitsConfirmation(slot *ring.Slot, at ring.Index, stays []bool) bool {
	attached := slot.IsInSync(at) && stays[slot.Primary] && !p.cut(slot.Primary, at)
	return attached && !p.confirmed(slot, at)
}

// canMove reports whether one of candidates has slot i, is getting it, or has capacity for it.
func (p *pass) canMove(i int, slot *ring.Slot, candidates []ring.Index) bool {
	return slices.ContainsFunc(candidates, func(r ring.Index) bool {
		holds := r == slot.Primary || r == slot.Next || slot.ReplicaAt(r) >= 0
		return (holds || p.hasCapacity(i, r)) && !p.cut(slot.Primary, r)
	})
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
