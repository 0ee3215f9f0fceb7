package controller

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

// A handoff holds its slot's requests for a few milliseconds, and with them the later requests of their connections. If
// thousands of slots are held at once, every client soon asks for one. So in a busy cluster, the handoffs that only
// even out load proceed in small steps. Those of a shutdown, a drain or a manual failover do not wait.

const (
	// busyOpsPerSec is the request rate of all nodes together from which a cluster counts as busy.
	busyOpsPerSec = 1000
	// maxHandingOver limits the open handoffs of a cluster that is not busy.
	maxHandingOver = ring.Slots / 8
	// handoffStep limits those of a busy cluster, to under 1% of all slots.
	handoffStep = ring.Slots / 128
	// handoffPause separates two steps. Each takes two new maps, which would otherwise keep all nodes' CPUs busy.
	handoffPause = 40 * time.Millisecond
)

// handoffBudget returns how many handoffs that only even out load may be open.
func (p *pass) handoffBudget() int {
	ops := int64(0)
	for i := range p.nodes {
		if p.nodes[i].present {
			ops += min(p.nodes[i].report.OpsPerSec, busyOpsPerSec)
		}
	}
	switch {
	case ops < busyOpsPerSec:
		return maxHandingOver
	case p.Now < p.NextHandoffs:
		return 0
	}
	return handoffStep
}

// PauseAfter returns the value of NextHandoffs once changes are proposed. Each change of primary starts a pause.
func PauseAfter(s *State, changes []ring.Change) time.Duration {
	for _, c := range changes {
		if set, ok := c.(ring.SetSlots); ok && set.Primary != "" {
			return s.Now + handoffPause
		}
	}
	return s.NextHandoffs
}

// handoffCost returns how much of the budget a slot's handoff takes. Few requests go to an empty slot, so it is free.
func (p *pass) handoffCost(slot uint16) int {
	if p.nodes[p.Map.Slots[slot].Primary].report.NonEmpty.Has(slot) {
		return 1
	}
	return 0
}
