package store

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// forecastSlots is how many slots the keys of an appCache use. With few keys in each, the tables would be mostly empty.
const forecastSlots = 256

// appCache is a keyspace as an application uses it: a read that misses is followed by a write.
type appCache struct {
	ks       *Keyspace
	limit    int64
	primary  slots.Set
	owned    func(slot uint16) bool // primary.Has, bound once
	forecast bool                   // whether tick updates the forecast
	size     func(key int) int      // of the value, in bytes
	ttl      func(key int) int64    // in ms; 0 = none
	now      int64
	name     [8]byte
	value    []byte

	reads, misses int
	history       map[int64][2]int // reads and misses by the time of a tick
}

func newAppCache(t testing.TB, p Policy, limit int64) *appCache {
	c := &appCache{
		ks: New(Options{Hash: hash, Random: rand.New(rand.NewPCG(1, 4))}), limit: limit, forecast: true, now: now, history: map[int64][2]int{},
		size: func(key int) int { return 50 + key*7919%300 }, ttl: func(int) int64 { return 0 }, value: make([]byte, 1<<20),
	}
	c.owned = c.primary.Has
	t.Cleanup(c.ks.Close)
	c.ks.SetEviction(p, defaultSamples)
	for slot := range uint16(forecastSlots) {
		c.primary.Add(slot)
	}
	return c
}

func (c *appCache) ref(key int) Ref {
	binary.LittleEndian.PutUint64(c.name[:], uint64(key))
	return c.ks.Ref(uint16(key%forecastSlots), 0, c.name[:])
}

func (c *appCache) get(key int) bool {
	r := c.ref(key)
	c.ks.LockSlot(r.Slot)
	hit := c.ks.Lookup(r, c.now, Touch|Count).Exists()
	c.ks.UnlockSlot(r.Slot)
	if c.reads++; !hit {
		c.misses++
	}
	return hit
}

func (c *appCache) set(key int) {
	c.ks.Evict(c.now, c.limit, time.Hour, c.owned)
	r, at := c.ref(key), c.ttl(key)
	if at != 0 {
		at += c.now
	}
	c.ks.LockSlot(r.Slot)
	c.ks.Set(r, c.ks.Lookup(r, c.now, Touch|Modify), c.value[:c.size(key)], at, c.now)
	c.ks.UnlockSlot(r.Slot)
}

func (c *appCache) del(key int) {
	r := c.ref(key)
	c.ks.LockSlot(r.Slot)
	if it := c.ks.Lookup(r, c.now, Touch|Modify); it.Exists() {
		c.ks.Delete(r, it)
	}
	c.ks.UnlockSlot(r.Slot)
}

func (c *appCache) fetch(key int) {
	if !c.get(key) {
		c.set(key)
	}
}

// tick does the maintenance of one second.
func (c *appCache) tick() {
	c.ks.ExpireSlice(c.now, time.Hour, c.owned)
	c.ks.Evict(c.now, c.limit, time.Hour, c.owned)
	c.history[c.now] = [2]int{c.reads, c.misses}
	if c.forecast {
		c.ks.UpdateForecast(c.now, c.limit, &c.primary)
	}
}

// run makes perSecond requests in each second.
func (c *appCache) run(seconds, perSecond int, request func()) *Forecast {
	c.tick()
	for range seconds {
		began := c.now
		for i := range perSecond {
			c.now = began + int64(i*1000/perSecond)
			request()
		}
		c.now = began + 1000
		c.tick()
	}
	return c.ks.Forecast()
}

// hitRate returns the real hit rate in the last window.
func (c *appCache) hitRate(window time.Duration) float64 {
	from := c.history[c.now-window.Milliseconds()]
	return 1 - float64(c.misses-from[1])/float64(c.reads-from[0])
}

// sampleOneIn starts the forecast at a lower sampling rate, as a larger cache would have.
func (c *appCache) sampleOneIn(n uint64) {
	c.tick()
	c.ks.forecast.threshold.Store(allKeys / n)
}

// uniform returns requests that fetch any of n keys.
func (c *appCache) uniform(n int) func() {
	rng := rand.New(rand.NewPCG(2, 3))
	return func() { c.fetch(rng.IntN(n)) }
}

// A forecastWorkload prepares a cache, and returns its requests. They must not depend on the cache's size.
type forecastWorkload func(c *appCache, rng *rand.Rand) (request func())

const workloadKeys = 20_000

func skewedReads(c *appCache, rng *rand.Rand) func() {
	z := newZipf(workloadKeys, 0.8, rng)
	return func() { c.fetch(z.next()) }
}

func readsWithTTLs(c *appCache, rng *rand.Rand) func() {
	c.ttl = func(key int) int64 { return 3000 + int64(key%7)*2000 }
	return skewedReads(c, rng)
}

func readsAndDeletes(c *appCache, rng *rand.Rand) func() {
	z := newZipf(workloadKeys, 0.8, rng)
	return func() {
		if rng.IntN(3) == 0 {
			c.del(rng.IntN(workloadKeys))
		}
		c.fetch(z.next())
	}
}

// readsOfAnAbsentKey has misses that no memory saves, and that the sample does not see.
func readsOfAnAbsentKey(c *appCache, rng *rand.Rand) func() {
	absent := workloadKeys
	for uint32(c.ref(absent).Hash) < allKeys/2 {
		absent++
	}
	next := skewedReads(c, rng)
	return func() {
		if rng.IntN(3) == 0 {
			c.get(absent)
		} else {
			next()
		}
	}
}

// readsBesideReplicas fills half of the memory with replica data.
func readsBesideReplicas(c *appCache, rng *rand.Rand) func() {
	c.limit *= 2
	for i := 0; c.ks.MemoryUsed() < c.limit/2; i++ {
		r := c.ks.Ref(forecastSlots, 0, fmt.Append(nil, i))
		c.ks.Set(r, c.ks.Lookup(r, c.now, Touch|Modify|Expired), c.value[:1000], 0, c.now)
	}
	return skewedReads(c, rng)
}

// The forecast from a quarter of the keys matches real keyspaces of each size.
func TestForecastMatchesRealRuns(t *testing.T) {
	const limit, seconds, perSecond = 800 << 10, 30, 2000
	for name, test := range map[string]struct {
		policy   Policy
		workload forecastWorkload
		quick    bool
	}{
		"LRU":           {AllKeysLRU, skewedReads, false},
		"LFU":           {AllKeysLFU, skewedReads, false},
		"random":        {AllKeysRandom, skewedReads, false},
		"density":       {AllKeysDensity, skewedReads, true},
		"TTLs":          {AllKeysLRU, readsWithTTLs, true},
		"TTLs, density": {VolatileDensity, readsWithTTLs, false},
		"soonest TTL":   {VolatileTTL, readsWithTTLs, false},
		"deletes":       {AllKeysLRU, readsAndDeletes, true},
		"absent key":    {AllKeysLRU, readsOfAnAbsentKey, true},
		"replicas":      {AllKeysLRU, readsBesideReplicas, true},
	} {
		t.Run(name, func(t *testing.T) {
			if !test.quick {
				testenv.CheckOnly(t, "four keyspaces for each policy")
			}
			testenv.SkipUnderRace(t, "slow and sequential")
			var caches [shadows]*appCache
			synctest.Test(t, func(t *testing.T) { // eviction also reads the monotonic clock
				for i, factor := range ForecastFactors() {
					c := newAppCache(t, test.policy, int64(limit*factor))
					c.forecast, caches[i] = i == ForecastCurrent, c
					request := test.workload(c, rand.New(rand.NewPCG(5, 6)))
					if c.forecast {
						c.sampleOneIn(4)
					}
					c.run(seconds, perSecond, request)
				}
			})
			f := caches[ForecastCurrent].ks.Forecast()
			if f.Status != ForecastReady {
				t.Fatalf("%+v", f)
			}
			for i, tolerance := range [shadows]float64{3, 0.001, 2, 3} {
				got, want := 100*f.HitRate(i), 100*caches[i].hitRate(f.Window)
				t.Logf("%gx: forecast %.1f%%, real %.1f%%", ForecastFactors()[i], got, want)
				if math.Abs(got-want) > tolerance {
					t.Errorf("the error exceeds %g points", tolerance)
				}
			}
		})
	}
}

func wantStatus(t *testing.T, when string, f *Forecast, want ForecastStatus) {
	t.Helper()
	if f.Status != want {
		t.Fatalf("%s: %+v, want %s", when, f, want)
	}
}

func TestForecastFollowsChanges(t *testing.T) {
	c := newAppCache(t, NoEviction, 0)
	load := c.uniform(800) // about 180 KB
	wantStatus(t, "without a limit", c.run(1, 100, load), ForecastNoLimit)
	c.limit = 100 << 10
	wantStatus(t, "without eviction", c.run(1, 100, load), ForecastNoEviction)
	if c.ks.forecast.threshold.Load() != 0 {
		t.Error("keys are sampled for no forecast")
	}
	for _, step := range []struct {
		name   string
		change func()
		helps  bool // whether twice the memory does
	}{
		{"a policy", func() { c.ks.SetEviction(AllKeysLRU, defaultSamples) }, true},
		{"another policy", func() { c.ks.SetEviction(AllKeysDensity, defaultSamples) }, true},
		{"more memory", func() { c.limit *= 3 }, false},
		{"less memory", func() { c.limit /= 3 }, true},
		{"fewer slots", func() {
			for slot := uint16(forecastSlots / 4); slot < forecastSlots; slot++ {
				c.primary.Remove(slot)
				c.ks.FlushSlot(slot)
			}
			rng := rand.New(rand.NewPCG(1, 2))
			load = func() { c.fetch(rng.IntN(3)*forecastSlots + rng.IntN(forecastSlots/4)) }
		}, false},
	} {
		step.change()
		wantStatus(t, "just after "+step.name, c.run(1, 400, load), ForecastWarming)
		c.run(20, 400, load)
		c.ks.ResetStats()
		f := c.run(15, 400, load)
		wantStatus(t, "with "+step.name, f, ForecastReady)
		if helps := f.HitRate(ForecastDouble)-f.HitRate(ForecastCurrent) > 0.1; helps != step.helps || f.HitRate(ForecastDouble) < 0.9 {
			t.Errorf("with %s: %+v", step.name, f)
		}
	}
	for _, id := range c.ks.forecast.mu.index {
		if slot := c.ks.forecast.mu.keys[id].slot; !c.owned(slot) {
			t.Fatalf("a key of the lost slot %d is still sampled", slot)
		}
	}
	wantStatus(t, "without reads", c.run(60, 1, load), ForecastLittleData)
}

// A node that a full replica makes evict has less capacity than its limit.
func TestForecastWithRemoteEviction(t *testing.T) {
	c := newAppCache(t, AllKeysLRU, 10<<20)
	load := c.uniform(800)
	f := c.run(40, 400, func() {
		load()
		if over := c.ks.MemoryUsed() - 100<<10; over > 0 {
			c.ks.EvictForReplica(c.now, &RemoteEviction{Even: over}, time.Hour, nil)
		}
	})
	if f.Status != ForecastReady || f.HitRate(ForecastCurrent) > 0.7 || f.HitRate(ForecastDouble) < 0.9 {
		t.Errorf("%+v", f)
	}
}

func TestForecastSeesRemovalOfEvictedKeys(t *testing.T) {
	const keys = 600
	for name, test := range map[string]struct {
		remove func(c *appCache)
		kept   bool
	}{
		"nothing":        {func(*appCache) {}, true},
		"flush of other": {func(c *appCache) { c.ks.FlushForecast(1) }, true},
		"flush":          {func(c *appCache) { c.ks.FlushForecast(0) }, false},
		"flush of all":   {func(c *appCache) { c.ks.FlushForecast(AnyDB) }, false},
		"swap":           {func(c *appCache) { c.ks.SwapForecast(0, 1) }, false},
		"swap back":      {func(c *appCache) { c.ks.SwapForecast(0, 1); c.ks.FlushForecast(0); c.ks.SwapForecast(1, 0) }, true},
		"expiry":         {func(c *appCache) { c.now += 61_000 }, false},
		"delete": {func(c *appCache) {
			for key := range keys {
				c.del(key)
			}
		}, false},
	} {
		c := newAppCache(t, AllKeysLRU, 50<<10)
		c.ttl = func(int) int64 { return 60_000 }
		c.tick()
		for key := range keys {
			c.set(key)
		}
		test.remove(c)
		for key := range keys {
			c.get(key)
		}
		if misses := c.ks.forecast.mu.counts.misses[ForecastQuadruple]; test.kept && misses != 0 || !test.kept && misses != keys {
			t.Errorf("after %s, the largest shadow missed %g of %d keys", name, misses, keys)
		}
	}
}

func TestForecastIsBounded(t *testing.T) {
	c := newAppCache(t, AllKeysLRU, 1<<40)
	c.size = func(int) int { return 1 }
	f, key := &c.ks.forecast, 0
	c.run(150, 400, func() { key++; c.set(key) })
	if n := len(f.mu.keys); n > maxShadowKeys || len(f.mu.index) < maxShadowKeys*3/4 {
		t.Errorf("%d of %d keys are sampled, in %d entries", len(f.mu.index), key, n)
	}

	c.run(1, 40_000, func() { key++; c.set(key) })
	if n := len(f.mu.index); n >= maxShadowKeys*3/4 {
		t.Errorf("under some load, %d keys are sampled", n)
	}

	c.ks.FlushForecast(AnyDB)
	f.threshold.Store(2 * busyThreshold)
	for key = 0; !f.samples(c.ref(key).Hash); {
		key++
	}
	c.run(1, 3*maxAccesses, func() { c.get(key) })
	if got := f.threshold.Load(); got != busyThreshold {
		t.Errorf("under load, the rate is %g", f.mu.rate())
	}

	for key = 0; f.samples(c.ref(key).Hash); {
		key++
	}
	if n := testing.AllocsPerRun(100, func() { c.set(key); c.get(key); c.del(key) }); n != 0 {
		t.Errorf("%g allocations for a key that is not sampled", n)
	}

	c.run(sparsePeriod/1000+2*loadPeriod/1000, 0, nil)
	if got := f.threshold.Load(); got != sparseFactor*busyThreshold || len(f.history) > int(maxWindow/checkpointEvery)+2 {
		t.Errorf("after the load, the rate is %g, with %d checkpoints", f.mu.rate(), len(f.history))
	}
}

// BenchmarkForecast measures the cost of the forecast at the highest sampling rate of a busy node.
func BenchmarkForecast(b *testing.B) {
	const keys = 1 << 20
	for _, op := range []string{"get", "set", "evict"} {
		for _, on := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/on=%t", op, on), func(b *testing.B) {
				c := newAppCache(b, AllKeysLRU, 1<<30)
				c.size = func(int) int { return 32 }
				if op == "evict" {
					c.limit = 8 << 20
				}
				if on {
					c.sampleOneIn(allKeys / busyThreshold)
				}
				for key := range keys {
					c.set(key)
				}
				for i := 0; b.Loop(); i++ {
					if key := i * 7919 % keys; op == "get" {
						c.get(key)
					} else {
						c.set(key)
					}
				}
			})
		}
	}
}
