package ring

import (
	"math/rand/v2"
	"testing"
)

// TestEmptySlotMovesRespectRangeLimit checks that moving empty slots respects the range limit, and that long ranges
// still move.
func TestEmptySlotMovesRespectRangeLimit(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 7))
		nodes, keys := 2+r.IntN(5), r.IntN(3000)
		now, to := make([]Index, Slots), make([]Index, Slots)
		for slot := range now {
			now[slot] = Index(slot * nodes / Slots)
			to[slot] = Index(slot / 100 % nodes)
		}
		for range keys { // slots with keys do not move
			slot := r.IntN(Slots)
			to[slot] = now[slot]
		}
		moved, most := 0, 100*nodes
		stay := Scattered(now, to, nodes, 1)
		for slot := range now {
			if now[slot] != to[slot] && (stay == nil || !stay.Has(uint16(slot))) {
				now[slot] = to[slot]
				moved++
			}
		}
		if n := bordersIn(now) + 1; n > most || moved < Slots/100 {
			t.Errorf("seed %d: %d slots move, and then %d nodes have %d ranges with %d keys", seed, moved, nodes, n, keys)
		}
	}
}
