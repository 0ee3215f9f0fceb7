package wait

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestQueue compares the queue with slices, under random additions, changes of reason and removals.
func TestQueue(t *testing.T) {
	rng := testenv.Rand(t)
	listOf := map[Reason]Reason{Held: Held, Unavailable: Unavailable, Busy: Unavailable, Order: Order}
	choices := []Reason{None, Held, Unavailable, Busy, Order}
	var q Queue
	var entries [20]Entry
	want := map[Reason][]int{}
	for range 5000 {
		i, why := rng.IntN(len(entries)), choices[rng.IntN(len(choices))]
		if from, to := listOf[entries[i].Why], listOf[why]; from != to {
			want[from] = slices.DeleteFunc(want[from], func(j int) bool { return j == i })
			want[to] = append(want[to], i)
		}
		if why == None {
			q.Remove(&entries[i])
		} else {
			q.Put(&entries[i], i, why)
		}
		got, all := Owners[int](&q, Held, Unavailable, Order), slices.Concat(want[Held], want[Unavailable], want[Order])
		if !slices.Equal(got, all) || entries[i].Why != why || q.Len(choices[1:]...) != len(all) || q.Len(Held) != len(want[Held]) {
			t.Fatalf("the queue has %v, with counts %v; want %v", got, q.count, all)
		}
	}
}
