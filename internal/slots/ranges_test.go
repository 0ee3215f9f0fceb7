package slots

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// singleSlotRanges returns one range per slot. nodesOf returns a slot's nodes, primary first.
func singleSlotRanges(nodesOf func(slot int) []int) []Range {
	ranges := make([]Range, Count)
	for i := range ranges {
		nodes := nodesOf(i)
		ranges[i] = Range{Start: uint16(i), End: uint16(i), Primary: nodes[0], Replicas: nodes[1:]}
	}
	return ranges
}

// Shorten meets the size limit, covers every slot, lists every primary, and loses no more accuracy than necessary.
func TestShorten(t *testing.T) {
	const node, limit = 100, 60_000
	size := func(r *Range) int { return 20 + node*(1+len(r.Replicas)) }
	for name, test := range map[string]struct {
		nodesOf       func(slot int) []int
		replicated    int // minimum number of slots that list a replica
		misattributed int // maximum number of slots attributed to the wrong primary
	}{
		"one placement":                       {func(int) []int { return []int{0, 1, 2} }, Count, 0},
		"some slots lack a replica":           {func(i int) []int { return []int{i / 6000, 3, 4}[:3-min(1, i%10/9)] }, Count, 0},
		"replicas take turns":                 {func(i int) []int { return []int{i / 6000, 3 + i%2} }, 0, 0},
		"primaries take turns in long pieces": {func(i int) []int { return []int{i / 40 % 3, 3} }, 0, 0},
		"every thirtieth slot is elsewhere":   {func(i int) []int { return []int{min(1, i%30)} }, 0, 350},
		"primaries take turns":                {func(i int) []int { return []int{i % 3} }, 0, Count},
		"a node has one slot":                 {func(i int) []int { return []int{map[bool]int{true: 4, false: i % 3}[i == 777]} }, 0, Count},
	} {
		was, primaries := singleSlotRanges(test.nodesOf), map[int]bool{}
		for i := range was {
			primaries[was[i].Primary] = true
		}
		next, total, replicated, misattributed := 0, 0, 0, 0
		for _, r := range Shorten(slices.Clone(was), limit, size) {
			total += size(&r)
			delete(primaries, r.Primary)
			if int(r.Start) != next || r.End < r.Start {
				t.Fatalf("%s: a range begins at %d behind %d", name, r.Start, next)
			}
			for ; next <= int(r.End); next++ {
				if was[next].Primary != r.Primary {
					misattributed++
				}
				if len(r.Replicas) > 0 {
					replicated++
				}
				for _, rep := range r.Replicas {
					if !slices.Contains(was[next].Replicas, rep) {
						t.Fatalf("%s: slot %d has no replica at %d", name, next, rep)
					}
				}
			}
		}
		if next != Count || total > limit || len(primaries) > 0 || replicated < test.replicated || misattributed > test.misattributed {
			t.Errorf("%s: %d slots take %d bytes; %v are not named, %d slots name replicas, and %d another primary", name, next, total, primaries, replicated, misattributed)
		}
	}
}

// Load stays balanced if slots are placed randomly, as in clusters created by old versions.
func TestShortenEvenly(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	named := make([]int, 3)
	for _, got := range Shorten(singleSlotRanges(func(int) []int { return []int{r.IntN(3)} }), 500, func(*Range) int { return 1 }) {
		named[got.Primary] += got.len()
	}
	if slices.Min(named) < Count/4 {
		t.Errorf("the primaries are named for so many slots each: %v", named)
	}
}

// Ranges must not merge across unassigned slots.
func TestShortenUnassigned(t *testing.T) {
	var ranges []Range
	for i := uint16(0); i < 100; i += 2 {
		ranges = append(ranges, Range{Start: i, End: i, Primary: int(i) % 4})
	}
	if got := Shorten(slices.Clone(ranges), 1, func(*Range) int { return 1 }); len(got) != len(ranges) {
		t.Errorf("%d ranges are left of %d", len(got), len(ranges))
	}
}
