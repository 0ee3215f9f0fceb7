package ownership

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// storesSlot reports whether a node is the primary or a replica of slot.
func storesSlot(m *ring.Map, self ring.Index, slot uint16) bool {
	e := &m.Slots[slot]
	return self != ring.None && (e.Primary == self || e.ReplicaAt(self) >= 0)
}

// dropState tracks the deletion of keys in slots that have moved to other nodes. Only DropStale uses the plain fields.
type dropState struct {
	applied    atomic.Pointer[ring.Map] // the last cluster map that ApplyMap completed
	m          *ring.Map                // the map being processed
	todo       ring.SlotSet             // slots still to check
	fullScanAt time.Duration            // monotonic: when the last scan of all slots began
	done       atomic.Uint64            // epoch of the last fully processed map
}

// dropFullScanInterval is the time after which a new cluster map triggers a scan of all slots, not only changed ones. A
// slow command that began under an older map may have written to a slot after it was emptied.
const dropFullScanInterval = 5 * time.Second

// dropClockStride is the maximum number of slots checked between two clock reads.
const dropClockStride = 256

// DropStale empties slots that now belong to other nodes, for about budget, and reports whether work remains. Emptying
// a thousand slots at once would delay the next cluster map by tens of milliseconds.
//
// A newer map may have given a slot back, and the event loops may have written to it. So DropStale checks the newest
// map under the slot's latch, which keeps writes out until the slot is empty.
func (mgr *Manager) DropStale(budget time.Duration) (more bool) {
	d := &mgr.drops
	m := d.applied.Load()
	if m == nil {
		return false
	}
	ks, self, began := mgr.Keyspace, m.IndexOf(mgr.Self), clock.Mono()
	if m != d.m {
		changed := ring.EverySlot()
		if d.m != nil && began-d.fullScanAt < dropFullScanInterval {
			changed, _ = m.Since(d.m.Epoch)
		} else {
			d.fullScanAt = began
		}
		d.todo.AddAll(changed)
		d.m = m
	}
	visited := 0
	for slot := range d.todo.All() {
		if visited++; visited%dropClockStride == 0 && clock.Mono()-began > budget {
			return true
		}
		d.todo.Remove(slot)
		if m.Slots[slot].Primary == ring.None || storesSlot(m, self, slot) || mgr.Replicator.Blank(slot) {
			continue
		}
		ks.LockSlot(slot)
		if now := mgr.Cluster.Map(); now == m || !storesSlot(now, now.IndexOf(mgr.Self), slot) {
			mgr.Replicator.ClearSlot(slot)
		}
		ks.UnlockSlot(slot)
		visited = dropClockStride - 1 // read the clock in the next iteration
	}
	d.done.Store(m.Epoch)
	return false
}

// DroppedEpoch returns the epoch of the last cluster map whose stale slots have all been emptied.
func (mgr *Manager) DroppedEpoch() uint64 { return mgr.drops.done.Load() }
