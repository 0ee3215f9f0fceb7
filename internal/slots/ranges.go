package slots

import (
	"cmp"
	"slices"
)

// Range is a run of consecutive slots on the same nodes, as in CLUSTER SLOTS. Nodes are identified by index.
type Range struct {
	Start, End uint16 // first and last slot, inclusive
	Primary    int
	Replicas   []int // in-sync replicas only
}

func (r *Range) len() int { return int(r.End) - int(r.Start) + 1 }

// Shorten trades accuracy for size until the sizes of ranges add up to at most limit. The ranges must be sorted and
// have a primary. During a rebalance each slot may be its own range, and some clients fetch all ranges for every
// request. Shorten applies these steps in order, as far as needed:
//   - Merge adjacent ranges of the same primary, keeping only their common replicas.
//   - Omit the replicas of short ranges.
//   - Attribute the shortest ranges to a neighbor's primary, which will forward the requests. Each primary keeps its
//     longest range, because clients must know all primaries to scan their keys.
func Shorten(ranges []Range, limit int, size func(*Range) int) []Range {
	total := func() (n int) {
		for i := range ranges {
			n += size(&ranges[i])
		}
		return n
	}
	for longest := 2; longest <= Count && total() > limit; longest *= 2 {
		ranges = merge(ranges, longest)
	}
	for longest := 1; longest <= Count && total() > limit; longest *= 2 {
		for i := range ranges {
			if r := &ranges[i]; r.len() <= longest {
				r.Replicas = nil
			}
		}
	}
	for excess := total() - limit; excess > 0; excess = total() - limit {
		if !absorbShortest(ranges, excess, size) {
			break
		}
		ranges = merge(ranges, Count)
	}
	return ranges
}

// merge merges adjacent ranges of the same primary in place, into ranges of at most longest slots.
func merge(ranges []Range, longest int) []Range {
	out := ranges[:0]
	for _, r := range ranges {
		if n := len(out); n > 0 && out[n-1].End+1 == r.Start && out[n-1].Primary == r.Primary && int(r.End)-int(out[n-1].Start) < longest {
			last := &out[n-1]
			last.End = r.End
			if lacks := func(rep int) bool { return !slices.Contains(r.Replicas, rep) }; slices.ContainsFunc(last.Replicas, lacks) {
				last.Replicas = slices.DeleteFunc(slices.Clone(last.Replicas), lacks)
			}
			continue
		}
		out = append(out, r)
	}
	return out
}

// absorbShortest gives the shortest ranges the primary of their longer neighbor, until merging would save excess. The
// ranges must list no replicas. It reports whether it changed any range.
func absorbShortest(ranges []Range, excess int, size func(*Range) int) (changed bool) {
	longest := map[int]int{} // index of each primary's longest range
	order := make([]int, len(ranges))
	for i := range ranges {
		order[i] = i
		if at, known := longest[ranges[i].Primary]; !known || ranges[i].len() > ranges[at].len() {
			longest[ranges[i].Primary] = i
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(ranges[a].len(), ranges[b].len()) })
	pinned := make([]bool, len(ranges)) // ranges whose primary must not change again
	// An absorbed range must not absorb others, or one node would get all slots of a fully fragmented map.
	absorbed := make([]bool, len(ranges))
	for _, i := range longest {
		pinned[i] = true
	}
	for _, i := range order {
		if excess <= 0 {
			break
		}
		to := -1
		for _, k := range [2]int{i - 1, i + 1} {
			if k >= 0 && k < len(ranges) && !absorbed[k] && adjacent(&ranges[min(i, k)], &ranges[max(i, k)]) && (to < 0 || ranges[k].len() > ranges[to].len()) {
				to = k
			}
		}
		if pinned[i] || to < 0 {
			continue
		}
		excess -= size(&ranges[i])
		if other := 2*i - to; other >= 0 && other < len(ranges) && ranges[other].Primary == ranges[to].Primary {
			excess -= size(&ranges[other]) // all three ranges will merge
			pinned[other] = true
		}
		ranges[i].Primary = ranges[to].Primary
		absorbed[i], pinned[i], pinned[to], changed = true, true, true, true
	}
	return changed
}

func adjacent(a, b *Range) bool { return a.End+1 == b.Start }
