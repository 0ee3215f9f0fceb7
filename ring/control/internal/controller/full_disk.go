package controller

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// A replica that is out of sync gets no deletions, and a full disk has no space for its full sync. If no other node
// replaces that replica, its stale copy would keep the disk full forever. So the replica is dropped, and is added again
// once the node has space. A full sync would begin by deleting that copy too.

// onlyFull reports whether the node's journal counts as failed although it has all writes.
func (f *nodeFacts) onlyFull() bool { return f.journalFailed && f.report.Journal.Intact }

// keepsDiskFull reports whether replica r has a stale copy on a full disk, while the primary has a durable one.
func (p *pass) keepsDiskFull(slot *ring.Slot, r ring.Index) bool {
	replica, primary := &p.nodes[r], &p.nodes[slot.Primary]
	staysFull := replica.journalFailed && replica.absent && replica.report.Journal.Full
	if !staysFull || slot.IsInSync(r) {
		return false
	}
	serves := primary.fresh && p.placeable(slot.Primary) && primary.report.Epoch >= slot.Epoch
	return serves && primary.report.Journal.State == JournalOK
}

// freeFullDisks drops the replicas that keep a disk full, unless a replacement is syncing. It spares primaries of other
// slots, which have no probation and so would refill their disks at once.
func (p *pass) freeFullDisks(slot *ring.Slot, step *slotStep) {
	syncing := func(r ring.Index) bool { return p.placeable(r) && !slot.IsInSync(r) }
	for _, r := range slot.Copies() {
		if p.keepsDiskFull(slot, r) && p.counts[r].Primaries == 0 && !slices.ContainsFunc(slot.Copies(), syncing) {
			step.drop.add(r)
			p.counts[r].Replicas--
		}
	}
}
