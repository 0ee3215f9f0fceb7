package command

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// copyForOffload reserves a worker and copies the sources, whose keys start at argument first. It returns false if the
// operation should run inline.
func (o *operation) copyForOffload(c *Ctx, first int) bool {
	tryOffload := func(elements, first, end int) bool { // inline work needs no memory for a copy
		return elements >= OffloadThreshold && c.ReplyFits(KeyBytes(c, first, end)) && c.TryOffload(elements, first, end)
	}
	if !o.worthCopying(first, tryOffload) {
		return false
	}
	if !c.WillRestart() {
		var arena TextArena
		for i := range o.sources {
			o.sources[i].snapshot(&arena)
		}
	}
	return true
}

// TryOffloadStore is like CopyForOffload for an operation that stores its result, but copies nothing yet. The copy of
// the sources and the result must both fit. If it returns true, the caller must call OffloadStore.
func (o *operation) TryOffloadStore(c *Ctx, first int) bool {
	return o.worthCopying(first, func(elements, first, end int) bool {
		return c.ReplyFits(2*KeyBytes(c, first, end)) && c.TryOffloadWrite(elements, first, end)
	})
}

// offloadStore runs build on a worker, after TryOffloadStore succeeded. The worker copies the sources in batches, and
// gives up if they change. Each batch checks only its own source, to avoid quadratic work; the rerun checks all.
func (o *operation) offloadStore(c *Ctx, first int, build func(c *Ctx) any) {
	row, args := c.Row, CopyArgs(c)
	refs, sizes := make([]store.Ref, len(o.sources)), make([]int, len(o.sources))
	for i := range o.sources {
		s := &o.sources[i]
		refs[i], sizes[i] = c.Ref(first+i).WithKey(args[first+i]), s.size()
		s.set, s.scores = store.Members{}, store.Scores{}
	}
	OffloadWrite(c, func(c *Ctx) any {
		c.Row, c.Args = row, args
		var arena TextArena
		for i := range o.sources {
			lock := c.KS.SetOf(refs[i].Slot)
			step := func(fn func()) bool { return IfKeyUnchanged(c, first+i, lock, fn) }
			if !o.sources[i].snapshotIncrementally(c.KS, refs[i], sizes[i], &arena, step) {
				return nil
			}
		}
		return build(c)
	})
}

// worthCopying reports whether to offload the operation. Copying must not dominate the work, as it would when
// intersecting a small set with a large one, and TryOffload must succeed.
func (o *operation) worthCopying(first int, tryOffload func(elements, first, end int) bool) bool {
	elements, least := 0, math.MaxInt
	for i := range o.sources {
		n := o.sources[i].size()
		elements += n
		least = min(least, n)
	}
	lookups := elements
	switch {
	case o.op == opDiff:
		lookups = o.sources[0].size() * len(o.sources)
	case o.op == opCard && o.limit > 0 && o.limit < int64(least):
		lookups = int(o.limit) * len(o.sources)
	case o.op != opUnion:
		lookups = least * len(o.sources)
	}
	const copiesPerLookup = 4 // one lookup costs about as much as copying 4 members
	return lookups >= OffloadThreshold && lookups >= elements/copiesPerLookup && tryOffload(elements, first, first+len(o.sources))
}

// snapshot copies the source, so that it can be read without a latch. All sources share one arena.
func (s *source) snapshot(arena *TextArena) {
	t := &memberTable{}
	t.members = make([]store.Scored, 0, s.size())
	s.each(func(e store.Element, f float64) bool {
		t.members = append(t.members, store.Scored{Member: arena.Clone(e), Score: f})
		return true
	})
	s.copied, s.set, s.scores = t, store.Members{}, store.Scores{}
}

// snapshotIncrementally is snapshot for a worker, on a key with size members. step calls a function under the latches,
// or returns false if the key may have changed, which aborts the copy.
func (s *source) snapshotIncrementally(ks *store.Keyspace, r store.Ref, size int, arena *TextArena, step func(fn func()) bool) bool {
	t := &memberTable{}
	t.members = make([]store.Scored, 0, size)
	keep := func(e store.Element, f float64) {
		t.members = append(t.members, store.Scored{Member: arena.Clone(e), Score: f})
	}
	for from, done := uint64(0), size == 0; !done; {
		exists := false
		ok := step(func() {
			it := ks.Lookup(r, 0, store.Expired)
			switch exists = it.Exists(); {
			case !exists:
			case s.isSet && it.Type() == store.TypeSet:
				m := store.MembersOf(it)
				from, done = m.Scan(from, SnapshotStep, func(e store.Element) { keep(e, 1) })
			case !s.isSet && it.Type() == store.TypeZset:
				scores := store.ScoresOf(it)
				from, done = scores.Scan(from, SnapshotStep, keep)
			default:
				exists = false
			}
		})
		if !ok || !exists { // a handoff may delete the key without changing its version
			return false
		}
	}
	s.copied = t
	return true
}
