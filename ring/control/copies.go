package control

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// sync changes the in-sync set of a slot whose primary is alive. A process that has ended takes its copies with it. About
// all other copies only the primary's word counts, because it alone knows what has been acknowledged. Its word must come
// from its present term and be about the slot's present copies: a copy that was dropped and added again has lost what the
// claim was about.
//
// A claim that a copy is complete is about the process that acknowledged the effects. If the map speaks of a newer process
// by now, the claim is about memory that is lost, even if the claim is new: the primary may not have noticed yet that its
// connection is dead.
func (p *pass) sync(i int, slot *ring.Slot, step *slotStep) {
	p.forget(slot, step)
	owner := &p.nodes[slot.Primary]
	if !owner.fit || owner.report.Epoch < slot.Epoch || owner.behind == nil && owner.synced == nil {
		return
	}
	present := p.CopiesSince == nil || owner.report.CopiesEpoch >= p.CopiesSince(i)
	for _, r := range slot.Copies() {
		switch {
		case slot.IsInSync(r):
			if says(owner.behind, r).Has(uint16(i)) {
				step.out.add(r)
			}
		case p.Gather && slot.Next != r, !present, p.nodes[r].restarted, p.nodes[r].absent: // later; lost; or about to be dropped
		case says(owner.synced, r).Has(uint16(i)):
			step.in.add(r)
		}
	}
}

// repair adds the copies that a slot lacks, and drops those that are too many. It does not move copies, except for empty
// slots, which cost nothing: they get one more copy where the ring wants it, and lose another one when that is in sync.
//
// A copy counts until its node has been silent for repairAfter, or is being drained. A complete copy is dropped only when
// there are enough other complete ones.
func (p *pass) repair(i int, slot *ring.Slot, step *slotStep) {
	have, complete, drained, coming := 0, 0, 0, false
	owner, places := &p.nodes[slot.Primary], p.places(i, slot)
	for _, r := range slot.Copies() {
		f := &p.nodes[r]
		inSync := slot.IsInSync(r) && !step.out.has(r)
		switch {
		case f.absent && !inSync:
			step.drop.add(r)
			continue
		case f.absent:
			continue // its primary will say that it is behind
		case p.Map.Nodes[r].Draining:
			drained++
			continue
		}
		have++
		if inSync && f.fit {
			complete++
		}
		coming = coming || !inSync && f.fit && (places.has(r) || p.Want != nil && p.Want[i] == r && p.moves(i, owner.report))
	}
	switch {
	case p.WantCopies == nil:
	case p.complete(i, slot, step, have, places):
	case have+drained > p.Replicas && complete >= p.Replicas && !coming:
		p.trim(i, slot, step, places)
	}
}

// wants reports whether the ring wants a copy of slot i at r.
func (p *pass) wants(i int, r ring.Index) bool { return p.WantCopies != nil && p.WantCopies[i].has(r) }

// places is where the copies of a slot should be. The ring has chosen them for the primary that it wants. If the slot stays where it is, one of them may be
// in the zone of its primary. The node that was to be primary takes the place of that one.
func (p *pass) places(i int, slot *ring.Slot) copySet {
	if p.WantCopies == nil {
		return noCopies
	}
	places := p.WantCopies[i]
	if p.Want == nil || p.Want[i] == ring.None || places.has(slot.Primary) {
		return places
	}
	to, zone := p.Want[i], p.Map.Nodes[slot.Primary].Zone
	if p.Map.Nodes[to].Zone == zone || !p.nodes[to].relieved && p.moves(i, p.nodes[slot.Primary].report) {
		return places
	}
	if k := slices.IndexFunc(places[:], func(r ring.Index) bool { return r != ring.None && p.Map.Nodes[r].Zone == zone }); k >= 0 {
		places[k] = to
	}
	return places
}

// complete adds copies where the ring wants them, and reports whether it did; have is how many count already.
func (p *pass) complete(i int, slot *ring.Slot, step *slotStep, have int, places copySet) bool {
	owner := &p.nodes[slot.Primary]
	empty := p.Want != nil && owner.report.Epoch >= slot.Epoch && p.moves(i, owner.report)
	stays := func(r ring.Index) bool { return !p.Map.Nodes[r].Draining }
	// Where a slot has as many copies as it may, and needs another one, that of a node which is being drained goes first.
	fits := func() bool {
		return int(slot.ReplicaCount)-step.drop.len()+step.add.len() < ring.MaxReplicas || have < p.Replicas && p.makeRoom(slot, stays, step)
	}
	hopes := 0 // places that may be free soon
	for k, r := range places {
		if r == ring.None || r == slot.Primary || slot.ReplicaAt(r) >= 0 || have >= p.Replicas && (!empty || k >= p.Replicas) {
			continue
		}
		if !p.placeable(r) {
			if p.nodes[r].present && !p.nodes[r].leaving {
				hopes++
			}
			continue
		}
		if !fits() {
			break
		}
		step.add.add(r)
		have++
	}
	if have < p.Replicas && p.Want != nil && p.Want[i] != ring.None && (p.nodes[p.Want[i]].relieved || p.WantIsNew && hopes == 0) {
		// The ring would have that node as primary, and so has no other place for this copy. But the slot stays: that node is relieved, or the slot has got keys, or it
		// is to stay with its neighbours.
		if r := p.Want[i]; r != slot.Primary && slot.ReplicaAt(r) < 0 && p.placeable(r) && fits() {
			step.add.add(r)
			have++
		}
	}
	if have+hopes < p.Replicas && p.others(slot, step) {
		p.lacking = true
	}
	return step.add.len() > 0
}

// others reports whether there is a node for one more copy of the slot.
func (p *pass) others(slot *ring.Slot, step *slotStep) bool {
	n := p.able - step.add.len()
	for _, r := range append(slices.Clone(slot.Copies()), slot.Primary) {
		if p.placeable(r) {
			n--
		}
	}
	return n > 0
}

// trim drops the copies that are too many: first those that are not complete, then those that the ring does not want, then
// those at the nodes that have most copies.
func (p *pass) trim(i int, slot *ring.Slot, step *slotStep, places copySet) {
	copies := p.copiesAt(i)
	// The ring may have been asked when slots were to have more copies. Only the first ones count, as in complete: otherwise a copy could be made, dropped,
	// and made again for ever.
	first := places[:min(p.Replicas, ring.MaxReplicas)]
	better := func(a, b ring.Index) bool {
		if x, y := slices.Contains(first, a), slices.Contains(first, b); x != y {
			return x
		}
		return copies[a] < copies[b]
	}
	var keep []ring.Index
	for _, r := range slot.Copies() {
		if !slot.IsInSync(r) || step.out.has(r) || !p.nodes[r].fit || p.Map.Nodes[r].Draining {
			continue
		}
		at := slices.IndexFunc(keep, func(k ring.Index) bool { return better(r, k) })
		if at < 0 {
			at = len(keep)
		}
		keep = slices.Insert(keep, at, r)
	}
	keep = keep[:p.Replicas]
	for _, r := range slot.Copies() {
		if !slices.Contains(keep, r) {
			step.drop.add(r)
			p.counts[r].Replicas--
		}
	}
	step.in = noCopies // of copies that are dropped
}
