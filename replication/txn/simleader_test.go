package txn

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// commit changes the cluster map. The simulated leader inspects nodes directly instead of receiving reports.

func (s *sim) commit(changes ...ring.Change) {
	s.t.Helper()
	m, err := s.m.Apply(changes...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.m = m
}

func one(slot uint16) []ring.SlotRange { return []ring.SlotRange{{Start: slot, End: slot}} }

func (s *sim) node(i ring.Index) *simNode {
	id := s.m.ID(i)
	return s.nodes[slices.IndexFunc(s.nodes, func(n *simNode) bool { return n.id == id })]
}

// serving returns the slot's primary if it serves the current term, and otherwise nil.
func (s *sim) serving(slot uint16) *simNode {
	at := &s.m.Slots[slot]
	n := s.node(at.Primary)
	if n.up && n.leased && n.m.Slots[slot].Epoch == at.Epoch && n.m.Slots[slot].Primary == at.Primary && !n.slots[slot].released && n.n.slot(slot) != nil {
		return n
	}
	return nil
}

// decide takes a random leader action on one slot.
func (s *sim) decide() {
	slot := s.slot()
	at := &s.m.Slots[slot]
	set := ring.SetSlots{Slots: one(slot), From: s.m.ID(at.Primary), Term: at.Epoch}
	p := s.serving(slot)
	if p == nil {
		s.failOver(slot, &set)
		return
	}
	other := s.any()
	i := s.m.IndexOf(other.id)
	switch k := s.r.IntN(20); {
	case other == p || at.Next != ring.None && k < 9:
		s.advanceHandoff(slot, p, set)
		return
	case int(at.ReplicaCount) < s.replicas && at.ReplicaAt(i) < 0 && other.up:
		set.Add = []ring.NodeID{other.id}
	case at.ReplicaAt(i) < 0:
		return
	case at.IsInSync(i) && k < 18 && (s.lags(p, other, slot) || !other.up):
		set.OutOfSync = []ring.NodeID{other.id}
	case !at.IsInSync(i) && other.up && s.isEqual(p, other, slot):
		set.InSync = []ring.NodeID{other.id}
		p.out[other].slots[slot].claim = s.m.Epoch + 1
	case at.IsInSync(i) && k == 19 && at.Next == ring.None && other.up && other.leased && s.moves:
		set.Next = other.id
	default:
		return
	}
	s.commit(set)
}

// lags reports whether the primary would report the replica as behind.
func (s *sim) lags(p, r *simNode, slot uint16) bool {
	c := p.out[r].slots[slot]
	return c != nil && (c.state == diverged || (!r.leased || s.isCut(p, r)) && s.r.IntN(4) == 0)
}

// isEqual reports whether a live replica has acknowledged the slot's whole log.
func (s *sim) isEqual(p, r *simNode, slot uint16) bool {
	c := p.out[r].slots[slot]
	return c != nil && c.state == live && c.acked == p.slots[slot].pos.seq
}

// advanceHandoff completes or cancels a pending handoff, if possible.
func (s *sim) advanceHandoff(slot uint16, p *simNode, set ring.SetSlots) {
	at := &s.m.Slots[slot]
	if at.Next == ring.None {
		return
	}
	to := s.node(at.Next)
	if !to.up || !to.leased || !at.IsInSync(at.Next) || !s.quiet && s.r.IntN(20) == 0 {
		set.ClearNext = true
		s.commit(set)
		return
	}
	idle := !slices.ContainsFunc(p.held, func(h *heldReply) bool { return h.slot == slot })
	if p.m.Slots[slot].Next != at.Next || !p.n.Quiescent(slot) || !idle || p.ReplicatedIndex(slot) < p.slots[slot].pos.seq {
		return
	}
	p.release(slot)
	p.slots[slot].released = true
	if !s.quiet && s.r.IntN(10) == 0 { // cancelled after the release
		set.ClearNext = true
	} else {
		set.Primary, set.Add, set.InSync = to.id, []ring.NodeID{p.id}, []ring.NodeID{p.id}
		s.count.handoffs++
	}
	s.commit(set)
}

// failOver finds a new primary for a slot whose primary is gone.
func (s *sim) failOver(slot uint16, set *ring.SetSlots) {
	at := &s.m.Slots[slot]
	p := s.node(at.Primary)
	if p.up && p.leased {
		return // it has not seen the map yet
	}
	for _, i := range at.Copies() {
		if n := s.node(i); at.IsInSync(i) && n.up && n.leased {
			set.Primary = n.id
			s.commit(*set)
			s.count.failovers++
			return
		}
	}
	hopeless := !p.up
	for _, i := range at.Copies() {
		hopeless = hopeless && (!at.IsInSync(i) || !s.node(i).up)
	}
	to := s.any()
	if !to.up || !to.leased || !hopeless && s.r.IntN(200) > 0 {
		return // a node with the data may still return
	}
	set.Primary, set.Force = to.id, true
	for _, i := range at.Copies() {
		if s.m.ID(i) != to.id {
			set.Drop = append(set.Drop, s.m.ID(i))
		}
	}
	s.commit(*set)
	s.lost[slot] = s.steps
	s.count.lost++
}

// crash kills a node, which loses its data.
func (s *sim) crash(n *simNode) {
	n.up, n.leased = false, false
	for _, l := range n.out {
		l.reset()
	}
	for _, from := range s.nodes {
		if from != n {
			from.out[n].reset()
		}
	}
	s.count.crashes++
}

// restart starts a new incarnation, once the node is no longer primary of any slot.
func (s *sim) restart(n *simNode) {
	self := s.m.IndexOf(n.id)
	var changes []ring.Change
	for _, slot := range s.slots {
		at := &s.m.Slots[slot]
		if at.Primary == self {
			return
		}
		if at.IsInSync(self) || at.Next == self {
			changes = append(changes, ring.SetSlots{
				Slots: one(slot), From: s.m.ID(at.Primary), Term: at.Epoch, OutOfSync: []ring.NodeID{n.id}, ClearNext: at.Next == self,
			})
		}
	}
	s.commit(append(changes, ring.UpdateNode{ID: n.id, Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Incarnation: n.incarnation + 1})...)
	s.start(n)
	n.n.Enable()
	n.leased = true
	n.adopt()
}

// start begins a process.
func (s *sim) start(n *simNode) {
	n.incarnation++
	n.up, n.m, n.slots, n.held = true, ring.NewMap(), map[uint16]*simSlot{}, nil
	for _, slot := range s.slots {
		n.slots[slot] = newSimSlot()
	}
	origin := uint64(slices.Index(s.nodes, n)+1)<<32 | n.incarnation
	opt := Options{Self: n.id, Origin: origin, NodeTimeout: simTimeout, Store: n, Clock: n, Scripts: n, RetrySlot: s.slots[0]}
	// most forget idle slots, as a server does
	if n.resetTerm = map[uint16]uint64{}; (origin>>32+n.incarnation)%4 != 0 {
		opt.Idle = func(slot uint16) (resetTerm uint64, ok bool) {
			resetTerm, ok = n.resetTerm[slot]
			return resetTerm, ok
		}
	}
	opt.OneRound = func() bool { return s.oneRound && !s.oldNodes }
	n.n = New(opt)
	n.n.Tick(s.now + n.ahead)
	n.out = map[*simNode]*stream{}
	for _, to := range s.nodes {
		if to != n {
			n.out[to] = &stream{s: s, from: n, to: to, slots: map[uint16]*streamSlot{}}
		}
	}
}

func nodeID(i int) ring.NodeID { return ring.NodeID(fmt.Sprintf("%040x", i+1)) }
