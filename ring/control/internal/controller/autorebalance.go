package controller

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// The leader plans a rebalance when the nodes have been steady for a while, and the slots look unevenly distributed, or
// have copies that share a failure domain needlessly. How that came about does not matter. Draining, degraded and
// long-absent nodes are left out, because they may stay so forever. The plan has the last word: if it gains little,
// failure domains or memory limits allow nothing better, and the leader plans again only after the nodes have changed.

// AutoMode is the setting auto-rebalance.
type AutoMode uint8

// The modes.
const (
	AutoNo       AutoMode = iota // plans only show which nodes lack slots
	AutoReturned                 // new nodes wait for an operator's rebalance; see NodeView.New
	AutoYes
)

const (
	// autoRebalanceDelay is how long the imbalance must last, because nodes are often added in groups.
	autoRebalanceDelay = 10 * time.Second
	// balanceCheckInterval spares most runs of the controller the scans of all slots.
	balanceCheckInterval = time.Second / 2
	// maxPartialPlans limits the rebalances in a row that each free memory for the next.
	maxPartialPlans = 16
	// AutoRebalanceInterval is the time after which a plan that has failed, or was abandoned, is tried again.
	AutoRebalanceInterval = time.Minute
)

// AutoRebalancer decides when a plan is due. Only the control loop uses it.
type AutoRebalancer struct {
	Mode AutoMode

	running uint64 // ID of the last rebalance that was seen running
	ended   uint64 // ID of the last rebalance whose end has been seen
	round
}

// round is what an AutoRebalancer has learned since the inputs of a plan last changed.
type round struct {
	nodes    []balanceInput
	replicas int
	mayEvict bool
	epoch    uint64        // of the map in which they changed
	since    time.Duration // Mono time since which a plan has been needed, or 0
	checkAt  time.Duration // Mono time
	retryAt  time.Duration // Mono time
	plans    int
	settled  bool      // no plan would do better
	prompt   bool      // the next plan continues one that has freed little memory, so it needs no new reports
	last     *AutoPlan // nil before the first plan, and once a rebalance has done its moves
}

// Due reports whether the leader should call PlanAuto now, and pass the result to Record. busy means that it is
// computing a plan.
func (a *AutoRebalancer) Due(s *State, busy bool) bool {
	p := s.newFacts()
	if nodes, evicts := p.balanceInputs(), p.mayEvict(); !slices.Equal(nodes, a.nodes) || s.Replicas != a.replicas || evicts != a.mayEvict {
		a.round = round{nodes: nodes, replicas: s.Replicas, mayEvict: evicts, epoch: s.Map.Epoch}
	}
	if r := s.Map.Rebalance; r.Running() {
		a.running = r.ID
	} else if r != nil && r.ID != a.ended {
		a.noteEnd(r)
	}
	if s.Now < a.checkAt {
		return false
	}
	a.checkAt = s.Now + balanceCheckInterval
	if busy || a.settled || s.Map.Rebalance.Running() || !p.needsRebalance(a.Mode) {
		a.since = 0
		return false
	}
	if a.since == 0 {
		a.since = s.Now
	}
	if !a.prompt && s.Now < max(a.since+autoRebalanceDelay, a.retryAt) {
		return false
	}
	a.since, a.retryAt, a.prompt = 0, s.Now+AutoRebalanceInterval, false
	return true
}

// noteEnd accepts the result of a rebalance among the present nodes, whoever has started it, and an operator's
// cancellation. Planning again would move slots back and forth where limits have left their numbers uneven.
func (a *AutoRebalancer) noteEnd(r *ring.Rebalance) {
	complete := r.State == ring.RebalanceDone && r.SlotsDone == r.Slots && r.ID > a.epoch
	cancelled := r.State == ring.RebalanceCancelled && (r.ID > a.epoch || r.ID == a.running)
	if complete && a.last != nil && a.last.partial && a.plans < maxPartialPlans {
		a.retryAt, a.prompt = 0, a.last.inPlace // it has freed memory for the rest
	} else {
		a.settled = a.settled || complete || cancelled
	}
	if a.ended = r.ID; !cancelled {
		a.last = nil
	}
}

// Record takes note of a plan.
func (a *AutoRebalancer) Record(plan *AutoPlan) {
	if plan.epoch >= a.epoch {
		a.last, a.plans, a.settled = plan, a.plans+1, a.settled || plan.Want == nil
	}
}

// Annotate marks the nodes of v that lack slots, and those that will get them without an operator.
func (a *AutoRebalancer) Annotate(v *View, s *State) {
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		node := v.Nodes[n.ID]
		if a.settled && a.last != nil && node.State.Serving() {
			share := a.last.shares[n.ID]
			node.Underloaded = node.Underloaded || node.PrimarySlots+node.ReplicaSlots < share-max(minImbalanceSlots, share/10)
		}
		included := a.Mode == AutoYes || a.Mode == AutoReturned && !node.New
		lacks := node.Underloaded || !node.State.Serving() || node.Leaving || node.Degraded
		node.Owed = included && lacks && !a.settled && !n.Draining && !s.demoted(n)
		v.Nodes[n.ID] = node
	}
}

// balances reports whether an automatic rebalance includes node i.
func (p *pass) balances(mode AutoMode, i ring.Index) bool {
	return p.placeable(i) && (mode == AutoYes || !p.LastView[p.Map.ID(i)].New)
}

// needsRebalance reports whether a plan is worth computing. It is not while a replica syncs, because spreadPrimaries
// may then even out the nodes without copying more.
func (p *pass) needsRebalance(mode AutoMode) bool {
	among := func(i ring.Index) bool { return p.balances(mode, i) }
	uneven := p.unevenPrimaries(among) || p.unevenCopies(among)
	return (uneven || p.crowding(p.Map) > 0) && p.steady() && !p.anySyncing()
}

func (p *pass) anySyncing() bool {
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slices.ContainsFunc(slot.Copies(), func(r ring.Index) bool { return !slot.IsInSync(r) && p.placeable(r) }) {
			return true
		}
	}
	return false
}

// balanceInput holds the properties of a node that determine a rebalance.
type balanceInput struct {
	member      ring.Member
	machine     string
	incarnation uint64
	placeable   bool
	memoryLimit int64 // 0 means no limit
}

func (p *pass) balanceInputs() []balanceInput {
	nodes := make([]balanceInput, len(p.nodes))
	for i := range nodes {
		n := &p.Map.Nodes[i]
		nodes[i] = balanceInput{member: ring.Member{ID: n.ID, Weight: n.Weight, Zone: n.Zone}, incarnation: n.Incarnation, placeable: p.placeable(ring.Index(i))}
		nodes[i].machine, nodes[i].memoryLimit = p.machine(n.ID), p.nodes[i].report.MemoryLimit
	}
	return nodes
}

// steady reports whether no node is joining or leaving, and every slot has a healthy primary that stays. It returns
// false while a node is on probation, because a rebalance would give that node its slots back.
func (p *pass) steady() bool {
	if p.spreading() { // a rebalance would cancel the rest
		return false
	}
	for i := range p.nodes {
		f := &p.nodes[i]
		if f.absent && !f.awaited || f.draining {
			continue
		}
		if f.probation || !p.placeable(ring.Index(i)) {
			return false
		}
	}
	for i := range p.Map.Slots {
		if primary := p.Map.Slots[i].Primary; primary == ring.None || !p.placeable(primary) {
			return false
		}
	}
	return true
}
