package ownership

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// holds reports whether a node is primary or replica of a slot.
func holds(m *ring.Map, self ring.Index, slot uint16) bool {
	e := &m.Slots[slot]
	return self != ring.None && (e.Primary == self || e.ReplicaAt(self) >= 0)
}

// drops is how far the emptying of slots that belong to other nodes has come.
type drops struct {
	by   atomic.Pointer[ring.Map] // the last map that everything here goes by
	m    *ring.Map                // that is being worked through; maintain's own, as todo and all
	todo ring.SlotSet             // slots to look at
	all  time.Duration            // monotonic: when all slots were last to be looked at
	done atomic.Uint64            // epoch of the last map that was worked through
}

// dropsAllEvery is after how long a new map has all slots looked at, not only those that have changed: a slow command that began by an older map
// may have written to a slot since it was emptied.
const dropsAllEvery = 5 * time.Second

// dropsLook is how many slots are looked at, at most, between two looks at the clock.
const dropsLook = 256

// Drop empties slots that now belong to other nodes, for about a time: what is left there is stale. It reports whether there is more to do. Done at once, a
// thousand slots would take tens of milliseconds, in which the next map would wait. The loops may already run by a
// newer map that has given a slot back, and have written to it. So the newest map is asked under the slot's lock: what is
// published after that, no loop can have written by before the slot is empty.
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
		looked = dropsLook - 1 // the clock, next
	}
	d.done.Store(m.Epoch)
	return false
}

// Dropped answers the epoch of the last map by which all slots that belong to others have been emptied.
func (n *Manager) Dropped() uint64 { return n.drops.done.Load() }
