package command

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Union, intersection and difference of sorted sets. Members of plain sets have the score 1. Floating-point sums depend
// on their order, so sources are combined in Redis's order: smallest first, with ties in argument order.

// source is one input of an operation.
type source struct {
	scores store.Scores
	set    store.Members // valid if isSet
	isSet  bool
	copied *memberTable // replaces scores and set after snapshot
	weight float64
}

func (s *source) size() int {
	switch {
	case s.copied != nil:
		return len(s.copied.members)
	case s.isSet:
		return s.set.Len()
	}
	return s.scores.Len()
}

func (s *source) score(e store.Element) (float64, bool) {
	switch {
	case s.copied != nil:
		return s.copied.score(e.Str)
	case s.isSet:
		return 1, s.set.HasElement(e)
	}
	return s.scores.ScoreOfElement(e)
}

// each calls fn for each member until fn returns false.
func (s *source) each(fn func(store.Element, float64) bool) {
	if s.copied != nil {
		s.copied.each(fn)
		return
	}
	if s.isSet {
		s.set.Each(func(e store.Element) bool { return fn(e, 1) })
		return
	}
	it := s.scores.Range(0, s.scores.Len(), false)
	for e, f, ok := it.Next(); ok && fn(e, f); e, f, ok = it.Next() {
	}
}

type setOperation uint8

const (
	opUnion setOperation = iota
	opInter
	opDiff
	opCard // cardinality of the intersection
)

// aggregate is the AGGREGATE option.
type aggregate uint8

const (
	aggregateSum aggregate = iota
	aggregateMin
	aggregateMax
	aggregateCount // the sum of the weights
)

var aggregateNames = []string{"sum", "min", "max", "count"}

// weigh returns what a member of a source contributes to the result.
func (g aggregate) weigh(weight, score float64) float64 {
	if g == aggregateCount {
		return weight
	}
	return float64(weight * score) // the conversion prevents a fused multiply-add
}

// join combines two scores. The sum of opposite infinities is 0.
func (g aggregate) join(a, b float64) float64 {
	switch g {
	case aggregateMin:
		if b < a {
			return b
		}
		return a
	case aggregateMax:
		if b > a {
			return b
		}
		return a
	}
	return zeroIfNaN(a + b)
}

func zeroIfNaN(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

// operation is a parsed union, intersection or difference.
type operation struct {
	op         setOperation
	sources    []source
	aggregate  aggregate
	withScores bool
	limit      int64 // for opCard; 0 means no limit
}

// parseOperation parses from numkeys at argument i, or replies with an error. As in Redis, key errors come first.
func parseOperation(c *Ctx, op setOperation, i int, storing bool) (o operation, ok bool) {
	o.op = op
	n, ok := IntArg(c, i)
	if !ok {
		return o, false
	}
	if n < 1 {
		c.Out.Error("ERR at least 1 input key is needed for '" + c.Row.FullName() + "' command")
		return o, false
	}
	i++
	if n > int64(len(c.Args)-i) {
		c.Out.Error(resp.ErrSyntax)
		return o, false
	}
	o.sources = make([]source, n)
	for j := range o.sources {
		s := &o.sources[j]
		s.weight = 1
		it := c.LookupRead(c.Ref(i + j))
		if s.isSet = it.Exists() && it.Type() == store.TypeSet; s.isSet {
			s.set = store.MembersOf(it)
			continue
		}
		if RejectWrongType(c, it, store.TypeZset) {
			return o, false
		}
		s.scores = store.ScoresOf(it)
	}
	if !operationOptions(c, &o, i+int(n), storing) {
		return o, false
	}
	return o, !rejectRepeatedKeys(c, i, i+int(n), func(n int) int { return o.sources[n].size() })
}

// operationOptions parses c.Args[i:], or replies with an error.
func operationOptions(c *Ctx, o *operation, i int, storing bool) bool {
	weighs := o.op == opUnion || o.op == opInter
	for ; i < len(c.Args); i++ {
		left := len(c.Args) - i - 1
		switch arg := c.Args[i]; {
		case weighs && IsWord(arg, "weights") && left >= len(o.sources):
			for j := range o.sources {
				i++
				f, ok := store.ParseScore(c.Args[i])
				if !ok {
					c.Out.Error("ERR weight value is not a float")
					return false
				}
				o.sources[j].weight = f
			}
		case weighs && IsWord(arg, "aggregate") && left > 0:
			i++
			g := IndexOfWord(aggregateNames, c.Args[i])
			if g < 0 {
				c.Out.Error(resp.ErrSyntax)
				return false
			}
			o.aggregate = aggregate(g)
		case !storing && o.op != opCard && IsWord(arg, "withscores"):
			o.withScores = true
		case o.op == opCard && IsWord(arg, "limit") && left > 0:
			i++
			var ok bool
			if o.limit, ok = store.ParseInt(c.Args[i]); !ok || o.limit < 0 {
				c.Out.Error("ERR LIMIT can't be negative")
				return false
			}
		default:
			c.Out.Error(resp.ErrSyntax)
			return false
		}
	}
	return true
}

// result computes the operation, and returns its members unsorted.
func (o *operation) result() []store.Scored {
	if o.op != opDiff {
		slices.SortStableFunc(o.sources, func(a, b source) int { return a.size() - b.size() })
	}
	if o.op == opUnion {
		var t memberTable
		t.members = make([]store.Scored, 0, o.sources[len(o.sources)-1].size())
		for i := range o.sources {
			s := &o.sources[i]
			s.each(func(e store.Element, f float64) bool {
				t.add(e, zeroIfNaN(o.aggregate.weigh(s.weight, f)), o.aggregate)
				return true
			})
		}
		return t.members
	}
	if o.op == opDiff && o.preferSubtract() {
		return o.subtract()
	}
	list := scoredList{members: make([]store.Scored, 0, min(o.sources[0].size(), maxScratchLen))}
	o.eachByLookup(func(e store.Element, f float64) bool {
		list.add(e, f)
		return true
	})
	return list.members
}

// preferSubtract reports whether subtract is cheaper than eachByLookup for a difference. Lookups get an advantage,
// because they can stop early and need no copy.
func (o *operation) preferSubtract() bool {
	const advantage = 4
	all := 0
	for i := range o.sources {
		all += o.sources[i].size()
	}
	return o.sources[0].size()*(len(o.sources)-1) > advantage*all
}

// subtract returns a difference by visiting each member of each source once.
func (o *operation) subtract() []store.Scored {
	var first memberTable
	o.sources[0].each(func(e store.Element, f float64) bool {
		first.add(e, f, o.aggregate)
		return true
	})
	removed := make([]bool, len(first.members))
	var text []byte
	for i := 1; i < len(o.sources); i++ {
		o.sources[i].each(func(e store.Element, _ float64) bool {
			text = e.Append(text[:0])
			if at := first.index(text); at >= 0 {
				removed[at] = true
			}
			return true
		})
	}
	left := first.members[:0]
	for at, m := range first.members {
		if !removed[at] {
			left = append(left, m)
		}
	}
	return left
}

// eachByLookup calls fn for each member of the intersection or difference until fn returns false.
func (o *operation) eachByLookup(fn func(store.Element, float64) bool) {
	first, others := &o.sources[0], o.sources[1:]
	first.each(func(e store.Element, f float64) bool {
		if o.op != opDiff {
			f = zeroIfNaN(o.aggregate.weigh(first.weight, f))
		}
		for i := range others {
			g, has := others[i].score(e)
			if has == (o.op == opDiff) {
				return true
			}
			if has {
				f = o.aggregate.join(f, o.aggregate.weigh(others[i].weight, g))
			}
		}
		return fn(e, f)
	})
}

func runZsetOperation(c *Ctx, op setOperation) {
	o, ok := parseOperation(c, op, 1, false)
	if !ok {
		return
	}
	if o.copyForOffload(c, 2) {
		offloadZsetOperation(c, o)
		return
	}
	replyOperation(c, &o)
}

// replyOperation computes o, and replies with the sorted result.
func replyOperation(c *Ctx, o *operation) {
	members := o.result()
	store.SortScored(members)
	pairs := o.withScores && c.Out.Proto == 3
	if o.withScores && !pairs {
		c.Out.Array(2 * len(members))
	} else {
		c.Out.Array(len(members))
	}
	for i := range members {
		if pairs {
			c.Out.Array(2)
		}
		if c.Out.Bulk(members[i].Member); o.withScores {
			c.Out.Double(members[i].Score)
		}
	}
}

func runZsetStoreOperation(c *Ctx, op setOperation) {
	o, ok := parseOperation(c, op, 2, true)
	if !ok {
		return
	}
	switch r := c.Ref(1); {
	case StorePrepared(c, r):
	case o.worthCopying(3, c.tryOffloadStore):
		offloadZsetStore(c, o, r.Slot)
	default:
		storeScored(c, r, o.result())
	}
}

func zsetUnion(c *Ctx) { runZsetOperation(c, opUnion) }

func zsetInter(c *Ctx) { runZsetOperation(c, opInter) }

func zsetDiff(c *Ctx) { runZsetOperation(c, opDiff) }

func zsetUnionStore(c *Ctx) { runZsetStoreOperation(c, opUnion) }

func zsetInterStore(c *Ctx) { runZsetStoreOperation(c, opInter) }

func zsetDiffStore(c *Ctx) { runZsetStoreOperation(c, opDiff) }

func zsetInterCard(c *Ctx) {
	o, ok := parseOperation(c, opCard, 1, false)
	if !ok {
		return
	}
	if o.copyForOffload(c, 2) {
		offloadZsetOperation(c, o)
		return
	}
	c.Out.Int(o.count())
}

// count returns the cardinality of the intersection, capped at o.limit.
func (o *operation) count() (n int64) {
	slices.SortStableFunc(o.sources, func(a, b source) int { return a.size() - b.size() })
	o.eachByLookup(func(store.Element, float64) bool {
		n++
		return n != o.limit
	})
	return n
}
