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
		case p.BatchReplicaChanges && slot.Next != r, !present, p.nodes[r].restarted, p.nodes[r].absent, p.nodes[r].journalFailed:
			// The change is deferred, the data is lost, or the replica is about to be dropped.
		case slotsFor(primary.synced, r).Has(uint16(i)):
			step.markInSync.add(r)
		}
	}
}

// repair adds missing replicas and drops surplus ones. It relocates replicas only for empty slots, where that is free:
// it adds one at the target node, and drops another once the new one is in sync.
//
// A replica counts unless its node is draining or absent. An in-sync replica is dropped only if enough others remain.
func (p *pass) repair(i int, slot *ring.Slot, step *slotStep) {
	have, complete, drained, coming := 0, 0, 0, false
	primary, places := &p.nodes[slot.Primary], p.replicaTargets(i, slot)
	for _, r := range slot.Copies() {
		f := &p.nodes[r]
		inSync := slot.IsInSync(r) && !step.markOutOfSync.has(r)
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
		if inSync && f.healthy && !f.journalFailed {
			complete++
		}
		coming = coming || !inSync && f.healthy && (places.has(r) || p.TargetPrimary != nil && p.TargetPrimary[i] == r && p.movable(i, primary.report))
	}
	switch {
	case p.TargetReplicas == nil:
	case p.addReplicas(i, slot, step, have, places):
	case have+drained > p.Replicas && complete >= p.Replicas && !coming:
		p.trimReplicas(i, slot, step, places)
	}
}

// wants reports whether the target placement has a replica of slot i on node r.
func (p *pass) wants(i int, r ring.Index) bool {
	return p.TargetReplicas != nil && p.TargetReplicas[i].has(r)
}

// replicaTargets returns the nodes that should hold a slot's replicas. They were chosen for the target primary, so if
// the slot does not move, one of them may share a zone with the actual primary. The target primary replaces that one.
func (p *pass) replicaTargets(i int, slot *ring.Slot) replicaSet {
	if p.TargetReplicas == nil {
		return noReplicas
	}
	places := p.TargetReplicas[i]
	if p.TargetPrimary == nil || p.TargetPrimary[i] == ring.None || places.has(slot.Primary) {
		return places
	}
	to, zone := p.TargetPrimary[i], p.Map.Nodes[slot.Primary].Zone
	if p.Map.Nodes[to].Zone == zone || !p.nodes[to].demoted && p.movable(i, p.nodes[slot.Primary].report) {
		return places
	}
	if k := slices.IndexFunc(places[:], func(r ring.Index) bool { return r != ring.None && p.Map.Nodes[r].Zone == zone }); k >= 0 {
		places[k] = to
	}
	return places
}

// addReplicas adds replicas on the target nodes and reports whether it added any. have counts the usable ones.
func (p *pass) addReplicas(i int, slot *ring.Slot, step *slotStep, have int, places replicaSet) bool {
	primary := &p.nodes[slot.Primary]
	empty := p.TargetPrimary != nil && primary.report.Epoch >= slot.Epoch && p.movable(i, primary.report)
	stays := func(r ring.Index) bool { return !p.Map.Nodes[r].Draining }
	// If the replica set is full and another replica is needed, evict one on a draining node.
	fits := func() bool {
		return int(slot.ReplicaCount)-step.drop.len()+step.add.len() < ring.MaxReplicas || have < p.Replicas && p.evictReplica(slot, stays, step)
	}
	pending := 0 // target nodes that may be available soon
	for k, r := range places {
		if r == ring.None || r == slot.Primary || slot.ReplicaAt(r) >= 0 || have >= p.Replicas && (!empty || k >= p.Replicas) {
			continue
		}
		if !p.placeable(r) {
			if p.nodes[r].present && !p.nodes[r].leaving && !p.nodes[r].journalFailed {
				pending++
			}
			continue
		}
		if !fits() {
			break
		}
		step.add.add(r)
		have++
	}
	if have < p.Replicas && p.TargetPrimary != nil && p.TargetPrimary[i] != ring.None && (p.nodes[p.TargetPrimary[i]].demoted || p.TargetIsCurrent && pending == 0) {
		// The target primary will not get the slot: it is demoted, or the slot has keys by now or is pinned. The
		// placement names no other node for the missing replica, so use that node.
		if r := p.TargetPrimary[i]; r != slot.Primary && slot.ReplicaAt(r) < 0 && p.placeable(r) && fits() {
			step.add.add(r)
			have++
		}
	}
	if have+pending < p.Replicas && p.hasSpareNode(slot, step) {
		p.underReplicated = true
	}
	return step.add.len() > 0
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
		if !slot.IsInSync(r) || step.markOutOfSync.has(r) || !p.nodes[r].healthy || p.nodes[r].journalFailed || p.Map.Nodes[r].Draining {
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
		if !slices.Contains(keep, r) && (!p.nodes[r].journalFailed || !slot.IsInSync(r)) {
			step.drop.add(r)
			p.counts[r].Replicas--
		}
	}
	step.markInSync = noReplicas // all replicas that were not yet in sync have just been dropped
}

// fullyReplicated reports whether every slot has a primary and enough in-sync replicas on nodes that have their data.
func (s *State) fullyReplicated() bool {
	there := make([]bool, len(s.Map.Nodes))
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		there[i] = s.StateOf(n) != StateDown && !s.restarted(n)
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
