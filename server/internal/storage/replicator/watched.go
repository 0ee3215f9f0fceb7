package replicator

import (
	"maps"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// WATCH records a mark: the term and effect count of the key's slot. At EXEC, the key has changed if the term differs,
// and is unchanged if the count is the same. Otherwise a table of each watched key's last change decides. The table may
// forget a key at any time, after which any change in the slot counts. A key is removed when its last client has
// checked it, but lingers for a distributed transaction, which may restart and check again.

// watchedKeys is the WATCH table of one shard. The shard's latch guards it.
type watchedKeys struct {
	byKey map[watchedKey]*lastChange
	idle  int    // changes in the shard since a client last watched a key
	marks uint64 // how often a key of this shard has been watched
}

type watchedKey struct {
	hash uint64
	slot uint16
	db   uint8
}

type lastChange struct {
	term    uint64 // the slot's term when the key was added
	since   uint64 // the slot's Seq when the key was added
	at      uint64 // the slot's Seq at the key's last change, or 0
	clients int    // approximate number of watching clients
	marked  uint64 // watchedKeys.marks when the key was last watched
	stays   bool   // a distributed transaction may check the key again
}

// earlierChange saves a key's lastChange.at, in case an effect is rolled back.
type earlierChange struct {
	effect int // index in effectBuffer.list
	last   *lastChange
	at     uint64
}

const (
	// maxWatched is the size at which a shard's table is reset.
	maxWatched = 4096
	// maxIdle is the number of changes without a new WATCH after which a table is dropped. Leftovers of disconnected
	// clients would otherwise slow down writes forever.
	maxIdle = 1 << 20
	// stayMarks is how many later WATCHes in its shard a key with lastChange.stays survives at least.
	stayMarks = 256
)

func keyOf(r store.Ref) watchedKey { return watchedKey{r.Hash, r.Slot, uint8(r.DB)} }

// Mark implements command.Watcher.
func (rep *Replicator) Mark(r store.Ref) command.Mark {
	shard := r.Slot % store.Shards
	now := rep.stampAsPrimary(r.Slot)
	w := rep.watched[shard]
	if w == nil || len(w.byKey) >= maxWatched {
		w = &watchedKeys{byKey: map[watchedKey]*lastChange{}}
		rep.watched[shard] = w
	}
	w.idle = 0
	if w.marks++; w.marks%stayMarks == 0 {
		maps.DeleteFunc(w.byKey, func(_ watchedKey, last *lastChange) bool { return last.clients == 0 && w.marks-last.marked > stayMarks })
	}
	key := keyOf(r)
	last := w.byKey[key]
	if last == nil || last.term != now.Term {
		last = &lastChange{term: now.Term, since: now.Seq}
		w.byKey[key] = last
	}
	last.clients++
	last.marked = w.marks
	return now
}

// stampAsPrimary returns a slot's effect count and term. The term is 0 unless this node is its primary.
func (rep *Replicator) stampAsPrimary(slot uint16) command.Mark {
	m := command.Mark{Seq: rep.positions.Get(slot).Seq}
	if o := rep.out.Load(); o != nil {
		m.Term = o.termOf(slot)
	}
	return m
}

// Unchanged implements command.Watcher.
func (rep *Replicator) Unchanged(r store.Ref, m command.Mark) bool {
	now := rep.stampAsPrimary(r.Slot)
	last := rep.lastChange(r)
	if last != nil && rep.positions.Busy(r.Slot) {
		last.stays = true
	}
	rep.Unwatch(r)
	held := rep.logAt(r.Slot) // withheld effects, such as an expiry, are not in the position yet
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

func (rep *Replicator) lastChange(r store.Ref) *lastChange {
	if w := rep.watched[r.Slot%store.Shards]; w != nil {
		return w.byKey[keyOf(r)]
	}
	return nil
}

// Unwatch implements command.Watcher.
func (rep *Replicator) Unwatch(r store.Ref) {
	last := rep.lastChange(r)
	if last == nil {
		return
	}
	if last.clients = max(0, last.clients-1); last.clients > 0 || last.stays {
		return
	}
	shard := r.Slot % store.Shards
	w := rep.watched[shard]
	if delete(w.byKey, keyOf(r)); len(w.byKey) == 0 {
		rep.watched[shard] = nil
	}
}

// recordChange updates the WATCH table for an effect. by is the effect's buffer, or nil. The caller holds the latch.
func (rep *Replicator) recordChange(w *watchedKeys, by *effectBuffer, slot uint16, db int, args [][]byte) {
	if w.idle++; w.idle > maxIdle {
		rep.watched[slot%store.Shards] = nil
		return
	}
	at := rep.positions.Get(slot).Seq
	rep.eachWatched(w, slot, db, args, func(last *lastChange) {
		if by != nil {
			by.earlier = append(by.earlier, earlierChange{len(by.list), last, last.at})
		}
		last.at = at
	})
}

// rollBackChanges restores the WATCH table to its state before the n-th buffered effect.
func (buf *effectBuffer) rollBackChanges(n int) {
	for len(buf.earlier) > 0 {
		e := buf.earlier[len(buf.earlier)-1]
		if e.effect < n {
			return
		}
		e.last.at, buf.earlier = e.at, buf.earlier[:len(buf.earlier)-1]
	}
}

// eachWatched calls fn for each watched key that an effect changes. The caller must hold the slot's latch.
func (rep *Replicator) eachWatched(w *watchedKeys, slot uint16, db int, args [][]byte, fn func(*lastChange)) {
	row := rep.host.Table.Lookup(args)
	var scratch [4]int
	if row != nil && row.ApplyFn == nil {
		if pos, err := row.KeyPositions(args, scratch[:0]); err == nil && len(pos) > 0 {
			for _, i := range pos {
				if last := w.byKey[keyOf(rep.host.Keyspace.Ref(slot, db, args[i]))]; last != nil {
					fn(last)
				}
			}
			return
		}
	}
	for key, last := range w.byKey { // the effect names no keys, like FLUSHALL, so it changes all of the slot's
		if key.slot == slot {
			fn(last)
		}
	}
}

// WatchedKeys returns the slot of each key that is under WATCH.
func (rep *Replicator) WatchedKeys() (slots []uint16) {
	for shard := range rep.watched {
		rep.host.Keyspace.LockSlot(uint16(shard))
		if w := rep.watched[shard]; w != nil {
			for key := range w.byKey {
				slots = append(slots, key.slot)
			}
		}
		rep.host.Keyspace.UnlockSlot(uint16(shard))
	}
	return slots
}
