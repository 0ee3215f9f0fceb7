package ring

import (
	"math"
	"slices"
	"testing"
)

// TestBalanceMovesBorders checks that balancing works at the border limit, when a node can give up only the starts of
// its ranges.
func TestBalanceMovesBorders(t *testing.T) {
	t.Parallel()
	const gives, stays, takes = 0, 1, 2
	primary := make([]Index, 0, Slots)
	add := func(node Index, slots int) { primary = append(primary, slices.Repeat([]Index{node}, slots)...) }
	add(gives, 1500)
	for _, slots := range []int{1113, 1187, 1239, 1151} {
		add(stays, 1350)
		add(takes, 1100)
		add(gives, slots)
	}
	add(stays, Slots-len(primary))

	now := slices.Clone(primary)
	target := must(newTarget(withNodes(t, NewMap(), testMembers(1, 3)...), Goal{}))(t)
	b := newBalancer(costsBy(func(int) (float64, float64) { return 1, 1 }), new(SlotSet), target.weights, primary)
	b.initialPrimary = func(slot int) Index { return now[slot] }
	b.pinned = func(slot int) bool { return now[slot] == stays }
	b.inSync = func(int, Index) bool { return true }
	b.search(make([]int, 3))
	for _, i := range []Index{gives, takes} {
		if over := b.over(i, inBytes, b.has[i][inBytes]); math.Abs(over) > 0.1 {
			t.Errorf("node %d is %.0f %% from its share of bytes", i, 100*over)
		}
	}
}
