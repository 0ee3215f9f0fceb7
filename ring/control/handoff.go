package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// Handoffs. A slot moves in two commits, so that no two nodes ever serve it:
//
//	leader                                 owner                                target
//	Next=target; it is in sync, or
//	the owner reported the slot empty ---> holds the slot's requests; reports
//	                                       it released, when the target has all
//	                                       of it; or refused, and serves on
//	Primary=target, Next=none <----------- released
//	  or Next=none            <----------- refused                       ------> serves
//
// A release counts only if the owner had seen the map in which this handoff began. An older release of the same slot to
// the same target may have been called off since, and the owner may have served again. A handoff is called off if its
// owner or its target is not up, or if the target has lost what it had. That is safe at any time.

// handoff goes on with a handoff.
func (p *pass) handoff(i int, slot *ring.Slot, step *slotStep) {
	number := uint16(i)
	owner, next := &p.nodes[slot.Primary], &p.nodes[slot.Next]
	fresh := owner.report != nil && owner.report.Epoch >= p.HandoffSince(i)
	switch {
	case !owner.state.Serving(), !next.state.Serving(), next.restarted, step.out.has(slot.Next):
		step.clearNext = true
	case fresh && owner.report.Refused.Has(number):
		step.clearNext = true
	case !fresh || !owner.report.Released.Has(number) || step.in.has(slot.Next):
		// Not yet; or in sync by the next map only.
	case p.GatherAnswers: // others will be released in a moment
	case slot.IsInSync(slot.Next):
		step.primary = slot.Next
		// It has what the target has. Also a node that leaves is a replica until it ends: the target may have died just now.
		step.add.add(slot.Primary)
		step.in.add(slot.Primary)
	case owner.report.NonEmpty.Has(number), p.Replicas > 0:
		step.clearNext = true // it was released to a complete copy, which is not complete any more
	case p.stays(i):
		step.clearNext = true // its neighbours have got keys meanwhile, and stay
	default:
		// Empty: copies that were made of it before are as worthless as easily made.
		*step = newStep(slot)
		step.primary = slot.Next
		for _, r := range slot.Copies() {
			if r != slot.Next {
				step.drop.add(r)
			}
		}
	}
}

// begin begins a handoff: of any slot if its node leaves or is being drained, and of an empty slot to where it should be.
// It reports whether it did.
func (p *pass) begin(i int, slot *ring.Slot, step *slotStep) bool {
	owner := &p.nodes[slot.Primary]
	// The report must be of this node as primary of the slot: one from before it became so says nothing.
	if !owner.fit || owner.report.Epoch < slot.Epoch {
		return false
	}
	to := ring.None
	switch {
	case owner.yields && p.heirs[i] != ring.None:
		to = p.heirs[i]
	case owner.leaving:
	case p.goalOf(i) == nil && p.Want != nil && p.Want[i] != slot.Primary && p.moves(i, owner.report):
		if to = p.Want[i]; to == ring.None || p.nodes[to].yields || p.nodes[to].relieved {
			return false // the ring was asked before that node was removed, drained or relieved
		}
		if p.Replicas > 0 && !slot.IsInSync(to) {
			// Without a copy there first, what is written next would for a while be nowhere else; and the node may have died just now, with
			// nobody left then who could serve the slot.
			return p.invite(i, slot, step)
		}
	}
	if to == ring.None || !p.nodes[to].fit || p.nodes[to].leaving || step.out.has(to) {
		return false
	}
	step.next = to
	return true
}

// invite gives a copy to the node that is to be primary of an empty slot, and reports whether it did.
func (p *pass) invite(i int, slot *ring.Slot, step *slotStep) bool {
	to := p.Want[i]
	if slot.ReplicaAt(to) >= 0 || !p.placeable(to) {
		return false
	}
	if int(slot.ReplicaCount)-step.drop.len() >= ring.MaxReplicas {
		least, worth := ring.None, 2
		for _, r := range slot.Copies() {
			w := 2
			switch {
			case !slot.IsInSync(r) && p.nodes[r].fit:
				return false // it will be complete soon, and then one can be spared
			case !slot.IsInSync(r):
				w = 0
			case !p.wants(i, r):
				w = 1
			}
			if w <= worth {
				least, worth = r, w
			}
		}
		step.leave(least)
	}
	step.add.add(to)
	p.inviteApart(i, slot, step)
	return true
}

// inviteApart adds the copies that the ring wants in other zones, if the node that is invited is in the primary's. The slot may get keys at any moment, and
// stays then. The invited copy would count as the one that it needs.
func (p *pass) inviteApart(i int, slot *ring.Slot, step *slotStep) {
	zone := p.Map.Nodes[slot.Primary].Zone
	if p.WantCopies == nil || p.Map.Nodes[p.Want[i]].Zone != zone {
		return
	}
	for _, r := range p.WantCopies[i][:min(p.Replicas, ring.MaxReplicas)] {
		room := int(slot.ReplicaCount)-step.drop.len()+step.add.len() < ring.MaxReplicas
		if room && r != ring.None && p.Map.Nodes[r].Zone != zone && slot.ReplicaAt(r) < 0 && p.placeable(r) {
			step.add.add(r)
		}
	}
}

// toHandOver is, for each node that leaves or is being drained, the number of its slots that another node could take over.
// It is indexed by place in the map.
func (p *pass) toHandOver() []int {
	n := make([]int, len(p.nodes))
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary != ring.None && p.nodes[slot.Primary].yields && (slot.Next != ring.None || p.heirs[i] != ring.None) {
			n[slot.Primary]++
		}
	}
	return n
}

// errNotServing refuses a node that does not serve: others take over its slots anyway, as soon as that is safe.
var errNotServing = errors.New("control: the node does not serve")

// Handover says what happens to the slots of which a node is primary.
type Handover struct {
	Slots int `json:"slots"` // slots that are handed over, now or in a moment
	Stuck int `json:"stuck"` // slots that stay, because no other node that serves has them in sync, or those beside them
}

// Failover makes a node hand over every slot of which it is primary and which another serving node has in sync. It returns
// the number of these slots, and does not wait until they are handed over. It may be called on any node.
func (n *Plane) Failover(ctx context.Context, id ring.NodeID) (Handover, error) {
	return callSoon[Handover](ctx, n, "failover", handoverRequest{Node: id})
}

// Drain marks a node as one that is to be primary of nothing; with on false it removes the mark. A drained node hands over
// its slots and gets no slots and no copies. It keeps the copies that it has until others have them. The mark stays in the
// map, whatever happens to the node. The call is refused, and marks nothing, if the node has slots that no other node has
// in sync, or that no other node could take. It may be called on any node.
func (n *Plane) Drain(ctx context.Context, id ring.NodeID, on bool) (Handover, error) {
	return callSoon[Handover](ctx, n, "drain", handoverRequest{Node: id, On: on})
}

// handoverRequest is about what a node is primary of.
type handoverRequest struct {
	Node ring.NodeID `json:"node"`
	On   bool        `json:"on"` // of drain
}

// handleFailover serves Failover on the leader.
func (n *Plane) handleFailover(ctx context.Context, _ bus.Peer, req handoverRequest) (Handover, error) {
	h, err := n.handOver(ctx, func(s *State) ([]ring.Change, Handover, error) { return s.failover(req.Node) })
	if err == nil {
		n.relieve(ctx, req.Node)
	}
	return h, err
}

// handleDrain serves Drain on the leader.
func (n *Plane) handleDrain(ctx context.Context, _ bus.Peer, req handoverRequest) (Handover, error) {
	return n.handOver(ctx, func(s *State) ([]ring.Change, Handover, error) { return s.drain(req.Node, req.On) })
}

// handOver proposes what decide wants, on the leader. A new leader has not heard of all nodes yet, so its reason to refuse
// may be wrong. Until it has led for one NodeTimeout, it tries again.
func (n *Plane) handOver(ctx context.Context, decide func(*State) ([]ring.Change, Handover, error)) (Handover, error) {
	l := n.lead.Load()
	if l == nil {
		return Handover{}, n.notLeader()
	}
	for {
		h, err := l.handOver(ctx, decide)
		if err == nil || errors.Is(err, errNotMember) || errors.Is(err, rpc.ErrNotLeader) || Mono()-l.since > n.cfg.NodeTimeout {
			return h, err
		}
		select {
		case <-ctx.Done():
			return h, err
		case <-l.ctx.Done():
			return h, n.notLeader()
		case <-time.After(settleEvery):
		}
	}
}

func (l *leadership) handOver(ctx context.Context, decide func(*State) ([]ring.Change, Handover, error)) (Handover, error) {
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return Handover{}, err
	}
	s := l.survey()
	changes, h, err := decide(&s)
	if err != nil || len(changes) == 0 {
		return h, err
	}
	_, err = l.proposeLocked(changes)
	return h, l.deposed(err)
}

// deposed translates the error of a proposal if another node leads by now, so that CallLeader asks that one. What was
// asked for may have been done already, and is asked for again.
func (l *leadership) deposed(err error) error {
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		return l.n.notLeader()
	}
	return err
}

// failover is the changes that begin the handoffs of Failover.
func (s *State) failover(id ring.NodeID) ([]ring.Change, Handover, error) {
	from := s.Map.IndexOf(id)
	if from == ring.None {
		return nil, Handover{}, fmt.Errorf("%w: %.60q", errNotMember, string(id))
	}
	p := s.newFacts()
	if !p.nodes[from].fit {
		return nil, Handover{}, fmt.Errorf("%w: %s", errNotServing, id.Short())
	}
	p.relieves(from)
	steps, h := p.handovers(from, p.together(func(i int) ring.Index {
		if slot := &p.Map.Slots[i]; slot.Primary != from || slot.Next != ring.None {
			return ring.None
		}
		return p.heirs[i]
	}))
	return p.setSlots(&steps), h, nil
}

// relieves finds who takes over from a node that is to be primary of nothing. p knows of the nodes alone.
func (p *pass) relieves(from ring.Index) {
	p.nodes[from].yields = true
	p.findPlaces()
}

// handovers begins the handoffs of such a node, but for some slots that stay.
func (p *pass) handovers(from ring.Index, stay *ring.SlotSet) (steps stepGroups, h Handover) {
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		switch {
		case slot.Primary != from:
		case slot.Next != ring.None:
			h.Slots++
		case p.heirs[i] != ring.None && !stay.Has(uint16(i)):
			step := newStep(slot)
			step.next = p.heirs[i]
			steps.add(step, uint16(i))
			h.Slots++
		default:
			h.Stuck++
		}
	}
	return steps, h
}

// Why a node is not drained.
var (
	errStuck   = errors.New("control: nobody else has slots of this node in sync")
	errNowhere = errors.New("control: no other node could take over")
)

// drain is the change of Drain. The handoffs are the controller's to begin.
func (s *State) drain(id ring.NodeID, on bool) ([]ring.Change, Handover, error) {
	at := s.Map.IndexOf(id)
	if at == ring.None {
		return nil, Handover{}, fmt.Errorf("%w: %.60q", errNotMember, string(id))
	}
	change := []ring.Change{ring.SetDraining{ID: id, Draining: on}}
	if s.Map.Nodes[at].Draining == on {
		change = nil
	}
	if !on {
		return change, Handover{}, nil
	}
	p := s.newFacts()
	others := 0
	for i := range p.nodes {
		if ring.Index(i) != at && p.placeable(ring.Index(i)) {
			others++
		}
	}
	p.relieves(at)
	_, h := p.handovers(at, nil)
	switch {
	case change == nil:
	case others == 0:
		return nil, h, errNowhere
	case h.Stuck > 0:
		return nil, h, fmt.Errorf("%w: %d of them", errStuck, h.Stuck)
	}
	return change, h, nil
}
