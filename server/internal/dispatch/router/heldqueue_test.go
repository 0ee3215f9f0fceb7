package router

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// TestHeldQueue compares the queue with a slice, under random pushes, removals and drains.
func TestHeldQueue(t *testing.T) {
	rng, to := testenv.Rand(t), new(multiWait)
	var q heldQueue
	var want []uint32
	for tag := range uint32(2000) {
		q.push(heldRequest{sink: to, tag: tag})
		want = append(want, tag)
		for rng.IntN(3) > 0 {
			wanted := tag - rng.Uint32N(20)
			h, i := q.find(request.ID{Sink: to, Tag: wanted}), slices.Index(want, wanted)
			if (h != nil) != (i >= 0) {
				t.Fatalf("request %d of %v: found %+v", wanted, want, h)
			}
			if h != nil {
				if got := q.remove(h); got.tag != wanted {
					t.Fatalf("removed request %d, want %d", got.tag, wanted)
				}
				want = slices.Delete(want, i, i+1)
			}
		}
		if rng.IntN(500) == 0 {
			q.refill(q.drain())
		}
		var got []uint32
		for h := range q.all() {
			got = append(got, h.tag)
		}
		if !slices.Equal(got, want) || q.len() != len(want) || len(q.list) > 2*len(want) {
			t.Fatalf("the queue has %v, length %d, in %d entries; want %v", got, q.len(), len(q.list), want)
		}
	}
}
