package control

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// What happens to a slot whose primary is gone. A node is gone if its process has ended, which a higher incarnation of its
// successor shows. A node that is silent and whose last lease has run out counts as gone too, but it may come back with
// its memory.
//
// A copy has every acknowledged write as long as the map has it in sync and its process lives. So:
//
//	a complete copy is at a node that serves        that node becomes primary at once; the others stay in sync, each
//	                                                has every acknowledged write
//	complete copies are only at nodes that are not  the primary's own counts, if it is only silent. The slot waits for
//	heard of just now                               whichever comes back first; if the primary's process has ended, one of
//	                                                the others is made primary meanwhile, so that it serves when it is back
//	nobody has been heard of for LostSlotsAfter,    the slot is given up: it begins anew, empty, at a node that serves
//	or all their processes have ended
//
// A silent primary may come back in a moment with all its data, and must not find its slots given to nodes that are gone
// themselves. So they go only to a node that surely was there a moment ago (nodeFacts.lives): a node that has just crashed
// still seems to serve for most of a NodeTimeout. If no such node has a complete copy, the slot waits until one of them,
// or its primary, is heard again. One gap remains: the new primary may crash within 3/8 of a NodeTimeout before it is
// chosen, or soon after. The old primary does not get its slots back then, because the new one may have served as soon as
// it saw the map.
//
// A node that has been told that it may end counts as gone: its copies are used only if the process of the primary has
// ended. Otherwise a primary that was silent for a moment could be the last one to have a slot, and would find it given to
// a node that ends with it.
//
// The old primary is not a replica afterwards, because it may have writes that no other node has. Repair makes it a
// replica again, with a new copy.

// chooseHeirs fills heirs. It chooses the new primaries of many slots at once, so that they are spread over the nodes.
func (p *pass) chooseHeirs() {
	failing := slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return f.failing })
	yielding := slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return f.yields })
	unfit := slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return !f.fit })
	if !failing && !yielding && !unfit {
		return
	}
	p.heirs = slices.Repeat([]ring.Index{ring.None}, ring.Slots)
	silent := func(f *nodeFacts) bool { return f.failing && !f.restarted }
	p.chooseFit(yielding, silent, func(f *nodeFacts) bool { return f.lives })
	p.chooseFit(yielding, func(f *nodeFacts) bool { return !silent(f) }, func(f *nodeFacts) bool { return f.fit })
	if failing {
		// Copies of whom it is not known just now whether they can be served.
		restarted := func(f *nodeFacts) bool { return f.restarted }
		p.choose(restarted, func(f *nodeFacts) bool { return !f.restarted && f.state != StateDown })
		p.choose(restarted, func(f *nodeFacts) bool { return !f.restarted })
	}
}

// chooseFit chooses among the nodes that serve. Nodes that stay come first, and of these, the ones that are not on probation.
func (p *pass) chooseFit(yielding bool, from, may func(*nodeFacts) bool) {
	if !slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return from(&f) && (f.failing || f.yields || !f.fit) }) {
		return // nobody needs an heir
	}
	if slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return f.probation && may(&f) }) {
		p.choose(from, func(f *nodeFacts) bool { return may(f) && !f.yields && !f.probation })
	}
	p.choose(from, func(f *nodeFacts) bool { return may(f) && !f.yields })
	if yielding {
		p.choose(func(f *nodeFacts) bool { return from(f) && (f.failing || f.leaving) }, func(f *nodeFacts) bool { return may(f) && !f.leaving })
		p.choose(func(f *nodeFacts) bool { return from(f) && f.failing }, func(f *nodeFacts) bool { return may(f) && !f.letGo })
	}
}

// choose gives the slots of some primaries, of those that have no heir yet, to in-sync replicas of some kind.
func (p *pass) choose(from, may func(*nodeFacts) bool) {
	for _, h := range ring.Heirs(p.Map, func(i ring.Index) bool { return !may(&p.nodes[i]) }) {
		owner := &p.nodes[p.Map.Slots[h.Slot].Primary]
		if p.heirs[h.Slot] != ring.None || !from(owner) {
			continue
		}
		p.heirs[h.Slot] = h.Node
		p.unsettled = p.unsettled || !owner.fit
	}
}

// succeed gives a slot whose primary is gone to the node that can have it.
func (p *pass) succeed(i int, slot *ring.Slot, step *slotStep) {
	owner := &p.nodes[slot.Primary]
	p.forget(slot, step)
	if heir := p.heirs[i]; heir != ring.None {
		step.primary = heir
		return
	}
	if !owner.restarted {
		last := owner.heard
		for _, r := range slot.Copies() {
			f := &p.nodes[r]
			if !slot.IsInSync(r) || f.restarted {
				continue
			}
			if f.state != StateDown && !f.letGo {
				p.unsettled = true
				return // it may be the heir as soon as it is heard of again
			}
			last = max(last, f.heard)
		}
		if p.LostSlotsAfter < 0 || p.Now-last <= p.LostSlotsAfter {
			return
		}
	}
	to := p.lightest(i, func(r ring.Index) bool { return p.nodes[r].fit })
	if owner.restarted && owner.state.Serving() {
		to = slot.Primary // the primary is back, as empty as any other node
		if i > 0 && p.Map.Slots[i-1].Primary == slot.Primary && p.heirs[i-1] != ring.None && p.nodes[p.heirs[i-1]].fit {
			to = p.heirs[i-1] // neighbours stay together
		}
		p.heirs[i] = to
	}
	if to == ring.None {
		return // the next pass may find somebody
	}
	p.counts[to].Primaries++
	*step = newStep(slot)
	step.primary, step.force = to, true
	for _, r := range slot.Copies() {
		if r != to {
			step.drop.add(r)
		}
	}
}

// forget takes nodes whose memory is lost out of the in-sync set and out of a handoff.
func (p *pass) forget(slot *ring.Slot, step *slotStep) {
	for _, r := range slot.Copies() {
		if p.nodes[r].restarted && slot.IsInSync(r) {
			step.out.add(r)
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
