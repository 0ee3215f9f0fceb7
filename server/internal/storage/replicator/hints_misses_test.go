package replicator

import (
	"fmt"
	"math"
	"math/rand/v2"
	"sort"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// The traces of TestMissesAfterFailover. The cache holds about a sixth of the keys, and evicts them after some minutes.
const (
	traceKeys, traceMemory   = 24_000, 1 << 20
	traceWarmUp, traceAfter  = 60_000, 16_000 // requests before the failover, and those whose misses count
	traceStart, traceStepMs  = int64(1_750_000_000_000), 12
	traceTick, replicaLeadMs = 40, -3_600_000 // requests per batch of hints; how far the replica's clock is ahead
)

func zipfTrace(rng *rand.Rand, exponent float64) []int {
	cdf, sum := make([]float64, traceKeys), 0.0
	for i := range cdf {
		sum += math.Pow(float64(i+1), -exponent)
		cdf[i] = sum
	}
	trace := make([]int, traceWarmUp+traceAfter)
	for i := range trace {
		trace[i] = sort.SearchFloat64s(cdf, rng.Float64()*sum)
	}
	return trace
}

// sessionTrace has keys that are used for a while and then never again, and a few permanent ones.
func sessionTrace(rng *rand.Rand) []int {
	trace := zipfTrace(rng, 1.2)
	for i := range trace {
		if rng.IntN(3) > 0 {
			trace[i] = 2*traceKeys + i/8 - int(rng.ExpFloat64()*1200)
		}
	}
	return trace
}

// request reads a key, and stores it after a miss. Sizes differ by key.
func (w *syncPair) request(rep *Replicator, key int, now int64) (missed bool) {
	ks := rep.host.Keyspace
	r := ks.Ref(w.slot, 0, fmt.Append(nil, key))
	if ks.Lookup(r, now, store.Touch|store.Count).Exists() {
		return false
	}
	ks.Evict(now, traceMemory, time.Hour, nil)
	value := make([]byte, 50<<(r.Hash%4))
	if ks.Set(r, store.Item{}, value, 0, now); rep == w.from {
		ks.Effect(w.slot, 0, [][]byte{[]byte("SET"), r.Key(), value})
	}
	return true
}

// failoverMisses warms a primary up, and then plays the rest of the trace both to it and to its replica. It returns
// the ratio of their misses.
func failoverMisses(t *testing.T, p store.Policy, level int, trace []int) float64 {
	w := hintPair(t, p, level)
	w.from.opt.freeHints = 1 // as in a busy cache, where they make no difference
	w.finish()
	w.from.epoch.Store(1)
	now := traceStart
	w.clock = func() int64 { return now + replicaLeadMs }
	for i, key := range trace[:traceWarmUp] {
		now += traceStepMs
		if w.request(w.from, key, now); i%traceTick == traceTick-1 {
			w.tick(now)
		}
	}
	alone := *w.from.out.Load()
	alone.all, alone.distinct = nil, []route{{}, {term: 1}}
	w.from.out.Store(&alone) // from now on, both are primaries without replicas
	w.to.out.Store(&alone)
	var undisturbed, promoted float64
	for _, key := range trace[traceWarmUp:] {
		if now += traceStepMs; w.request(w.from, key, now) {
			undisturbed++
		}
		if w.request(w.to, key, w.clock()) {
			promoted++
		}
	}
	return promoted / undisturbed
}

// TestMissesAfterFailover compares a promoted replica with its old primary, over about the time in which the cache
// turns over once.
func TestMissesAfterFailover(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	testenv.CheckOnly(t, "it takes two seconds")
	const limit = 1.02
	rng := testenv.Rand(t)
	traces := map[string][]int{"zipf 0.8": zipfTrace(rng, 0.8), "zipf 1.0": zipfTrace(rng, 1), "sessions": sessionTrace(rng)}
	for _, p := range accessPolicies {
		for name, trace := range traces {
			ratio := failoverMisses(t, p, feature.AccessHints, trace)
			if t.Logf("%v, %s: %.3f times the misses", p, name, ratio); ratio > limit {
				t.Errorf("%v, %s: the failover costs too many misses", p, name)
			}
		}
	}
	if ratio := failoverMisses(t, store.AllKeysLRU, feature.AccessHints-1, traces["zipf 1.0"]); ratio <= limit {
		t.Errorf("even without hints there are only %.3f times the misses, so the test shows nothing", ratio)
	}
}
