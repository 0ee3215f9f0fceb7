package ownership

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// storesSlot reports whether a node is the primary or a replica of slot.
func holds(m *ring.Map, self ring.Index, slot uint16) bool {
	e := &m.Slots[slot]
	return self != ring.None && (e.Primary == self || e.ReplicaAt(self) >= 0)
}

// dropState tracks the deletion of keys in slots that have moved to other nodes. Only DropStale uses the plain fields.
type drops struct {
	by   atomic.Pointer[ring.Map] // the last cluster map that ApplyMap completed
	m    *ring.Map                // the map being processed
	todo ring.SlotSet             // slots still to check
	all  time.Duration            // monotonic: when the last scan of all slots began
	done atomic.Uint64            // epoch of the last fully processed map
}

// dropFullScanInterval is the time after which a new cluster map triggers a scan of all slots, not only changed ones. A
// slow command that began under an older map may have written to a slot after it was emptied.
const dropsAllEvery = 5 * time.Second

// dropClockStride is the maximum number of slots checked between two clock reads.
const dropsLook = 256

// DropStale empties slots that now belong to other nodes, for about budget, and reports whether work remains. Emptying
// a thousand slots at once would delay the next cluster map by tens of milliseconds.
//
// A newer map may have given a slot back, and the event loops may have written to it. So DropStale checks the newest
// map under the slot's latch, which keeps writes out until the slot is empty.
func (n *Manager) Drop(budget time.Duration) (more bool) {
	d := &n.drops
	m := d.by.Load()
	if m == nil {
		return false
	}
	ks, self, began := n.Keyspace, m.IndexOf(n.Self), clock.Mono()
	if m != d.m {
		changed := ring.EverySlot()
		if d.m != nil && began-d.all < dropsAllEvery {
			changed, _ = m.Since(d.m.Epoch)
		} else {
			d.all = began
		}
		d.todo.AddAll(changed)
		d.m = m
	}
	looked := 0
	for slot := range d.todo.All() {
		if looked++; looked%dropsLook == 0 && clock.Mono()-began > budget {
			return true
		}
		d.todo.Remove(slot)
		if m.Slots[slot].Primary == ring.None || holds(m, self, slot) || n.Copies.Blank(slot) {
			continue
		}
		ks.LockSlot(slot)
		if now := n.Cluster.Map(); now == m || !holds(now, now.IndexOf(n.Self), slot) {
			n.Copies.Empty(slot)
		}
		ks.UnlockSlot(slot)
		looked = dropsLook - 1 // read the clock in the next iteration
	}
	d.done.Store(m.Epoch)
	return false
}

// DroppedEpoch returns the epoch of the last cluster map whose stale slots have all been emptied.
func (n *Manager) Dropped() uint64 { return n.drops.done.Load() }
