package algebra

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// CopyForOffload reserves a worker and copies the sources, whose keys start at argument first. It returns false if the
// operation should run inline.
func (o *Operation) CopyForOffload(c *command.Ctx, first int) bool {
	tryOffload := func(elements, first, end int) bool { // inline work needs no memory for a copy
		return elements >= command.OffloadThreshold && c.ReplyFits(command.KeyBytes(c, first, end)) && c.TryOffload(elements, first, end)
	}
	if !o.worthCopying(first, tryOffload) {
		return false
	}
	if !c.WillRestart() {
		var arena command.TextArena
		for i := range o.Sources {
			o.Sources[i].snapshot(&arena)
		}
	}
	return true
}

// TryOffloadStore is like CopyForOffload for an operation that stores its result, but copies nothing yet. The copy of
// the sources and the result must both fit. If it returns true, the caller must call OffloadStore.
func (o *Operation) TryOffloadStore(c *command.Ctx, first int) bool {
	return o.worthCopying(first, func(elements, first, end int) bool {
		return c.ReplyFits(2*command.KeyBytes(c, first, end)) && c.TryOffloadWrite(elements, first, end)
	})
}

// OffloadStore runs build on a worker, after TryOffloadStore succeeded. The worker copies the sources in batches, and
// gives up if they change. Each batch checks only its own source, to avoid quadratic work; the rerun checks all.
func (o *Operation) OffloadStore(c *command.Ctx, first int, build func(c *command.Ctx) any) {
	row, args := c.Row, command.CopyArgs(c)
	refs, sizes := make([]store.Ref, len(o.Sources)), make([]int, len(o.Sources))
	for i := range o.Sources {
		s := &o.Sources[i]
		refs[i], sizes[i] = c.Ref(first+i).WithKey(args[first+i]), s.Size()
		s.Set, s.Scores = store.Members{}, store.Scores{}
	}
	command.OffloadWrite(c, func(c *command.Ctx) any {
		c.Row, c.Args = row, args
		var arena command.TextArena
		for i := range o.Sources {
			lock := c.KS.SetOf(refs[i].Slot)
			step := func(fn func()) bool { return command.IfKeyUnchanged(c, first+i, lock, fn) }
			if !o.Sources[i].snapshotIncrementally(c.KS, refs[i], sizes[i], &arena, step) {
				return nil
			}
		}
		return build(c)
	})
}

// worthCopying reports whether to offload the operation. Copying must not dominate the work, as it would when
// intersecting a small set with a large one, and TryOffload must succeed.
func (o *Operation) worthCopying(first int, tryOffload func(elements, first, end int) bool) bool {
	elements, least := 0, math.MaxInt
	for i := range o.Sources {
		n := o.Sources[i].Size()
		elements += n
		least = min(least, n)
	}
	lookups := elements
	switch {
	case o.Op == Diff:
		lookups = o.Sources[0].Size() * len(o.Sources)
	case o.Op == Card && o.Limit > 0 && o.Limit < int64(least):
		lookups = int(o.Limit) * len(o.Sources)
	case o.Op != Union:
		lookups = least * len(o.Sources)
	}
	const copiesPerLookup = 4 // one lookup costs about as much as copying 4 members
	return lookups >= command.OffloadThreshold && lookups >= elements/copiesPerLookup && tryOffload(elements, first, first+len(o.Sources))
}

// snapshot copies the source, so that it can be read without a latch. All sources share one arena.
func (s *Source) snapshot(arena *command.TextArena) {
	t := &memberTable{}
	t.Members = make([]store.Scored, 0, s.Size())
	s.each(func(e store.Element, f float64) bool {
		t.Members = append(t.Members, store.Scored{Member: arena.Clone(e), Score: f})
		return true
	})
	s.copied, s.Set, s.Scores = t, store.Members{}, store.Scores{}
}

// snapshotIncrementally is snapshot for a worker, on a key with size members. step calls a function under the latches,
// or returns false if the key may have changed, which aborts the copy.
func (s *Source) snapshotIncrementally(ks *store.Keyspace, r store.Ref, size int, arena *command.TextArena, step func(fn func()) bool) bool {
	t := &memberTable{}
	t.Members = make([]store.Scored, 0, size)
	keep := func(e store.Element, f float64) {
		t.Members = append(t.Members, store.Scored{Member: arena.Clone(e), Score: f})
	}
	for from, done := uint64(0), size == 0; !done; {
		exists := false
		ok := step(func() {
			it := ks.Lookup(r, 0, store.Expired)
			switch exists = it.Exists(); {
			case !exists:
			case s.IsSet && it.Type() == store.TypeSet:
				m := store.MembersOf(it)
				from, done = m.Scan(from, command.SnapshotStep, func(e store.Element) { keep(e, 1) })
			case !s.IsSet && it.Type() == store.TypeZset:
				scores := store.ScoresOf(it)
				from, done = scores.Scan(from, command.SnapshotStep, keep)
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
