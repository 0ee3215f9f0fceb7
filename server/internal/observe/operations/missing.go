package operations

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// Primary is what a node knows about the copies of its primary slots.
type Primary struct {
	Self     ring.NodeID
	Map      *ring.Map
	View     *control.View
	Replicas int // configured per slot

	// Syncing holds the connected replicas with slots in or before a full sync. Others may need only their backlog.
	Syncing map[ring.NodeID]bool
	// Live reports whether a replica's stream has a slot, so that it needs no full sync.
	Live func(replica ring.NodeID, slot uint16) bool
}

// MissingCopies calls add for each of the node's primary slots that needs full syncs, with their number.
//
// The leader assigns the replicas of a rebalance, a drain or a handoff in batches, so those that it has yet to assign
// count too. The replicas of a dead node count only once their repair has begun, because the node may return.
func MissingCopies(p *Primary, add func(slot uint16, copies int)) {
	self := p.Map.IndexOf(p.Self)
	if self == ring.None {
		return
	}
	c := census{Primary: p, roles: make([]role, len(p.Map.Nodes))}
	for i := range p.Map.Nodes {
		if c.roles[i] = roleOf(p.View.Nodes[p.Map.Nodes[i].ID]); c.roles[i] == staying {
			c.staying++
		}
	}
	var goals []ring.SlotGoal
	var places []ring.Index
	if r := p.Map.Rebalance; r.Running() {
		goals, places = r.Goals, r.Places(p.Map)
	}
	if len(goals) == 0 && c.atRest() {
		return // a scan of all slots would show in the clients' tail latency
	}
	for i := range p.Map.Slots {
		if p.Map.Slots[i].Primary != self {
			continue
		}
		slot := uint16(i)
		copies := c.missing(slot)
		for len(goals) > 0 && goals[0].Slot < slot {
			goals = goals[1:]
		}
		if len(goals) > 0 && goals[0].Slot == slot {
			copies = max(copies, c.missingForGoal(&goals[0], places))
		}
		if copies > 0 {
			add(slot, copies)
		}
	}
}

// role says what becomes of a node's slots.
type role uint8

const (
	staying role = iota
	gone
	draining
	leaving
)

func roleOf(n control.NodeView) role {
	switch {
	case n.State == control.StateDown:
		return gone
	case n.State == control.StateDraining, n.Degraded:
		return draining
	case n.Leaving:
		return leaving
	}
	return staying
}

type census struct {
	*Primary
	roles   []role // by index in the map
	staying int
}

// atRest reports whether no node receives a full sync or gives up its slots, so that missing is 0 for every slot.
func (c *census) atRest() bool {
	for i, role := range c.roles {
		if role == draining || role == leaving || c.Syncing[c.Map.Nodes[i].ID] {
			return false
		}
	}
	return true
}

// has reports whether node n has the keys of a slot.
func (c *census) has(n ring.Index, slot uint16) bool {
	s := &c.Map.Slots[slot]
	return n == s.Primary || s.IsInSync(n) || s.ReplicaAt(n) >= 0 && c.Live(c.Map.ID(n), slot)
}

// missing counts a slot's replicas that are assigned and incomplete, or those that a drain or a handoff needs.
func (c *census) missing(slot uint16) int {
	s := &c.Map.Slots[slot]
	var complete [leaving + 1]int // by role
	complete[c.roles[s.Primary]]++
	assigned := 0
	for _, r := range s.Copies() {
		if c.has(r, slot) {
			complete[c.roles[r]]++
		} else if c.roles[r] != gone && c.Syncing[c.Map.ID(r)] {
			assigned++
		}
	}
	wanted := 0
	switch {
	case complete[draining] > 0:
		wanted = c.Replicas + 1
	case complete[leaving] > 0:
		wanted = 1 // a node that shuts down only waits until it does not have the last copy
	}
	return max(assigned, min(wanted, c.staying)-complete[staying])
}

// missingForGoal counts the nodes of a rebalance's goal that lack the slot. The leader abandons a goal with a node that
// does not stay.
func (c *census) missingForGoal(g *ring.SlotGoal, places []ring.Index) (copies int) {
	holders := append(make([]ring.Index, 0, 1+ring.MaxReplicas), g.Primary)
	for _, holder := range append(holders, g.Copies()...) {
		switch n := places[holder]; {
		case n == ring.None || c.roles[n] != staying:
			return 0
		case !c.has(n, g.Slot):
			copies++
		}
	}
	return copies
}
