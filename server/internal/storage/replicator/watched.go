package replicator

import (
	"maps"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Watched keys: see server/internal/command/watch.go.
//
// A key counts as changed if this node is not the primary of its slot in the same term as at the time of the mark: the slot has been elsewhere, or lost. It has not changed
// if the slot had no effect since. In between, a table says when each watched key had its last effect. The table may forget keys at any time. All that follows is that a
// change of another key of the slot counts as one of the watched key.
//
// A key leaves the table when its last client has asked about it. But a transaction that has the slot may begin again, and then asks again. So such a key stays for a while.

// watchedKeys are the watched keys of a shard, under its lock.
type watchedKeys struct {
	of    map[watchedKey]*lastChange
	idle  int    // changes in the shard since a client last watched a key
	marks uint64 // counts the marks that were given out
}

type watchedKey struct {
	hash uint64
	slot uint16
	db   uint8
}

type lastChange struct {
	term    uint64 // of this node as the slot's primary
	since   uint64 // effects of the slot when the key came into the table
	at      uint64 // effects of the slot when the key changed last; 0 = not since then
	clients int    // that watch it, at most; or fewer, if it stays
	marked  uint64 // the number of its last mark
	stays   bool   // a transaction has asked about it, and may ask again
}

// earlierChange is what the table had of a key before an effect that may be taken back.
type earlierChange struct {
	effect int // its place in the run
	last   *lastChange
	at     uint64
}

const (
	// maxWatched is how many keys of a shard are in the table.
	maxWatched = 4096
	// maxIdle is after how many changes in a shard its table is dropped if nobody has watched a key there meanwhile. Clients that went away may have left something, and it would
	// make writes slower for good.
	maxIdle = 1 << 20
	// stayMarks is for how many later marks in its shard a key stays at least.
	stayMarks = 256
)

func keyOf(r store.Ref) watchedKey { return watchedKey{r.Hash, r.Slot, uint8(r.DB)} } //nolint:gosec // there are 16

// Mark implements command.Watcher.
func (c *Replicator) Mark(r store.Ref) command.Mark {
	shard := r.Slot % store.Shards
	now := c.stampAsPrimary(r.Slot)
	w := c.watched[shard]
	if w == nil || len(w.of) >= maxWatched {
		w = &watchedKeys{of: map[watchedKey]*lastChange{}}
		c.watched[shard] = w
	}
	w.idle = 0
	if w.marks++; w.marks%stayMarks == 0 {
		maps.DeleteFunc(w.of, func(_ watchedKey, last *lastChange) bool { return last.clients == 0 && w.marks-last.marked > stayMarks })
	}
	key := keyOf(r)
	last := w.of[key]
	if last == nil || last.term != now.Term {
		last = &lastChange{term: now.Term, since: now.Seq}
		w.of[key] = last
	}
	last.clients++
	last.marked = w.marks
	return now
}

// stampAsPrimary is the term in which this node is primary of a slot, and how many effects the slot has had.
func (c *Replicator) stampAsPrimary(slot uint16) command.Mark {
	m := command.Mark{Seq: c.positions.Get(slot).Seq}
	if o := c.out.Load(); o != nil {
		m.Term = o.term[slot]
	}
	return m
}

// Unchanged implements command.Watcher.
func (c *Replicator) Unchanged(r store.Ref, m command.Mark) bool {
	now := c.stampAsPrimary(r.Slot)
	last := c.lastChange(r)
	if last != nil && c.positions.Busy(r.Slot) {
		last.stays = true
	}
	c.Unwatch(r)
	held := c.logAt(r.Slot) // what the transaction that has the slot has changed is not counted yet, be it only that a key has expired
	switch {
	case now.Term != m.Term || m.Term == 0:
		return false
	case held != nil && len(held.effects) > 0:
		if slices.Contains(held.watched, last) {
			return false
		}
	case now.Seq == m.Seq:
		return true
	}
	return last != nil && last.term == m.Term && last.since <= m.Seq && last.at <= m.Seq
}

// lastChange is what the table has of a key, or nil.
func (c *Replicator) lastChange(r store.Ref) *lastChange {
	if w := c.watched[r.Slot%store.Shards]; w != nil {
		return w.of[keyOf(r)]
	}
	return nil
}

// Unwatch implements command.Watcher.
func (c *Replicator) Unwatch(r store.Ref) {
	last := c.lastChange(r)
	if last == nil {
		return
	}
	if last.clients = max(0, last.clients-1); last.clients > 0 || last.stays {
		return
	}
	shard := r.Slot % store.Shards
	w := c.watched[shard]
	if delete(w.of, keyOf(r)); len(w.of) == 0 {
		c.watched[shard] = nil
	}
}

// noteChange notes the effect that a slot has just had, which the run will hold back if there is one. Under the slot's lock.
func (c *Replicator) noteChange(w *watchedKeys, by *run, slot uint16, db int, args [][]byte) {
	if w.idle++; w.idle > maxIdle {
		c.watched[slot%store.Shards] = nil
		return
	}
	at := c.positions.Get(slot).Seq
	c.eachWatched(w, slot, db, args, func(last *lastChange) {
		if by != nil {
			by.earlier = append(by.earlier, earlierChange{len(by.list), last, last.at})
		}
		last.at = at
	})
}

// forgetChanges has the effects of a run, from the nth on, count as no change of watched keys.
func (r *run) forgetChanges(n int) {
	for len(r.earlier) > 0 {
		e := r.earlier[len(r.earlier)-1]
		if e.effect < n {
			return
		}
		e.last.at, r.earlier = e.at, r.earlier[:len(r.earlier)-1]
	}
}

// eachWatched calls fn for the watched keys that an effect is about. Under the slot's lock.
func (c *Replicator) eachWatched(w *watchedKeys, slot uint16, db int, args [][]byte, fn func(*lastChange)) {
	row := c.node.Table.Lookup(args)
	var room [4]int
	if row != nil && row.ApplyFn == nil {
		if pos, err := row.KeyPositions(args, room[:0]); err == nil && len(pos) > 0 {
			for _, i := range pos {
				if last := w.of[keyOf(c.node.Keyspace.Ref(slot, db, args[i]))]; last != nil {
					fn(last)
				}
			}
			return
		}
	}
	for key, last := range w.of { // whole databases
		if key.slot == slot {
			fn(last)
		}
	}
}

// WatchedKeys returns the slot of each key that is under WATCH.
func (c *Replicator) WatchedKeys() (slots []uint16) {
	for shard := range c.watched {
		c.node.Keyspace.LockSlot(uint16(shard))
		if w := c.watched[shard]; w != nil {
			for key := range w.of {
				slots = append(slots, key.slot)
			}
		}
		c.node.Keyspace.UnlockSlot(uint16(shard))
	}
	return slots
}
