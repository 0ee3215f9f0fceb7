package replicator

import (
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

var _ store.DropGuard = (*Replicator)(nil)

// MayDrop reports whether expiry and eviction may remove keys from a slot. This node must be its primary with a lease,
// with no handoff, transaction lock or attach pending. The caller holds the slot's latch, so a later primary compares
// positions only after the removal.
func (rep *Replicator) MayDrop(slot uint16) bool {
	o := rep.out.Load()
	if o == nil || o.termOf(slot) == 0 || rep.host.Keyspace.CleanupBlocked(slot) {
		return false
	}
	cluster := rep.host.Cluster
	e := &cluster.Map().Slots[slot]
	return e.Epoch == o.termOf(slot) && e.Next == ring.None && clock.Mono() < cluster.LeaseUntil() && !rep.awaitsAttach(o, slot)
}

// awaitsAttach reports whether this node is a new primary that has not yet sent the slot's position to all in-sync
// replicas. Expiring or evicting a key now would force needless full syncs. An unresponsive replica delays this until
// it leaves the in-sync set. The caller must hold the slot's latch.
func (rep *Replicator) awaitsAttach(o *routes, slot uint16) bool {
	if rep.positions.Get(slot).Term == o.termOf(slot) {
		return false // the slot already has an effect in this term
	}
	if rep.epoch.Load() < o.termOf(slot) {
		return true // the streams do not have the map yet
	}
	for _, f := range o.streamsOf(slot) {
		if f.sender.AwaitsAttach(slot) {
			return true
		}
	}
	return false
}

// WaitForDrops waits until the expirations and evictions that MayDrop has allowed in these slots have finished.
func (rep *Replicator) WaitForDrops(slots []uint16) {
	var set store.LockSet
	for _, slot := range slots {
		set |= rep.host.Keyspace.SetOf(slot)
	}
	for one := store.LockSet(1); one != 0; one <<= 1 {
		rep.host.Keyspace.Lock(set & one)
		rep.host.Keyspace.Unlock(set & one)
	}
}
