package ring

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestPlacementKeepsBalance checks that placing the empty slots again leaves a rebalanced map balanced. With a few
// hundred keys, a node that has returned holds much of its share in short empty ranges between other nodes' keys.
func TestPlacementKeepsBalance(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.Iterations(500, 8)) {
		r := rand.New(rand.NewPCG(seed, 1))
		nodes, replicas, keys := 3+r.IntN(4), r.IntN(3), 200+r.IntN(2000)
		costs, free := new([Slots]Cost), allSlots()
		for range keys {
			slot := uint16(r.IntN(Slots))
			costs[slot] = Cost{Keys: 1, Bytes: 1 + int64(100*r.ExpFloat64()), Ops: r.ExpFloat64()}
			free.Remove(slot)
		}
		drain := Goal{Replicas: replicas, Exclude: func(i Index) bool { return i == 1 }}
		place := Goal{Replicas: replicas, Free: free, Pinned: true}
		rebalance := Goal{Replicas: replicas, Free: free, Costs: costs}
		m := settledMap(t, testMembers(seed, nodes), replicas)
		for _, goal := range []Goal{drain, place, rebalance, place} {
			m = allSynced(must(Target(m, goal))(t))
		}
		for i, count := range m.Counts() {
			if math.Abs(float64(count.Primaries*nodes)/Slots-1) > 0.05 {
				t.Errorf("seed %d: with %d keys, node %d of %d has %d primary slots", seed, keys, i, nodes, count.Primaries)
			}
		}
	}
}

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
