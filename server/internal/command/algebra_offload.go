package command

import (
	"hash/maphash"
	"math"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// copyForOffload reserves a worker and copies the sources, whose keys start at argument first. It returns false if the
// operation should run inline.
func (o *operation) leaves(c *Ctx, first int) bool {
	if !o.worthCopying(first, c.mayLeave) {
		return false
	}
	var names texts
	for i := range o.sources {
		o.sources[i].keep(&names)
	}
	return true
}

// offloadStore runs build on a worker, after worthCopying returned true. The worker copies the sources in batches, and
// gives up if they change. Each batch checks only its own source, to avoid quadratic work; the rerun checks all.
func (o *operation) prepare(c *Ctx, first int, build func(c *Ctx) any) {
	row, args := c.Row, copyArgs(c)
	refs, sizes := make([]store.Ref, len(o.sources)), make([]int, len(o.sources))
	for i := range o.sources {
		s := &o.sources[i]
		refs[i], sizes[i] = c.ref(first+i), s.size()
		refs[i].Key = args[first+i]
		s.set, s.scores = store.Members{}, store.Scores{}
	}
	prepareWrite(c, func(c *Ctx) any {
		c.Row, c.Args = row, args
		var names texts
		for i := range o.sources {
			key, lock := c.Prepared.since.only(first+i), c.KS.SetOf(refs[i].Slot)
			step := func(fn func()) bool { return whileUnchanged(c, key, lock, fn) }
			if !o.sources[i].keepInSteps(c.KS, refs[i], sizes[i], &names, step) {
				return nil
			}
		}
		return build(c)
	})
}

// worthCopying reports whether to offload the operation. Copying must not dominate the work, as it would when
// intersecting a small set with a large one, and tryOffload must succeed.
func (o *operation) worthCopying(first int, may func(elements, first, end int) bool) bool {
	elements, least := 0, math.MaxInt
	for i := range o.sources {
		n := o.sources[i].size()
		elements += n
		least = min(least, n)
	}
	looked := elements
	switch {
	case o.op == opDiff:
		looked = o.sources[0].size() * len(o.sources)
	case o.op == opCard && o.limit > 0 && o.limit < int64(least):
		looked = int(o.limit) * len(o.sources)
	case o.op != opUnion:
		looked = least * len(o.sources)
	}
	const copying = 4 // relative cost of a lookup
	return looked >= besideElements && looked >= elements/copying && may(elements, first, first+len(o.sources))
}

// offloadZsetStore builds the result on a worker. o is passed by value, so that it does not escape on the inline path.
func prepareOperation(c *Ctx, o operation, slot uint16) {
	o.prepare(c, 3, func(c *Ctx) any { return buildZset(c, slot, o.result()) })
}

// offloadZsetOperation replies from a worker. o is passed by value, so that it does not escape on the inline path.
func leaveOperation(c *Ctx, o operation) {
	c.leave(func(c *Ctx) {
		if o.op == opCard {
			c.Out.Int(o.count())
			return
		}
		replyOperation(c, &o)
	})
}

// offloadSetStore stores a worker's result, or offloads the operation. It returns false if the caller must work inline.
func storesBeside(c *Ctx, op setOperation, sets []store.Members) bool {
	switch v := preparedValue(c).(type) {
	case *built:
		storeBuilt(c, c.ref(1), v)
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
	if o == nil || !o.worthCopying(2, c.mayPrepare) {
		return false
	}
	slot := c.SlotOf(c.Args[1])
	o.prepare(c, 2, func(c *Ctx) any { return buildSet(c, slot, o.result()) })
	return true
}

// setsOperation converts an operation on sets to one on sorted sets. It returns nil if the sets are small.
func setsOperation(op setOperation, sets []store.Members) *operation {
	elements := 0
	for i := range sets {
		elements += sets[i].Len()
	}
	if elements < besideElements {
		return nil
	}
	o := &operation{op: op, sources: make([]source, len(sets))}
	for i := range sets {
		o.sources[i] = source{isSet: true, set: sets[i], weight: 1}
	}
	return o
}

// offloadSetOperation tries to offload an operation on the sets whose keys start at argument first.
func leaveSets(c *Ctx, op setOperation, sets []store.Members, first int, limit int64) bool {
	o := setsOperation(op, sets)
	if o == nil {
		return false
	}
	if o.limit = limit; !o.leaves(c, first) {
		return false
	}
	c.leave(func(c *Ctx) {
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
func (s *source) keep(names *texts) {
	t := &tally{}
	t.members = make([]store.Scored, 0, s.size())
	s.each(func(e store.Element, f float64) bool {
		t.members = append(t.members, store.Scored{Member: names.keep(e), Score: f})
		return true
	})
	s.kept, s.set, s.scores = t, store.Members{}, store.Scores{}
}

// snapshotStep is how many members are copied per latch acquisition, which takes a few hundred microseconds.
const keepStep = 1 << 10

// snapshotIncrementally is snapshot for a worker, on a key with size members. step calls a function under the latches,
// or returns false if the key may have changed, which aborts the copy.
func (s *source) keepInSteps(ks *store.Keyspace, r store.Ref, size int, names *texts, step func(fn func()) bool) bool {
	t := &tally{}
	t.members = make([]store.Scored, 0, size)
	keep := func(e store.Element, f float64) {
		t.members = append(t.members, store.Scored{Member: names.keep(e), Score: f})
	}
	for from, done := uint64(0), size == 0; !done; {
		there := false
		ok := step(func() {
			it := ks.Lookup(r, 0, store.Expired)
			switch there = it.Exists(); {
			case !there:
			case s.isSet && it.Type() == store.TypeSet:
				m := store.MembersOf(it)
				from, done = m.Scan(from, keepStep, func(e store.Element) { keep(e, 1) })
			case !s.isSet && it.Type() == store.TypeZset:
				scores := store.ScoresOf(it)
				from, done = scores.Scan(from, keepStep, keep)
			default:
				there = false
			}
		})
		if !ok || !there { // a slot that moved away may be emptied without an effect
			return false
		}
	}
	s.kept = t
	return true
}

// each calls fn with the members until fn returns false.
func (t *tally) each(fn func(store.Element, float64) bool) {
	for i := range t.members {
		if !fn(store.Element{Str: t.members[i].Member}, t.members[i].Score) {
			return
		}
	}
}

func (t *tally) score(text []byte) (float64, bool) {
	if at := t.index(text); at >= 0 {
		return t.members[at].Score, true
	}
	return 0, false
}

// index returns the position of a member, or -1.
func (t *tally) index(text []byte) int {
	if t.places == nil {
		t.grow()
	}
	for i := t.home(text); t.places[i] != 0; i = (i + 1) & (len(t.places) - 1) {
		if at := int(t.places[i] - 1); string(t.members[at].Member) == string(text) {
			return at
		}
	}
	return -1
}

// memberTable is a list of distinct members with a linear-probing hash index.
type tally struct {
	scoredList
	seed   maphash.Seed
	places []uint32 // index into members plus 1, or 0 if empty; a power of two long, and at most half full
}

// add inserts a member, or aggregates score into its existing score.
func (t *tally) add(e store.Element, score float64, g aggregate) {
	if 2*len(t.members) >= len(t.places) {
		t.grow()
	}
	var digits [20]byte // the longest int64
	text := e.Str
	if e.IsInt {
		text = strconv.AppendInt(digits[:0], e.Int, 10)
	}
	i := t.home(text)
	for ; t.places[i] != 0; i = (i + 1) & (len(t.places) - 1) {
		if m := &t.members[t.places[i]-1]; string(m.Member) == string(text) {
			m.Score = g.join(m.Score, score)
			return
		}
	}
	t.scoredList.add(e, score)
	t.places[i] = uint32(len(t.members)) //nolint:gosec // no set has so many members
}

func (t *tally) home(text []byte) int {
	return int(maphash.Bytes(t.seed, text) & uint64(len(t.places)-1)) //nolint:gosec // below the length
}

func (t *tally) grow() {
	const least = 64
	if t.places == nil {
		t.seed = maphash.MakeSeed()
	}
	size := max(least, 2*len(t.places))
	for size <= 2*len(t.members) { // members may have been appended without indexing
		size *= 2
	}
	t.places = make([]uint32, size)
	for n := range t.members {
		i := t.home(t.members[n].Member)
		for t.places[i] != 0 {
			i = (i + 1) & (len(t.places) - 1)
		}
		t.places[i] = uint32(n + 1) //nolint:gosec // no set has so many members
	}
}
