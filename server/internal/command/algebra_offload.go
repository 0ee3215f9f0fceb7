package command

import (
	"hash/maphash"
	"math"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// copyForOffload reserves a worker and copies the sources, whose keys start at argument first. It returns false if the
// operation should run inline.
func (o *operation) copyForOffload(c *Ctx, first int) bool {
	tryOffload := func(elements, first, end int) bool { // inline work needs no memory for a copy
		return elements >= OffloadThreshold && c.ReplyFits(keyBytes(c, first, end)) && c.TryOffload(elements, first, end)
	}
	if !o.worthCopying(first, tryOffload) {
		return false
	}
	if !c.WillRestart() {
		var arena textArena
		for i := range o.sources {
			o.sources[i].snapshot(&arena)
		}
	}
	return true
}

// tryOffloadStore is TryOffloadWrite if the copy of the sources and the result fit. Inline work needs no copy.
func (c *Ctx) tryOffloadStore(elements, first, end int) bool {
	return c.ReplyFits(2*keyBytes(c, first, end)) && c.TryOffloadWrite(elements, first, end)
}

// offloadStore runs build on a worker, after worthCopying returned true. The worker copies the sources in batches, and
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
		var arena textArena
		for i := range o.sources {
			key, lock := c.Prepared.versions.only(first+i), c.KS.SetOf(refs[i].Slot)
			step := func(fn func()) bool { return ifKeysUnchanged(c, key, lock, fn) }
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

// offloadZsetStore builds the result on a worker. o is passed by value, so that it does not escape on the inline path.
func offloadZsetStore(c *Ctx, o operation, slot uint16) {
	o.offloadStore(c, 3, func(c *Ctx) any { return BuildZset(c, slot, o.result()) })
}

// offloadZsetOperation replies from a worker. o is passed by value, so that it does not escape on the inline path.
func offloadZsetOperation(c *Ctx, o operation) {
	c.Offload(func(c *Ctx) {
		if o.op == opCard {
			c.Out.Int(o.count())
			return
		}
		replyOperation(c, &o)
	})
}

// offloadSetStore stores a worker's result, or offloads the operation. It returns false if the caller must work inline.
func offloadSetStore(c *Ctx, op setOperation, sets []store.Members) bool {
	switch v := PreparedValue(c).(type) {
	case *builtValue:
		storeBuilt(c, c.Ref(1), v)
		return true
	case []store.Scored:
		b := newResultSet(c, store.EncIntset)
		for i := range v {
			b.Add(store.Element{Str: v[i].Member})
		}
		b.ToInts()
		storeSet(c, &b)
		return true
	}
	o := setsOperation(op, sets)
	if o == nil || !o.worthCopying(2, c.tryOffloadStore) {
		return false
	}
	slot := c.SlotOf(c.Args[1])
	o.offloadStore(c, 2, func(c *Ctx) any { return buildSet(c, slot, o.result()) })
	return true
}

// setsOperation converts an operation on sets to one on sorted sets. It returns nil if the sets are small.
func setsOperation(op setOperation, sets []store.Members) *operation {
	elements := 0
	for i := range sets {
		elements += sets[i].Len()
	}
	if elements < OffloadThreshold {
		return nil
	}
	o := &operation{op: op, sources: make([]source, len(sets))}
	for i := range sets {
		o.sources[i] = source{isSet: true, set: sets[i], weight: 1}
	}
	return o
}

// offloadSetOperation tries to offload an operation on the sets whose keys start at argument first.
func offloadSetOperation(c *Ctx, op setOperation, sets []store.Members, first int, limit int64) bool {
	o := setsOperation(op, sets)
	if o == nil {
		return false
	}
	if o.limit = limit; !o.copyForOffload(c, first) {
		return false
	}
	c.Offload(func(c *Ctx) {
		if op == opCard {
			c.Out.Int(o.count())
			return
		}
		replyMembers(c, o)
	})
	return true
}

func replyMembers(c *Ctx, o *operation) {
	members := o.result()
	c.Out.Set(len(members))
	for i := range members {
		c.Out.Bulk(members[i].Member)
	}
}

// snapshot copies the source, so that it can be read without a latch. All sources share one arena.
func (s *source) snapshot(arena *textArena) {
	t := &memberTable{}
	t.members = make([]store.Scored, 0, s.size())
	s.each(func(e store.Element, f float64) bool {
		t.members = append(t.members, store.Scored{Member: arena.clone(e), Score: f})
		return true
	})
	s.copied, s.set, s.scores = t, store.Members{}, store.Scores{}
}

// snapshotStep is how many members are copied per latch acquisition, which takes a few hundred microseconds.
const snapshotStep = 1 << 10

// snapshotIncrementally is snapshot for a worker, on a key with size members. step calls a function under the latches,
// or returns false if the key may have changed, which aborts the copy.
func (s *source) snapshotIncrementally(ks *store.Keyspace, r store.Ref, size int, arena *textArena, step func(fn func()) bool) bool {
	t := &memberTable{}
	t.members = make([]store.Scored, 0, size)
	keep := func(e store.Element, f float64) {
		t.members = append(t.members, store.Scored{Member: arena.clone(e), Score: f})
	}
	for from, done := uint64(0), size == 0; !done; {
		exists := false
		ok := step(func() {
			it := ks.Lookup(r, 0, store.Expired)
			switch exists = it.Exists(); {
			case !exists:
			case s.isSet && it.Type() == store.TypeSet:
				m := store.MembersOf(it)
				from, done = m.Scan(from, snapshotStep, func(e store.Element) { keep(e, 1) })
			case !s.isSet && it.Type() == store.TypeZset:
				scores := store.ScoresOf(it)
				from, done = scores.Scan(from, snapshotStep, keep)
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

// each calls fn with the members until fn returns false.
func (t *memberTable) each(fn func(store.Element, float64) bool) {
	for i := range t.members {
		if !fn(store.Element{Str: t.members[i].Member}, t.members[i].Score) {
			return
		}
	}
}

func (t *memberTable) score(text []byte) (float64, bool) {
	if at := t.index(text); at >= 0 {
		return t.members[at].Score, true
	}
	return 0, false
}

// index returns the position of a member, or -1.
func (t *memberTable) index(text []byte) int {
	if t.buckets == nil {
		t.grow()
	}
	for i := t.bucket(text); t.buckets[i] != 0; i = (i + 1) & (len(t.buckets) - 1) {
		if at := int(t.buckets[i] - 1); string(t.members[at].Member) == string(text) {
			return at
		}
	}
	return -1
}

// memberTable is a list of distinct members with a linear-probing hash index.
type memberTable struct {
	scoredList
	seed    maphash.Seed
	buckets []uint32 // index into members plus 1, or 0 if empty; a power of two long, and at most half full
}

// add inserts a member, or aggregates score into its existing score.
func (t *memberTable) add(e store.Element, score float64, g aggregate) {
	if 2*len(t.members) >= len(t.buckets) {
		t.grow()
	}
	var digits [20]byte // fits any int64 in decimal
	text := e.Str
	if e.IsInt {
		text = strconv.AppendInt(digits[:0], e.Int, 10)
	}
	i := t.bucket(text)
	for ; t.buckets[i] != 0; i = (i + 1) & (len(t.buckets) - 1) {
		if m := &t.members[t.buckets[i]-1]; string(m.Member) == string(text) {
			m.Score = g.join(m.Score, score)
			return
		}
	}
	t.scoredList.add(e, score)
	t.buckets[i] = uint32(len(t.members))
}

func (t *memberTable) bucket(text []byte) int {
	return int(maphash.Bytes(t.seed, text) & uint64(len(t.buckets)-1))
}

func (t *memberTable) grow() {
	const least = 64
	members := len(t.members)
	if t.buckets == nil {
		t.seed = maphash.MakeSeed()
		members = cap(t.members) // the list may be presized, or filled without indexing
	}
	size := max(least, 2*len(t.buckets))
	for size <= 2*members {
		size *= 2
	}
	t.buckets = make([]uint32, size)
	for n := range t.members {
		i := t.bucket(t.members[n].Member)
		for t.buckets[i] != 0 {
			i = (i + 1) & (len(t.buckets) - 1)
		}
		t.buckets[i] = uint32(n + 1)
	}
}
