package ring

import (
	"cmp"
	"fmt"
	"slices"
)

// Move is the change to one slot between two maps with the same nodes.
type Move struct {
	Slot uint16
	From Index   // the old primary, or None
	To   Index   // the new primary; equals From if only replicas change
	Keep bool    // From stays as a replica; it has the data
	Add  []Index // other nodes that become replicas
	Drop []Index // replicas that give up the slot
	Load []Index // nodes that need a full sync: Add, and To unless it is in sync
}

// Moved reports whether the primary changes.
func (m *Move) Moved() bool { return m.From != m.To }

// Holding is a node's slot counts and load.
type Holding struct {
	Count
	Cost         // total of the primary slots; zero if costs are unknown
	Memory int64 // bytes in primary and replica slots
}

// NodePlan is what a plan means for one node.
type NodePlan struct {
	ID            NodeID
	Before, After Holding
	In, Out       int   // primary slots gained and lost
	Load          int   // slots received by full sync
	LoadBytes     int64 // total size of the slots received
}

// MovePlan lists the moves from one map to another.
type MovePlan struct {
	Moves     []Move     // in execution order
	Nodes     []NodePlan // by node index
	Primaries int        // moves that change a primary
	Loads     int        // number of full syncs, one per slot and receiver
	LoadBytes int64      // total size of the full syncs
}

// Plan returns one move for each slot that differs between cur and want, ignoring replica order and in-sync state.
// costs is optional and only affects the totals. Plan returns ErrPlace if the maps have different nodes.
//
// Moves that copy no data come first. The rest are ordered round-robin by receiver, so that concurrent moves do not all
// wait for one node.
func Plan(cur, want *Map, costs *[Slots]Cost) (*MovePlan, error) {
	if !slices.EqualFunc(cur.Nodes, want.Nodes, func(a, b Node) bool { return a.ID == b.ID }) {
		return nil, fmt.Errorf("%w: the two maps have different nodes", ErrPlace)
	}
	p := &MovePlan{Nodes: make([]NodePlan, len(cur.Nodes))}
	if costs == nil {
		costs = new([Slots]Cost)
	}
	before, after := holdings(cur, costs), holdings(want, costs)
	for i := range p.Nodes {
		p.Nodes[i] = NodePlan{ID: cur.Nodes[i].ID, Before: before[i], After: after[i]}
	}
	for slot := range cur.Slots {
		move, differs := difference(&cur.Slots[slot], &want.Slots[slot])
		if !differs {
			continue
		}
		move.Slot = uint16(slot)
		p.Moves = append(p.Moves, move)
		p.tally(&move, costs[slot].Bounded().Bytes)
	}
	p.order()
	return p, nil
}

// difference returns the move from slot state a to b, and whether they differ.
func difference(a, b *Slot) (Move, bool) {
	m := Move{From: a.Primary, To: b.Primary}
	if m.Moved() && m.To != None && m.From != None && !a.IsInSync(m.To) {
		m.Load = append(m.Load, m.To)
	}
	for _, r := range b.Copies() {
		if r == a.Primary {
			m.Keep = true
			continue
		}
		if a.ReplicaAt(r) >= 0 {
			continue
		}
		m.Add = append(m.Add, r)
		if a.Primary != None {
			m.Load = append(m.Load, r)
		}
	}
	for _, r := range a.Copies() {
		if b.ReplicaAt(r) < 0 && r != b.Primary {
			m.Drop = append(m.Drop, r)
		}
	}
	leaves := a.Next != None && a.Next != b.Primary // a handoff to the wrong node is in progress
	return m, m.Moved() || leaves || len(m.Add)+len(m.Drop) > 0
}

func holdings(m *Map, costs *[Slots]Cost) []Holding {
	h := make([]Holding, len(m.Nodes))
	for i, c := range m.Counts() {
		h[i].Count = c
	}
	for i := range m.Slots {
		s, c := &m.Slots[i], costs[i].Bounded()
		if s.Primary == None {
			continue
		}
		of := &h[s.Primary]
		of.Keys, of.Bytes, of.Ops = of.Keys+c.Keys, of.Bytes+c.Bytes, of.Ops+c.Ops
		of.Memory += c.Bytes
		for _, r := range s.Copies() {
			h[r].Memory += c.Bytes
		}
	}
	return h
}

// tally adds a move of a slot of the given size to the plan's totals.
func (p *MovePlan) tally(m *Move, bytes int64) {
	if m.Moved() {
		p.Primaries++
		if m.To != None {
			p.Nodes[m.To].In++
		}
		if m.From != None {
			p.Nodes[m.From].Out++
		}
	}
	p.Loads += len(m.Load)
	for _, i := range m.Load {
		p.Nodes[i].Load++
		p.Nodes[i].LoadBytes += bytes
		p.LoadBytes += bytes
	}
}

func (p *MovePlan) order() {
	type key struct{ loads, turn, slot int }
	turns := make([]int, len(p.Nodes)) // moves per receiver so far
	keys := make([]key, Slots)
	for i := range p.Moves {
		m := &p.Moves[i]
		k := key{slot: int(m.Slot)}
		if len(m.Load) > 0 {
			k.loads = 1
			k.turn = turns[m.Load[0]]
			turns[m.Load[0]]++
		}
		keys[m.Slot] = k
	}
	slices.SortFunc(p.Moves, func(a, b Move) int {
		x, y := keys[a.Slot], keys[b.Slot]
		return cmp.Or(cmp.Compare(x.loads, y.loads), cmp.Compare(x.turn, y.turn), cmp.Compare(x.slot, y.slot))
	})
}
