package controller

import "github.com/ringcache/ringcache/ring"

// needsEvacuation reports whether a primary's slots must get a successor that repair might not give them.
func (p *pass) needsEvacuation(primary *nodeFacts) bool {
	return primary.leaving || primary.degraded || primary.vacating && p.Replicas == 0
}

// evacuate ensures that a slot whose primary is vacating has a replica to which it can be handed off, and reports
// success. If the links to all its replicas are cut, the slot moves through a third node.
func (p *pass) evacuate(i int, slot *ring.Slot, step *slotStep) bool {
	stays := func(r ring.Index) bool { return p.maySucceed(slot.Primary, r) }
	worst := ring.None // the replica to evict if the set is full, preferably one out of sync
	for _, r := range slot.Copies() {
		switch {
		case step.drop.has(r):
		case stays(r):
			return true
		case worst == ring.None || !slot.IsInSync(r):
			worst = r
		}
	}
	fits := func(r ring.Index) bool { return stays(r) && p.hasCapacity(i, r) }
	to := p.lightestApart(i, slot, step, fits)
	if to == ring.None && (p.mustMove(slot.Primary) || p.budget().mayEvict) {
		to = p.lightestApart(i, slot, step, func(r ring.Index) bool { return stays(r) && p.survives(i, r) })
	}
	if to == ring.None {
		if p.usableReplicas(slot, step) >= p.Replicas && p.anyNode(stays) {
			p.noCapacity++ // repair counts the others
		}
		return false
	}
	if int(slot.ReplicaCount)-step.drop.len() >= ring.MaxReplicas {
		step.dropReplica(worst)
	}
	p.addCopy(i, to, step)
	p.counts[to].Primaries++ // count the future primary, so that later slots are spread evenly
	return true
}

// maySucceed reports whether a vacating primary may hand off slots to node r.
func (p *pass) maySucceed(primary, r ring.Index) bool {
	f := &p.nodes[r]
	// For a leaving primary, a draining node is better than none.
	lastResort := p.nodes[primary].leaving && f.healthy && !f.leaving && !f.journalFailed
	return (p.placeable(r) || lastResort) && r != primary && !p.cut(primary, r)
}

// mustMove reports whether the slots of a vacating primary would be lost, or stay behind a cut link, if it kept them.
func (p *pass) mustMove(primary ring.Index) bool {
	f := &p.nodes[primary]
	if f.leaving {
		return !p.leavesOnDisk(primary)
	}
	return f.degraded && p.anyNode(func(r ring.Index) bool {
		justReturned := p.Nodes[p.Map.ID(r)].linksStale // its absence may still be reported as a cut
		serves := p.nodes[r].fresh && !justReturned
		return serves && (p.cut(primary, r) || p.cut(r, primary))
	})
}

// avoidCutLinks replaces the successors that their live primaries cannot reach, since a handoff needs that link.
func (p *pass) avoidCutLinks() {
	for i, to := range p.successors {
		slot := &p.Map.Slots[i]
		if to == ring.None || !p.cut(slot.Primary, to) {
			continue
		}
		if primary := &p.nodes[slot.Primary]; !primary.healthy || primary.journalFailed {
			continue // a failover does not
		}
		p.successors[i] = ring.None
		for _, r := range slot.Copies() {
			preferred := p.successors[i] == ring.None || p.placeable(r)
			if preferred && slot.IsInSync(r) && p.maySucceed(slot.Primary, r) {
				p.successors[i] = r
			}
		}
	}
}
