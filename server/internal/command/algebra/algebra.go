// Package algebra computes unions, intersections and differences for packages set and zset, and estimates their memory.
//
// Members of plain sets have the score 1. Floating-point sums depend on their order, so sources are combined in Redis's
// order: smallest first, with ties in argument order.
package algebra

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Source is one input of an operation.
type Source struct {
	Scores store.Scores
	Set    store.Members // valid if IsSet
	IsSet  bool
	copied *memberTable // replaces Scores and Set after snapshot
	Weight float64
}

// Size counts the members.
func (s *Source) Size() int {
	switch {
	case s.copied != nil:
		return len(s.copied.Members)
	case s.IsSet:
		return s.Set.Len()
	}
	return s.Scores.Len()
}

func (s *Source) score(e store.Element) (float64, bool) {
	switch {
	case s.copied != nil:
		return s.copied.score(e.Str)
	case s.IsSet:
		return 1, s.Set.HasElement(e)
	}
	return s.Scores.ScoreOfElement(e)
}

// each calls fn for each member until fn returns false.
func (s *Source) each(fn func(store.Element, float64) bool) {
	if s.copied != nil {
		s.copied.each(fn)
		return
	}
	if s.IsSet {
		s.Set.Each(func(e store.Element) bool { return fn(e, 1) })
		return
	}
	it := s.Scores.Range(0, s.Scores.Len(), false)
	for e, f, ok := it.Next(); ok && fn(e, f); e, f, ok = it.Next() {
	}
}

// Op is the kind of an operation.
type Op uint8

// The kinds of operations.
const (
	Union Op = iota
	Inter
	Diff
	Card // cardinality of the intersection
)

// Aggregate is the AGGREGATE option.
type Aggregate uint8

const (
	aggregateSum Aggregate = iota
	aggregateMin
	aggregateMax
	aggregateCount // the sum of the weights
)

// AggregateNames has the word for each Aggregate.
var AggregateNames = []string{"sum", "min", "max", "count"}

// weigh returns what a member of a source contributes to the result.
func (g Aggregate) weigh(weight, score float64) float64 {
	if g == aggregateCount {
		return weight
	}
	return float64(weight * score) // the conversion prevents a fused multiply-add
}

// join combines two scores. The sum of opposite infinities is 0.
func (g Aggregate) join(a, b float64) float64 {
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

// Operation is a parsed union, intersection or difference.
type Operation struct {
	Op         Op
	Sources    []Source
	Aggregate  Aggregate
	WithScores bool
	Limit      int64 // for Card; 0 means no limit
}

// Result computes the operation, and returns its members unsorted.
func (o *Operation) Result() []store.Scored {
	if o.Op != Diff {
		slices.SortStableFunc(o.Sources, func(a, b Source) int { return a.Size() - b.Size() })
	}
	if o.Op == Union {
		var t memberTable
		t.Members = make([]store.Scored, 0, o.Sources[len(o.Sources)-1].Size())
		for i := range o.Sources {
			s := &o.Sources[i]
			s.each(func(e store.Element, f float64) bool {
				t.merge(e, zeroIfNaN(o.Aggregate.weigh(s.Weight, f)), o.Aggregate)
				return true
			})
		}
		return t.Members
	}
	if o.Op == Diff && o.preferSubtract() {
		return o.subtract()
	}
	list := ScoredList{Members: make([]store.Scored, 0, min(o.Sources[0].Size(), command.MaxScratchLen))}
	o.eachByLookup(func(e store.Element, f float64) bool {
		list.Add(e, f)
		return true
	})
	return list.Members
}

// preferSubtract reports whether subtract is cheaper than eachByLookup for a difference. Lookups get an advantage,
// because they can stop early and need no copy.
func (o *Operation) preferSubtract() bool {
	const advantage = 4
	all := 0
	for i := range o.Sources {
		all += o.Sources[i].Size()
	}
	return o.Sources[0].Size()*(len(o.Sources)-1) > advantage*all
}

// subtract returns a difference by visiting each member of each source once.
func (o *Operation) subtract() []store.Scored {
	var first memberTable
	o.Sources[0].each(func(e store.Element, f float64) bool {
		first.merge(e, f, o.Aggregate)
		return true
	})
	removed := make([]bool, len(first.Members))
	var text []byte
	for i := 1; i < len(o.Sources); i++ {
		o.Sources[i].each(func(e store.Element, _ float64) bool {
			text = e.Append(text[:0])
			if at := first.index(text); at >= 0 {
				removed[at] = true
			}
			return true
		})
	}
	left := first.Members[:0]
	for at, m := range first.Members {
		if !removed[at] {
			left = append(left, m)
		}
	}
	return left
}

// eachByLookup calls fn for each member of the intersection or difference until fn returns false.
func (o *Operation) eachByLookup(fn func(store.Element, float64) bool) {
	first, others := &o.Sources[0], o.Sources[1:]
	first.each(func(e store.Element, f float64) bool {
		if o.Op != Diff {
			f = zeroIfNaN(o.Aggregate.weigh(first.Weight, f))
		}
		for i := range others {
			g, has := others[i].score(e)
			if has == (o.Op == Diff) {
				return true
			}
			if has {
				f = o.Aggregate.join(f, o.Aggregate.weigh(others[i].Weight, g))
			}
		}
		return fn(e, f)
	})
}

// Count returns the cardinality of the intersection, capped at o.Limit.
func (o *Operation) Count() (n int64) {
	slices.SortStableFunc(o.Sources, func(a, b Source) int { return a.Size() - b.Size() })
	o.eachByLookup(func(store.Element, float64) bool {
		n++
		return n != o.Limit
	})
	return n
}
