package maxmemory

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestReleaseWhileSlotsMove checks that dropped slots are freed even while slots move, as others need the memory.
func TestReleaseWhileSlotsMove(t *testing.T) {
	const slot, now = 7, time.Hour
	ks := store.New(store.Options{Hash: xxhash.Sum64})
	defer ks.Close()
	for i := range 100_000 {
		ks.Set(ks.Ref(slot, 0, strconv.AppendInt(nil, int64(i), 10)), store.Item{}, []byte("some value"), 0, 1)
	}
	ks.FlushSlot(slot)
	if ks.Memory().Pending == 0 {
		t.Fatal("all is released at once")
	}
	r := reclaimer{at: now}
	for r.slice(ks, true, now) {
		continue
	}
	if m := ks.Memory(); m.Pending > 0 || r.at != now {
		t.Errorf("%d tables wait for their release", m.Pending)
	}
}

// TestOverwritesAreChurn overwrites values of mixed medium sizes, and evicts nothing. Compaction must leave the holes
// alone meanwhile, and close them when only a trickle of writes is left.
func TestOverwritesAreChurn(t *testing.T) {
	const slot, keys, tick = 7, 1000, 100 * time.Millisecond
	ks := store.New(store.Options{Hash: xxhash.Sum64})
	defer ks.Close()
	var r reclaimer
	rnd, value, now := rand.New(rand.NewPCG(1, 2)), make([]byte, 12_000), time.Hour
	// run writes for some ticks, and returns by how much compaction lowered the memory in use.
	run := func(ticks, writes int) (compacted int64) {
		for range ticks {
			for range writes {
				ref := ks.Ref(slot, 0, strconv.AppendInt(nil, rnd.Int64N(keys), 10))
				ks.Set(ref, ks.Lookup(ref, 1, 0), value[:8200+rnd.IntN(3800)], 0, 1)
			}
			before := ks.Memory().Active
			for now += tick; r.slice(ks, false, now); {
				continue
			}
			compacted += before - ks.Memory().Active
		}
		return compacted
	}
	if n := run(10, keys); n != 0 || !r.churning {
		t.Errorf("under churn, compaction freed %d bytes; churning: %v", n, r.churning)
	}
	if n := run(4, 2); n <= 0 || r.churning {
		t.Errorf("nearly at rest, compaction freed %d bytes; churning: %v", n, r.churning)
	}
}

// BenchmarkOverwriteMixedSizes overwrites random keys of a shard with values of random sizes, without eviction. It
// reclaims after every 1/64 of the data, and reports that time separately.
func BenchmarkOverwriteMixedSizes(b *testing.B) {
	const slot, total = 7, 8 << 20
	for _, sizes := range [][2]int{{1100, 4000}, {1100, 16_000}, {8200, 12_000}} {
		b.Run(fmt.Sprintf("%d-%d", sizes[0], sizes[1]), func(b *testing.B) {
			ks := store.New(store.Options{Hash: xxhash.Sum64})
			defer ks.Close()
			rnd, value, keys := rand.New(rand.NewPCG(1, 2)), make([]byte, sizes[1]), 2*total/(sizes[0]+sizes[1])
			set := func(key int) {
				ref := ks.Ref(slot, 0, strconv.AppendInt(nil, int64(key), 10))
				ks.Set(ref, ks.Lookup(ref, 1, 0), value[:sizes[0]+rnd.IntN(sizes[1]-sizes[0])], 0, 1)
			}
			for key := range keys {
				set(key)
			}
			var r reclaimer
			var now, reclaiming time.Duration
			for i := 0; b.Loop(); i++ {
				if set(rnd.IntN(keys)); i%(keys/64) == 0 {
					start := time.Now()
					for now += 10 * time.Millisecond; r.slice(ks, false, now); {
						continue
					}
					reclaiming += time.Since(start)
				}
			}
			b.ReportMetric(float64(reclaiming)/float64(b.N), "reclaim-ns/op")
			b.ReportMetric(float64(ks.Footprint())/float64(ks.MemoryUsed()), "resident/used")
		})
	}
}
