package controller

import (
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/ring"
)

// Recovery describes how a cluster continues without its unreachable nodes.
type Recovery struct {
	Plan  string         `json:"plan"` // fingerprint of the map and the survivors
	Nodes []RecoveryNode `json:"nodes"`
	Lost  int            `json:"lost_slots"`        // number of slots that no survivor has; they restart empty
	Where string         `json:"lost,omitempty"`    // the lost slots, as ranges
	Done  string         `json:"cluster,omitempty"` // ID of the new cluster, once it is running

	// Waiting is the number of waiting slots, if the cluster has a quorum. It then keeps its ID and all its nodes.
	Waiting int `json:"waiting_slots,omitempty"`
	// Salvaged counts the waiting slots that go on with a damaged or outdated copy, which may lack writes.
	Salvaged      int    `json:"salvaged_slots,omitempty"`
	SalvagedWhere string `json:"salvaged,omitempty"` // those slots, as ranges

	// WithStale is the alternative plan that also uses stale copies, or nil if an older node may have some. Its Stale
	// counts the salvaged slots that roll back to such a copy.
	WithStale *Recovery `json:"with_stale,omitempty"`
	Stale     int       `json:"stale_slots,omitempty"`
}

// RecoveryNode is one node of the old cluster.
type RecoveryNode struct {
	ID           ring.NodeID `json:"id"`
	Addr         string      `json:"addr"`
	Answers      bool        `json:"answers"`         // the node is a survivor; the others are abandoned
	Empty        bool        `json:"empty,omitempty"` // the node has restarted and holds no data
	Since        int64       `json:"since,omitempty"` // when it lost quorum, in Unix ms; it lacks later writes
	PrimarySlots int         `json:"primary_slots"`   // the node's primary slots after the recovery

	Restoring bool `json:"restoring,omitempty"` // the node has restarted, and has its data from a journal
}

// recoveryEpochGap is added to the newest known epoch, because a survivor may have seen a few more changes.
const recoveryEpochGap = 1000

// ReduceToSurvivors computes the map of a cluster reduced to survivors. Recovery.Plan stays empty.
//
// A slot keeps a surviving primary, or else promotes an in-sync replica, or else restarts empty. A survivor whose
// incarnation differs from the map's has no data, unless it is restoring. Then it keeps its roles and its old
// incarnation, and the new cluster's controller decides on its journal.
func ReduceToSurvivors(m *ring.Map, survivors map[ring.NodeID]uint64, restoring []ring.NodeID, wall int64) (Recovery, *ring.Map, error) {
	var p Recovery
	base := *m
	base.Epoch, base.ClusterID = m.Epoch+recoveryEpochGap, ""
	pass := &pass{State: &State{Map: &base, AcceptLoss: true}}

	gone := make([]bool, len(base.Nodes))
	var changes, removed []ring.Change
	for i := range base.Nodes {
		n := &base.Nodes[i]
		now, answers := survivors[n.ID]
		restores := now > n.Incarnation && slices.Contains(restoring, n.ID)
		gone[i] = !answers || now != n.Incarnation && !restores
		p.Nodes = append(p.Nodes, RecoveryNode{ID: n.ID, Addr: n.Addr, Answers: answers, Empty: answers && gone[i], Restoring: restores})
		pass.nodes = append(pass.nodes, nodeFacts{report: noReport, restarted: answers && gone[i]})
		switch {
		case !answers:
			pass.nodes[i].state = StateDown
			removed = append(removed, ring.RemoveNode{ID: n.ID})
		case gone[i] && now > n.Incarnation:
			changes = append(changes, ring.UpdateNode{ID: n.ID, Addr: n.Addr, Bus: n.Bus, Weight: n.Weight, Zone: n.Zone, Incarnation: now})
		}
	}
	successors := make([]ring.Index, ring.Slots)
	for i := range successors {
		successors[i] = ring.None
	}
	for _, h := range ring.Heirs(&base, func(i ring.Index) bool { return gone[i] }) {
		successors[h.Slot] = h.Node
	}

	var steps stepGroups
	var lost []ring.SlotRange
	assigned := make([]int, len(base.Nodes)) // lost slots assigned to each node
	block, to := -1, ring.None               // lost slots are assigned in blocks of adjacent slots
	for i := range base.Slots {
		slot := &base.Slots[i]
		step := newStep(slot)
		for _, r := range slot.Copies() {
			if gone[r] {
				step.drop.add(r)
			}
		}
		step.clearNext = slot.Next != ring.None
		switch {
		case slot.Primary == ring.None:
			continue
		case !gone[slot.Primary]:
		case successors[i] != ring.None:
			step.primary = successors[i]
		default:
			p.Lost++
			lost = appendSlot(lost, uint16(i))
			if now := i * blocksPerNode * len(base.Nodes) / ring.Slots; now != block {
				block, to = now, p.leastAssigned(assigned)
			}
			assigned[to]++
			step = restartEmpty(slot, to)
		}
		if step != newStep(slot) {
			steps.add(step, uint16(i))
		}
	}
	p.Where = SlotsText(lost)
	changes = slices.Concat(changes, pass.setSlots(&steps), removed, recordRecovery(&base, p.Nodes, wall))
	if err := pass.checkDiscards(changes); err != nil {
		return Recovery{}, nil, err
	}
	next, err := base.Apply(changes...)
	if err != nil {
		return Recovery{}, nil, err
	}
	counts := next.Counts()
	for i := range p.Nodes {
		if at := next.IndexOf(p.Nodes[i].ID); at != ring.None {
			p.Nodes[i].PrimarySlots = counts[at].Primaries
		}
	}
	return p, next, nil
}

// SlotsText formats ranges like "5,7-9".
func SlotsText(ranges []ring.SlotRange) string {
	var b []byte
	for _, r := range ranges {
		if len(b) > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, uint64(r.Start), 10)
		if r.End > r.Start {
			b = strconv.AppendUint(append(b, '-'), uint64(r.End), 10)
		}
	}
	return string(b)
}

// leastAssigned returns the survivor with the fewest lost slots assigned. The planning node is always a survivor.
func (p *Recovery) leastAssigned(begun []int) ring.Index {
	best := ring.None
	for i := range p.Nodes {
		if p.Nodes[i].Answers && (best == ring.None || begun[i] < begun[best]) {
			best = ring.Index(i)
		}
	}
	return best
}
