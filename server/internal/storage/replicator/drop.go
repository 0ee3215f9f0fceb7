package replicator

import (
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

var _ store.Keeper = (*Replicator)(nil)

// MayDrop implements store.Keeper: this node must be the slot's primary still, with its lease, in the term in which effects are sent, and must not be
// about to hand the slot over. No transaction may have the slot for itself. The newest map is asked under the slot's lock. Whoever is primary by a later one compares its copy with this node's
// under the same lock, and so after the removal. Nor may the copies be about to be compared with this node's: see comparing.
func (c *Replicator) MayDrop(slot uint16) bool {
	o := c.out.Load()
	if o == nil || o.term[slot] == 0 || c.node.Keyspace.Keeps(slot) {
		return false
	}
	cluster := c.node.Cluster
	e := &cluster.Map().Slots[slot]
	return e.Epoch == o.term[slot] && e.Next == ring.None && clock.Mono() < cluster.LeaseUntil() && !c.comparing(o, slot)
}

// comparing reports whether this node has just become the slot's primary, and has not told all replicas in sync yet where its own copy is. A removal would make
// it differ from theirs, which lack nothing, and would have to be made anew. For the same reason no client is served before, where replies wait for replicas. This ends as their
// waiting does: by the map, if a replica does not answer. Under the slot's lock.
func (c *Replicator) comparing(o *outgoing, slot uint16) bool {
	if c.positions.Get(slot).Term == o.term[slot] {
		return false // it has had an effect in this term
	}
	if c.epoch.Load() < o.term[slot] {
		return true // the streams have yet to hear of it
	}
	for _, f := range o.sets[o.of[slot]] {
		if f.sender.Untold(slot) {
			return true
		}
	}
	return false
}

// SettleDrops returns once no removal is under way in slots that MayDrop refuses from now on: one may have been allowed just before.
func (c *Replicator) SettleDrops(slots []uint16) {
	var set store.LockSet
	for _, slot := range slots {
		set |= c.node.Keyspace.SetOf(slot)
	}
	for one := store.LockSet(1); one != 0; one <<= 1 {
		c.node.Keyspace.Lock(set & one)
		c.node.Keyspace.Unlock(set & one)
	}
}
