package control

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// updateInSync updates the in-sync set of a slot whose primary is alive. Restarted replicas are removed. For all others
// the primary's report decides, because only the primary knows what was acknowledged.
//
// The report must be from the primary's current term and about the current replica set: a replica that was dropped and
// re-added has lost its data. It must also name the replica's current incarnation, because the primary may not have
// noticed yet that the replica restarted.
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
		case p.Gather && slot.Next != r, !present, p.nodes[r].restarted, p.nodes[r].absent:
			// The change is deferred, the data is lost, or the replica is about to be dropped.
		case says(owner.synced, r).Has(uint16(i)):
			step.in.add(r)
		}
	}
}

// repair adds missing replicas and drops surplus ones. It relocates replicas only for empty slots, where that is free:
// it adds one at the target node, and drops another once the new one is in sync.
//
// A replica counts unless its node is draining or absent. An in-sync replica is dropped only if enough others remain.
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
			continue // the primary will report it as behind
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

// wants reports whether the target placement has a replica of slot i on node r.
func (p *pass) wants(i int, r ring.Index) bool { return p.WantCopies != nil && p.WantCopies[i].has(r) }

// replicaTargets returns the nodes that should hold a slot's replicas. They were chosen for the target primary, so if
// the slot does not move, one of them may share a zone with the actual primary. The target primary replaces that one.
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

// addReplicas adds replicas on the target nodes and reports whether it added any. have counts the usable ones.
func (p *pass) complete(i int, slot *ring.Slot, step *slotStep, have int, places copySet) bool {
	owner := &p.nodes[slot.Primary]
	empty := p.Want != nil && owner.report.Epoch >= slot.Epoch && p.moves(i, owner.report)
	stays := func(r ring.Index) bool { return !p.Map.Nodes[r].Draining }
	// If the replica set is full and another replica is needed, evict one on a draining node.
	fits := func() bool {
		return int(slot.ReplicaCount)-step.drop.len()+step.add.len() < ring.MaxReplicas || have < p.Replicas && p.makeRoom(slot, stays, step)
	}
	hopes := 0 // target nodes that may be available soon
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
		// The target primary will not get the slot: it is demoted, or the slot has keys by now or is pinned. The
		// placement names no other node for the missing replica, so use that node.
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

// hasSpareNode reports whether any node could take one more replica of the slot.
func (p *pass) others(slot *ring.Slot, step *slotStep) bool {
	n := p.able - step.add.len()
	for _, r := range append(slices.Clone(slot.Copies()), slot.Primary) {
		if p.placeable(r) {
			n--
		}
	}
	return n > 0
}

// trimReplicas drops surplus replicas: first those out of sync, then those outside the target placement, then those on
// the nodes with the most replicas.
func (p *pass) trim(i int, slot *ring.Slot, step *slotStep, places copySet) {
	copies := p.copiesAt(i)
	// The placement may date from a higher replica count. Use only its first entries, as addReplicas does, or a replica
	// could be added and dropped forever.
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
	step.in = noCopies // all replicas that were not yet in sync have just been dropped
}
