package command

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Work that takes seconds needs its keys to stay as they are. The stamps of their slots would do to tell, but in a busy cache each slot has a write every
// second or so. So the keys are watched as well, as WATCH does it, and writes to other keys disturb nothing.

// Stamp changes with each effect on a slot. Term also changes if the slot changes in a way that no effect tells.
type Stamp struct{ Term, Seq uint64 }

// stamped is how the keys of a run were. The zero value has no keys.
type stamped struct {
	keys    []stampedKey // in the order of the arguments
	watcher Watcher      // that has given the marks; nil = each effect on a slot counts as a change of its keys
}

type stampedKey struct {
	ref   store.Ref // without the name
	at    int       // position among the arguments
	stamp Stamp
	mark  Mark
}

// stampKeys notes how the keys of the run are. With bySlot, other keys of their slots count too. The caller holds their locks, and has to call end.
func stampKeys(c *Ctx, bySlot bool) (s stamped) {
	if !bySlot {
		s.watcher = c.Watcher
	}
	pos, _ := c.Row.KeyPositions(c.Args, nil) // the run has found them
	slices.Sort(pos)
	for _, i := range pos {
		k := stampedKey{ref: c.ref(i), at: i}
		k.ref.Key, k.stamp = nil, c.StampOf(k.ref.Slot)
		if s.watcher != nil {
			k.mark = s.watcher.Mark(k.ref)
		}
		s.keys = append(s.keys, k)
	}
	return s
}

// holds reports whether the keys are as they were. The caller holds their locks.
func (s *stamped) holds(c *Ctx) bool {
	for i := range s.keys {
		k := &s.keys[i]
		now := c.StampOf(k.ref.Slot)
		if now == k.stamp {
			continue
		}
		if s.watcher == nil || now.Term != k.stamp.Term {
			return false
		}
		s.watcher.Mark(k.ref) // the question ends one watch
		if !s.watcher.Unchanged(k.ref, k.mark) {
			return false
		}
		k.stamp = now
	}
	return true
}

// only returns the key at a position among the arguments, which shares its state with s. If s lacks that key, it
// returns s.
func (s *stamped) only(at int) stamped {
	i, found := slices.BinarySearchFunc(s.keys, at, func(k stampedKey, at int) int { return k.at - at })
	if !found {
		return *s
	}
	return stamped{s.keys[i : i+1], s.watcher}
}

// end ends the watch. The caller holds no lock.
func (s *stamped) end(ks *store.Keyspace) {
	if s.watcher == nil {
		return
	}
	for _, k := range s.keys {
		ks.LockSlot(k.ref.Slot)
		s.watcher.Unwatch(k.ref)
		ks.UnlockSlot(k.ref.Slot)
	}
	s.watcher = nil
}
