package command

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Offloaded work must detect changes to its keys. Slot versions alone are too coarse, because in a busy cache every
// slot is written about once a second. So the keys are also watched, as with WATCH.

// Stamp is the version of a slot. It changes with every effect. Term changes if the slot changes without an effect.
type Stamp struct{ Term, Seq uint64 }

// keyVersions records the versions of a command's keys. The zero value has no keys.
type keyVersions struct {
	keys    []keyVersion // in the order of the arguments
	watcher Watcher      // if nil, any effect on a key's slot counts as a change
}

type keyVersion struct {
	ref   store.Ref // identifies the key by its hash; it has no name
	at    int       // position among the arguments
	stamp Stamp
	mark  Mark
}

// recordVersions records the current versions of the command's keys. With bySlot, any change to their slots counts. The
// caller must hold their latches, and call release later.
func recordVersions(c *Ctx, bySlot bool) (s keyVersions) {
	if !bySlot && !c.batch.active && !c.WillRestart() { // these drop the job without releasing it
		s.watcher = c.Watcher
	}
	pos, _ := c.Row.KeyPositions(c.Args, nil) // cannot fail: the keys were validated earlier
	slices.Sort(pos)
	for _, i := range pos {
		k := keyVersion{ref: c.Ref(i).WithKey(nil), at: i}
		k.stamp = c.StampOf(k.ref.Slot)
		if s.watcher != nil {
			k.mark = s.watcher.Mark(k.ref)
		}
		s.keys = append(s.keys, k)
	}
	return s
}

// unchanged reports whether the keys still have the recorded versions. The caller must hold their latches.
func (v *keyVersions) unchanged(c *Ctx) bool {
	for i := range v.keys {
		k := &v.keys[i]
		now := c.StampOf(k.ref.Slot)
		if now == k.stamp {
			continue
		}
		if v.watcher == nil || now.Term != k.stamp.Term {
			return false
		}
		v.watcher.Mark(k.ref) // watch the key once more, because Unchanged ends one watch
		if !v.watcher.Unchanged(k.ref, k.mark) {
			return false
		}
		k.stamp = now
	}
	return true
}

// only returns a view of v with just the key in argument at, or all of v if there is no such key.
func (v *keyVersions) only(at int) keyVersions {
	i, found := slices.BinarySearchFunc(v.keys, at, func(k keyVersion, at int) int { return k.at - at })
	if !found {
		return *v
	}
	return keyVersions{v.keys[i : i+1], v.watcher}
}

// release ends the watches. The caller must hold no latch.
func (v *keyVersions) release(ks *store.Keyspace) {
	if v.watcher == nil {
		return
	}
	for _, k := range v.keys {
		ks.LockSlot(k.ref.Slot)
		v.watcher.Unwatch(k.ref)
		ks.UnlockSlot(k.ref.Slot)
	}
	v.watcher = nil
}
