package controller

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
func (p *pass) updateInSync(i int, slot *ring.Slot, step *slotStep) {
	p.excludeRestarted(slot, step)
	primary := &p.nodes[slot.Primary]
	if !primary.healthy || primary.report.Epoch < slot.Epoch || primary.behind == nil && primary.synced == nil {
		return
	}
	present := p.ReplicasSince == nil || primary.report.CopiesEpoch >= p.ReplicasSince(i)
	for _, r := range slot.Copies() {
		switch {
		case slot.IsInSync(r):
			if slotsFor(primary.behind, r).Has(uint16(i)) {
				step.markOutOfSync.add(r)
			}
		case p.BatchReplicaChanges && slot.Next != r, !present, p.nodes[r].restarted, p.nodes[r].journalFailed:
			// The change is deferred, the data is lost, or the replica cannot make writes durable.
		case slotsFor(primary.synced, r).Has(uint16(i)):
			step.markInSync.add(r)
		}
	}
}

// repair adds missing replicas and drops surplus ones. It relocates replicas only for empty slots, where that is free:
// it adds one at the target node, and drops another once the new one is in sync.
//
// A replica counts unless its node is draining, or absent and no longer awaited. Such a replica stays listed until it
// is superseded. If it is in sync again first, its unfinished replacement is dropped.
func (p *pass) repair(i int, slot *ring.Slot, step *slotStep) {
	have, coming := 0, false
	primary, places := &p.nodes[slot.Primary], p.replicaTargets(i, slot)
	empty := !primary.report.NonEmpty.Has(uint16(i))
	for _, r := range slot.Copies() {
		if !p.keepsReplicas(r) && !p.nodes[r].awaited {
			continue
		}
		have++
		needsNoData := empty || slot.IsInSync(r)
		if soonDependable := p.placeable(r) && !p.dependable(slot, r, step) && !p.cut(slot.Primary, r); soonDependable && needsNoData {
			nextPrimary := p.TargetPrimary != nil && p.TargetPrimary[i] == r && p.movable(i, primary.report)
			coming = coming || nextPrimary || places.has(r)
		}
	}
	switch {
	case p.TargetReplicas == nil:
	case p.addReplicas(i, slot, step, have, places):
	case int(slot.ReplicaCount) > p.Replicas && !coming && p.dependableReplicas(slot, step) >= p.Replicas:
		p.trimReplicas(i, slot, step, places)
	default:
		p.freeFullDisks(slot, step)
	}
}

// keepsReplicas reports whether the replicas on node r need no replacement.
func (p *pass) keepsReplicas(r ring.Index) bool { return !p.nodes[r].absent && !p.nodes[r].draining }

// wants reports whether the target placement has a replica of slot i on node r.
func (p *pass) wants(i int, r ring.Index) bool {
	return p.TargetReplicas != nil && p.TargetReplicas[i].has(r)
}

// replicaTargets returns the nodes that should hold a slot's replicas. They were chosen for the target primary, so if
// the slot does not move, one of them may overlap with the actual primary. The target primary replaces that one.
func (p *pass) replicaTargets(i int, slot *ring.Slot) replicaSet {
	if p.TargetReplicas == nil {
		return noReplicas
	}
	places := p.TargetReplicas[i]
	if p.TargetPrimary == nil || p.TargetPrimary[i] == ring.None {
		return places
	}
	to := p.TargetPrimary[i]
	if k := slices.Index(places[:], slot.Primary); k >= 0 {
		if p.nodes[to].demoted { // the two keep each other's roles
			places[k] = to
		}
		return places
	}
	if !p.nodes[to].demoted && p.movable(i, p.nodes[slot.Primary].report) {
		return places
	}
	nearest, worst := -1, p.domains().Overlap(to, slot.Primary)
	for k, r := range places[:places.len()] {
		if overlap := p.domains().Overlap(r, slot.Primary); overlap > worst {
			nearest, worst = k, overlap
		}
	}
	if nearest >= 0 {
		places[nearest] = to
	}
	return places
}

// addReplicas adds replicas on the target nodes and reports whether it added any. have counts the usable ones.
func (p *pass) addReplicas(i int, slot *ring.Slot, step *slotStep, have int, places replicaSet) bool {
	primary := &p.nodes[slot.Primary]
	empty := p.TargetPrimary != nil && primary.report.Epoch >= slot.Epoch && p.movable(i, primary.report)
	pending, noCapacity := 0, false // pending counts the target nodes that may be available later
	add := func(target ring.Index) {
		r := target
		if !empty || p.cut(slot.Primary, r) {
			if have >= p.Replicas {
				return
			}
			if r = p.replicaNode(i, slot, step, target, have); r == ring.None {
				pending, noCapacity = pending+1, noCapacity || !p.hasCapacity(i, target)
				return
			}
		}
		// If the replica set is full and another replica is needed, evict one that does not count.
		full := int(slot.ReplicaCount)-step.drop.len()+step.add.len() >= ring.MaxReplicas
		if !full || have < p.Replicas && p.evictReplica(slot, p.keepsReplicas, step) {
			p.addCopy(i, r, step)
			have++
		}
	}
	for k, r := range places {
		wanted := have < p.Replicas || empty && k < p.Replicas
		switch {
		case r == ring.None || !wanted || step.holds(slot, r):
		case p.placeable(r):
			add(r)
		case p.nodes[r].present && !p.nodes[r].leaving && !p.nodes[r].journalFailed:
			pending++
		}
	}
	if have < p.Replicas && p.TargetPrimary != nil && p.TargetPrimary[i] != ring.None {
		// The target primary will not get the slot if it is demoted, or the slot has keys by now or is pinned. The
		// placement names no other node for the missing replica then, so use that node.
		r := p.TargetPrimary[i]
		passedOver := p.nodes[r].demoted || p.TargetIsCurrent && pending == 0
		if passedOver && !step.holds(slot, r) && p.placeable(r) {
			add(r)
		}
	}
	if have+pending < p.Replicas && p.hasSpareNode(slot, step) {
		p.underReplicated = true
	}
	if noCapacity && have < p.Replicas {
		p.noCapacity++
	}
	return step.add.len() > 0
}

// replicaNode returns the node for a missing replica of slot i, or ring.None. That is target, unless it is full or cut
// off from the primary. have counts the slot's usable replicas: without any, one in its own zone is better than none.
// So is any replica on a shared machine, unless it could have had a zone of its own.
func (p *pass) replicaNode(i int, slot *ring.Slot, step *slotStep, target ring.Index, have int) ring.Index {
	free := func(r ring.Index) bool { return p.placeable(r) && !step.holds(slot, r) && !p.cut(slot.Primary, r) }
	fits := func(r ring.Index) bool { return free(r) && p.hasCapacity(i, r) }
	if fits(target) {
		return target
	}
	planned := p.overlap(slot, step, target)
	asSafe := func(r ring.Index) bool { return fits(r) && p.overlap(slot, step, r) <= planned }
	mayFit := p.mayFitAnywhere(i) // spares a full cluster a scan of all nodes for each slot
	switch {
	case mayFit && p.anyNode(asSafe):
		return p.lightest(i, asSafe)
	case p.budget().mayEvict && free(target):
		return target
	case mayFit && (have == 0 || planned != ring.Apart):
		return p.lightestApart(i, slot, step, fits)
	}
	return ring.None
}

// hasSpareNode reports whether any node could take one more replica of the slot.
func (p *pass) hasSpareNode(slot *ring.Slot, step *slotStep) bool {
	n := p.placeableCount - step.add.len()
	if p.placeable(slot.Primary) {
		n--
	}
	for _, r := range slot.Copies() {
		if p.placeable(r) {
			n--
		}
	}
	return n > 0
}

// trimReplicas drops surplus replicas: first those out of sync, then those outside the target placement, then those on
// the nodes with the most replicas.
func (p *pass) trimReplicas(i int, slot *ring.Slot, step *slotStep, places replicaSet) {
	copies := p.replicaCountsAt(i)
	// The placement may date from a higher replica count. Use only its first entries, as addReplicas does, or a replica
	// could be added and dropped forever.
	first := places[:min(p.Replicas, ring.MaxReplicas)]
	better := func(a, b ring.Index) bool {
		if x, y := slices.Contains(first, a), slices.Contains(first, b); x != y {
			return x
		}
		return copies[a] < copies[b]
	}
	keep := make([]ring.Index, 0, ring.MaxReplicas)
	for _, r := range slot.Copies() {
		if !p.dependable(slot, r, step) {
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
		justFailed := p.nodes[r].journalFailed && !p.nodes[r].absent && slot.IsInSync(r)
		if !slices.Contains(keep, r) && !justFailed {
			step.drop.add(r)
			p.counts[r].Replicas--
		}
	}
	step.markInSync = noReplicas // all replicas that were not yet in sync have just been dropped
}

// FullyReplicated reports whether every slot has a primary and enough in-sync replicas on nodes that have their data.
func FullyReplicated(s *State) bool {
	there := make([]bool, len(s.Map.Nodes))
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		there[i] = s.StateOf(n) != StateDown && !Restarted(s, n)
	}
	wanted := min(s.Replicas, len(there)-1)
	for i := range s.Map.Slots {
		slot, copies := &s.Map.Slots[i], 0
		for k, r := range slot.Copies() {
			if there[r] && slot.InSync>>k&1 != 0 {
				copies++
			}
		}
		if slot.Primary == ring.None || !there[slot.Primary] || copies < wanted {
			return false
		}
	}
	return true
}

// SameReplicas reports whether a slot has the same replicas in two maps.
func SameReplicas(old, m *ring.Map, slot uint16) bool {
	a, b := &old.Slots[slot], &m.Slots[slot]
	if a.ReplicaCount != b.ReplicaCount {
		return false
	}
	for k := range a.Copies() {
		if old.ID(a.Replicas[k]) != m.ID(b.Replicas[k]) {
			return false
		}
	}
	return true
}
