package command

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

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
	list := scoredList{members: make([]store.Scored, 0, min(o.sources[0].size(), MaxScratchLen))}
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

// count returns the cardinality of the intersection, capped at o.limit.
func (o *operation) count() (n int64) {
	slices.SortStableFunc(o.sources, func(a, b source) int { return a.size() - b.size() })
	o.eachByLookup(func(store.Element, float64) bool {
		n++
		return n != o.limit
	})
	return n
}
