package ownership

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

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
func (mgr *Manager) DropStale(budget time.Duration) (more bool) {
	d := &mgr.drops
	m := d.applied.Load()
	if m == nil {
		return false
	}
	self, began := m.IndexOf(mgr.Self), clock.Mono()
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
		if mgr.Replicator.DropUnlisted(m, self, slot) {
			visited = dropClockStride - 1 // read the clock in the next iteration
		}
	}
	d.done.Store(m.Epoch)
	return false
}

// DroppedEpoch returns the epoch of the last cluster map whose stale slots have all been emptied.
func (mgr *Manager) DroppedEpoch() uint64 { return mgr.drops.done.Load() }
