package controller

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// A primary has failed if it restarted, or if it is down and its last lease has expired. In the second case it may
// still return with its data. An in-sync replica has every acknowledged write for as long as its process lives. So:
//   - If an in-sync replica is serving, it is promoted immediately, and the other replicas stay in sync.
//   - If all nodes with the data are silent, the slot waits for the first to return. If the primary has restarted, a
//     silent replica is promoted in advance.
//   - If all of them have restarted, the slot restarts empty on a serving node.
//
// restart.go decides the slots that wait, and those of nodes that return with a journal.
//
// A silent primary is replaced only by a node seen very recently (nodeFacts.fresh), because a crashed replica looks
// healthy for most of a NodeTimeout, and the primary may yet return. One gap remains: the successor may crash up to 3/8
// NodeTimeout before its promotion, or soon after. The old primary cannot get the slots back then, because the
// successor may have served them.
//
// A node that has been allowed to exit is promoted only if the primary has restarted. Otherwise a briefly silent
// primary could lose a slot to a node that then exits with it.
//
// A primary whose journal has failed refuses writes, so it is replaced like a silent one (pass.fence). Such a node is
// promoted only if the primary has restarted, because its memory may then be the only complete copy. If its disk
// is only full, it is also the last choice to succeed a silent primary, because it serves reads and deletions.
//
// The old primary becomes a replica that is out of sync. It may have unreplicated writes, so it needs a full sync.

// chooseSuccessors fills p.successors for all slots at once, so that the new primaries are spread over the nodes.
func (p *pass) chooseSuccessors() {
	failing := slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return f.failing })
	vacating := slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return f.vacating })
	unfit := slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return !f.healthy || f.journalFailed })
	if !failing && !vacating && !unfit {
		return
	}
	p.successors = slices.Repeat([]ring.Index{ring.None}, ring.Slots)
	hasData := func(f *nodeFacts) bool { return f.failing && !f.restarted || f.journalFailed }
	p.chooseHealthy(vacating, hasData, func(f *nodeFacts) bool { return f.fresh && !f.journalFailed })
	p.chooseHealthy(vacating, func(f *nodeFacts) bool { return !hasData(f) }, func(f *nodeFacts) bool { return f.healthy && !f.journalFailed })
	if failing {
		if p.anyNode(func(i ring.Index) bool { return p.nodes[i].onlyFull() }) {
			p.chooseHealthy(vacating, func(f *nodeFacts) bool { return f.failing }, func(f *nodeFacts) bool { return f.fresh && f.onlyFull() })
		}
		// For restarted primaries, fall back to replicas whose health is uncertain.
		restarted := func(f *nodeFacts) bool { return f.restarted }
		p.choose(restarted, func(f *nodeFacts) bool { return !f.restarted && f.state != StateDown })
		p.choose(restarted, func(f *nodeFacts) bool { return !f.restarted })
	}
	if vacating {
		p.avoidCutLinks()
	}
}

// chooseHealthy picks successors among serving nodes. It prefers nodes that stay, and then those not on probation.
func (p *pass) chooseHealthy(vacating bool, from, may func(*nodeFacts) bool) {
	if !slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return from(&f) && (f.failing || f.vacating || !f.healthy || f.journalFailed) }) {
		return // no slot needs a successor
	}
	if slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return f.probation && may(&f) }) {
		p.choose(from, func(f *nodeFacts) bool { return may(f) && !f.vacating && !f.probation })
	}
	p.choose(from, func(f *nodeFacts) bool { return may(f) && !f.vacating })
	if vacating {
		p.choose(func(f *nodeFacts) bool { return from(f) && (f.failing || f.leaving || f.journalFailed) }, func(f *nodeFacts) bool { return may(f) && !f.leaving })
		p.choose(func(f *nodeFacts) bool { return from(f) && f.failing }, func(f *nodeFacts) bool { return may(f) && !f.mayExit })
	}
}

// choose assigns an in-sync replica that matches may to each unassigned slot whose primary matches from.
func (p *pass) choose(from, may func(*nodeFacts) bool) {
	for _, h := range ring.Heirs(p.Map, func(i ring.Index) bool { return !may(&p.nodes[i]) }) {
		primary := &p.nodes[p.Map.Slots[h.Slot].Primary]
		if p.successors[h.Slot] != ring.None || !from(primary) {
			continue
		}
		p.successors[h.Slot] = h.Node
		p.unsettled = p.unsettled || !primary.healthy
	}
}

// fence withholds leases from a primary with a failed journal if slot i has a successor, and reports whether that
// successor may be promoted now. A handoff would not do, because the primary may be unable to drain its writes.
func (p *pass) fence(i int, slot *ring.Slot) bool {
	if p.successors[i] == ring.None {
		return false
	}
	id := p.Map.ID(slot.Primary)
	if !slices.Contains(p.fenced, id) {
		p.fenced = append(p.fenced, id)
	}
	p.unsettled = true
	return p.MayPromote(id)
}

// promote replaces a slot's failed primary, or restarts the slot empty if its data is lost.
func (p *pass) promote(i int, slot *ring.Slot, step *slotStep) {
	primary := &p.nodes[slot.Primary]
	p.excludeRestarted(slot, step)
	if successor := p.successors[i]; successor != ring.None && !p.futileFailover(i, slot, successor) {
		step.primary = successor
		p.keepDeposed(slot, step)
		return
	}
	if !primary.restarted {
		// A replica that is still alive may be promoted after its next lease request.
		p.unsettled = p.unsettled || slices.ContainsFunc(slot.Copies(), func(r ring.Index) bool {
			f := &p.nodes[r]
			return slot.IsInSync(r) && !f.restarted && f.state != StateDown && !f.mayExit
		})
		return
	}
	if !p.mayEmpty(i, slot) {
		return
	}
	to := p.lightest(i, func(r ring.Index) bool { return p.nodes[r].healthy })
	if primary.state.Serving() {
		to = slot.Primary // the primary is back, as empty as any other node
		if i > 0 && p.Map.Slots[i-1].Primary == slot.Primary && p.successors[i-1] != ring.None && p.nodes[p.successors[i-1]].healthy {
			to = p.successors[i-1] // keep adjacent slots on one node
		}
		p.successors[i] = to
	}
	if to == ring.None {
		return // no node is healthy; retry in the next pass
	}
	p.counts[to].Primaries++
	*step = restartEmpty(slot, to)
}

// excludeRestarted removes restarted nodes from the in-sync set, and cancels a handoff to such a node.
func (p *pass) excludeRestarted(slot *ring.Slot, step *slotStep) {
	for _, r := range slot.Copies() {
		if p.nodes[r].restarted && slot.IsInSync(r) {
			step.markOutOfSync.add(r)
		}
	}
	if slot.Next != ring.None && p.nodes[slot.Next].restarted {
		step.clearNext = true
	}
}

func (p *pass) lighter(a, b ring.Index) bool {
	x, y := &p.Map.Nodes[a], &p.Map.Nodes[b]
	if stays, other := x.Weight > 0 && p.placeable(a), y.Weight > 0 && p.placeable(b); stays != other {
		return stays
	}
	return p.counts[a].Primaries*max(1, y.Weight) < p.counts[b].Primaries*max(1, x.Weight)
}
