package set

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/algebra"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Set operations use Redis's algorithms:
//   - An intersection iterates over the smallest set, and looks each member up in the others, smallest first.
//   - A difference iterates over the first set, and looks each member up in the others, largest first. If it is
//     cheaper, it instead removes the others' members from a copy of the first.
//   - A union adds all members to a new set.
//
// Where possible, results go straight into the reply. A stored result is built in its key's shard, to avoid a copy.

// operandSets returns the sets in c.Args[first:end], or replies with an error. Missing keys are empty sets.
func operandSets(c *command.Ctx, first, end int) (sets []store.Members, ok bool) {
	return operandSetsIn(make([]store.Members, 0, end-first), c, first, end)
}

// operandSetsIn is operandSets with an empty buffer for the result.
func operandSetsIn(sets []store.Members, c *command.Ctx, first, end int) (_ []store.Members, ok bool) {
	for i := first; i < end; i++ {
		m, ok := setToRead(c, i)
		if !ok {
			return nil, false
		}
		sets = append(sets, m)
	}
	return sets, !command.RejectRepeatedKeys(c, first, end, func(n int) int { return sets[n].Len() })
}

func bySize(a, b store.Members) int { return a.Len() - b.Len() }

// intersect calls fn for each common member until fn returns false. It reorders sets.
func intersect(sets []store.Members, fn func(store.Element) bool) {
	slices.SortStableFunc(sets, bySize)
	others := sets[1:]
	sets[0].Each(func(e store.Element) bool {
		for i := range others {
			if !others[i].HasElement(e) {
				return true
			}
		}
		return fn(e)
	})
}

// replyCounted replies with the members that each yields, and inserts their count afterwards.
func replyCounted(c *command.Ctx, each func(fn func(store.Element) bool)) {
	start, n := len(c.Out.B), 0
	each(func(e store.Element) bool {
		c.ReplyElement(e)
		n++
		return true
	})
	c.Out.InsertSet(start, n)
}

// sinter implements SINTER.
func sinter(c *command.Ctx) {
	sets, ok := operandSets(c, 1, len(c.Args))
	if !ok {
		return
	}
	if len(sets) == 1 {
		replySet(c, &sets[0])
		return
	}
	if offloadSetOperation(c, algebra.Inter, sets, 1, 0) {
		return
	}
	replyCounted(c, func(fn func(store.Element) bool) { intersect(sets, fn) })
}

// sintercard implements SINTERCARD.
func sintercard(c *command.Ctx) {
	keys, ok := store.ParseInt(c.Args[1])
	switch {
	case !ok || keys < 1:
		c.Out.Error("ERR numkeys should be greater than 0")
		return
	case keys > int64(len(c.Args)-2):
		c.Out.Error("ERR Number of keys can't be greater than number of args")
		return
	}
	end := 2 + int(keys)
	limit := int64(0)
	for i := end; i < len(c.Args); i += 2 {
		if !command.IsWord(c.Args[i], "limit") || i+1 == len(c.Args) {
			c.Out.Error(resp.ErrSyntax)
			return
		}
		if limit, ok = store.ParseInt(c.Args[i+1]); !ok || limit < 0 {
			c.Out.Error("ERR LIMIT can't be negative")
			return
		}
	}
	var few [2]store.Members
	sets, ok := operandSetsIn(few[:0], c, 2, end)
	if !ok {
		return
	}
	if offloadSetOperation(c, algebra.Card, sets, 2, limit) {
		return
	}
	if limit == 0 {
		limit = math.MaxInt64
	}
	n := int64(0)
	intersect(sets, func(store.Element) bool {
		n++
		return n < limit
	})
	c.Out.Int(n)
}

// sunion implements SUNION.
func sunion(c *command.Ctx) {
	sets, ok := operandSets(c, 1, len(c.Args))
	if !ok {
		return
	}
	if len(sets) > 1 && offloadSetOperation(c, algebra.Union, sets, 1, 0) {
		return
	}
	sets = slices.DeleteFunc(sets, func(m store.Members) bool { return m.Len() == 0 })
	switch len(sets) {
	case 0:
		c.Out.Set(0)
	case 1:
		replySet(c, &sets[0])
	case 2:
		// only members of the smaller set need a lookup
		slices.SortFunc(sets, func(a, b store.Members) int { return bySize(b, a) })
		replyCounted(c, func(fn func(store.Element) bool) {
			sets[0].Each(fn)
			diff(sets[1], sets[:1], fn)
		})
	default:
		if !canBuildTempSet(c, sets) {
			replyCounted(c, func(fn func(store.Element) bool) {
				for i := range sets {
					diff(sets[i], sets[:i], fn)
				}
			})
			return
		}
		if command.RejectCopy(c, algebra.ResultSize(c.GrowthCall(), algebra.Union, 1, len(c.Args))) {
			return
		}
		b := c.KS.BuildSet(c.SlotOf(c.Args[1]), tempSetEncoding(sets))
		addAll(&b, sets)
		replySet(c, &b.Members)
		b.Drop()
	}
}

// canBuildTempSet reports whether the first key's shard has capacity for a temporary union of sets. If not, the caller
// falls back to lookups, because reads must not fail for lack of capacity.
func canBuildTempSet(c *command.Ctx, sets []store.Members) bool {
	need := 0
	for i := range sets {
		need += sets[i].CopyCost()
	}
	return c.KS.HasCapacity(c.KS.SetOf(c.SlotOf(c.Args[1])), need)
}

// tempSetEncoding returns the initial encoding of a temporary set, chosen for fast lookups.
func tempSetEncoding(sets []store.Members) store.Encoding {
	for i := range sets {
		if e := sets[i].Encoding(); e == store.EncListpack || e == store.EncHashtable {
			return store.EncHashtable
		}
	}
	return store.EncIntset
}

func addAll(b *store.SetBuilder, sets []store.Members) {
	for i := range sets {
		sets[i].Each(func(e store.Element) bool {
			b.Add(e)
			return true
		})
	}
}

// diff calls fn with the members of one set that none of the others has, until fn returns false.
func diff(first store.Members, others []store.Members, fn func(store.Element) bool) {
	first.Each(func(e store.Element) bool {
		for i := range others {
			if others[i].HasElement(e) {
				return true
			}
		}
		return fn(e)
	})
}

// preferLookupDiff reports whether diff is cheaper than diffByRemoval, and if so sorts sets[1:] for it. Lookups count
// half, because they can stop early.
func preferLookupDiff(sets []store.Members) bool {
	lookUp, takeOut := 0, 0
	for i := range sets {
		if n := sets[i].Len(); n > 0 {
			lookUp += sets[0].Len()
			takeOut += n
		}
	}
	if lookUp/2 > takeOut {
		return false
	}
	slices.SortStableFunc(sets[1:], func(a, b store.Members) int { return bySize(b, a) })
	return true
}

// diffByRemoval removes the members of sets[1:] from a copy of sets[0].
func diffByRemoval(b *store.SetBuilder, sets []store.Members) {
	addAll(b, sets[:1])
	for i := 1; i < len(sets) && b.Len() > 0; i++ {
		sets[i].Each(func(e store.Element) bool {
			b.Remove(e)
			return true
		})
	}
}

// firstKeyRepeats reports whether the key in argument first occurs again, which makes the difference empty.
func firstKeyRepeats(c *command.Ctx, first int) bool {
	for _, key := range c.Args[first+1:] {
		if string(key) == string(c.Args[first]) {
			return true
		}
	}
	return false
}

// sdiff implements SDIFF.
func sdiff(c *command.Ctx) {
	sets, ok := operandSets(c, 1, len(c.Args))
	if !ok {
		return
	}
	if sets[0].Len() == 0 || firstKeyRepeats(c, 1) {
		c.Out.Set(0)
		return
	}
	if offloadSetOperation(c, algebra.Diff, sets, 1, 0) {
		return
	}
	switch {
	case preferLookupDiff(sets) || !canBuildTempSet(c, sets[:1]) || !c.ReplyFits(2*command.KeyBytes(c, 1, 2)):
		replyCounted(c, func(fn func(store.Element) bool) { diff(sets[0], sets[1:], fn) })
	default:
		b := c.KS.BuildSet(c.SlotOf(c.Args[1]), tempSetEncoding(sets))
		diffByRemoval(&b, sets)
		replySet(c, &b.Members)
		b.Drop()
	}
}

// storeSet overwrites the key in argument 1 with b, or deletes it if b is empty, and replies with the cardinality.
func storeSet(c *command.Ctx, b *store.SetBuilder) {
	r := c.Ref(1)
	n := b.Len()
	it := c.LookupWrite(r)
	command.NotifyStore(c, c.Row, r, it, n == 0)
	if n > 0 {
		command.EmitValue(c, r, b.Store(r, it, 0, c.Now))
	} else {
		b.Discard()
		if it.Exists() {
			c.Del(r, it)
		}
	}
	c.Out.Int(int64(n))
}

// newResultSet starts a set in the shard of the key in argument 1.
func newResultSet(c *command.Ctx, form store.Encoding) store.SetBuilder {
	return c.KS.BuildSet(c.SlotOf(c.Args[1]), form)
}

// sinterstore implements SINTERSTORE.
func sinterstore(c *command.Ctx) {
	sets, ok := operandSets(c, 2, len(c.Args))
	if !ok || offloadSetStore(c, algebra.Inter, sets) {
		return
	}
	slices.SortStableFunc(sets, bySize)
	form := store.EncIntset
	if sets[0].Encoding() != store.EncIntset && c.KS.Thresholds().SetEntries > 0 {
		form = store.EncListpack // faster to append to; ToInts converts it afterwards if possible
	}
	common := make([]store.Element, 0, min(sets[0].Len(), command.MaxScratchLen))
	intersect(sets, func(e store.Element) bool {
		common = longcopy.Push(common, e)
		return true
	})
	b := newResultSet(c, form)
	b.Reserve(len(common))
	for i := range common {
		b.Add(common[i])
	}
	b.ToInts()
	storeSet(c, &b)
}

// sunionstore implements SUNIONSTORE.
func sunionstore(c *command.Ctx) {
	sets, ok := operandSets(c, 2, len(c.Args))
	if !ok || offloadSetStore(c, algebra.Union, sets) {
		return
	}
	b := newResultSet(c, store.EncIntset)
	largest := slices.MaxFunc(sets, bySize)
	b.Reserve(largest.Len())
	addAll(&b, sets)
	storeSet(c, &b)
}

// sdiffstore implements SDIFFSTORE.
func sdiffstore(c *command.Ctx) {
	sets, ok := operandSets(c, 2, len(c.Args))
	if !ok || offloadSetStore(c, algebra.Diff, sets) {
		return
	}
	b := newResultSet(c, store.EncIntset)
	switch {
	case sets[0].Len() == 0 || firstKeyRepeats(c, 2):
	case preferLookupDiff(sets) || !c.ReplyFits(command.KeyBytes(c, 2, 3)): // removal begins with a copy
		diff(sets[0], sets[1:], func(e store.Element) bool {
			b.Add(e)
			return true
		})
	default:
		diffByRemoval(&b, sets)
	}
	storeSet(c, &b)
}
