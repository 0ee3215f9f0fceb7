package store

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
)

// The hit-rate forecast simulates caches of other sizes on a sample of the keys, chosen by hash (Waldspurger et al.,
// "Cache Modeling and Optimization using Miniature Simulations", 2017). forecast_sample.go feeds the sampled accesses
// to the shadow caches of forecast_shadow.go, and this file turns their misses into a forecast.
// docs/internals/forecast.md has the reasons.

// ForecastFactors returns the multiples of maxmemory that a [Forecast] covers.
func ForecastFactors() [shadows]float64 { return [shadows]float64{0.5, 1, 2, 4} }

// Indexes of [ForecastFactors].
const (
	ForecastHalf = iota
	ForecastCurrent
	ForecastDouble
	ForecastQuadruple
	shadows
)

// ForecastStatus says whether there is a forecast, or why not. Its values are a public interface.
type ForecastStatus string

// The statuses.
const (
	ForecastReady      ForecastStatus = "ready"
	ForecastNoLimit    ForecastStatus = "no-maxmemory"
	ForecastNoEviction ForecastStatus = "no-eviction"
	ForecastWarming    ForecastStatus = "warming-up"
	ForecastLittleData ForecastStatus = "too-little-data"
)

// Forecast predicts a node's misses with other amounts of memory. Nodes exchange it as JSON, so its field names must
// not change.
type Forecast struct {
	Status ForecastStatus
	Window time.Duration // the recent period that the rates cover
	Reads  float64       // per second

	// The remaining fields are indexed like ForecastFactors, and set only with ForecastReady.
	Misses  [shadows]float64 // per second; the one at ForecastCurrent is measured
	Filling [shadows]bool    // a cache of that size would still be filling up, so its misses may yet fall
}

// HitRate returns the hit rate, from 0 to 1, at an index of [ForecastFactors].
func (f *Forecast) HitRate(size int) float64 {
	if f.Reads <= 0 {
		return 0
	}
	return 1 - f.Misses[size]/f.Reads
}

// ForecastInterval is how often [Keyspace.UpdateForecast] should be called.
const ForecastInterval = time.Second

// The window is the later half of the time since the shadows became warm, up to maxWindow.
const (
	minWindow       = 10 * time.Second
	maxWindow       = 15 * time.Minute
	checkpointEvery = 5 * time.Second // so at most about 180 checkpoints are kept
	maxWarmUp       = time.Hour       // real keys that nobody has used for this long are not worth waiting for

	minSampledReads = 1000 // in the window
	minShadowKeys   = 200  // in the shadow of the current size, unless all keys are sampled

	caughtUp      = 0.8  // share of the real data that a warm shadow holds, if the real cache evicts nothing
	fillingGrowth = 1.05 // growth within the window of a shadow that is still filling up
	maxBias       = 1.25 // largest factor between real and simulated evictions that is put down to sampling error
)

// forecaster is the forecast's state in a [Keyspace].
type forecaster struct {
	// A key is sampled if the low 32 bits of its hash are below threshold; 0 turns the forecast off. Every lookup reads
	// it, so it has a cache line of its own. It is written under mu.
	_         [64]byte
	threshold atomic.Uint64
	_         [64]byte

	writes [Shards]sampledWrites // each guarded by its shard's latch
	latest atomic.Pointer[Forecast]

	mu struct {
		sync.Mutex // acquired after any latch
		sample
	}

	// The remaining fields belong to the caller of UpdateForecast.
	limit        int64
	primary      slots.Set
	used, own    int64   // MemoryUsed at the last update, and the part of it in primary slots
	usable       float64 // share of the limit that the node can fill before its replicas make it evict
	stats        Stats   // at the last update
	evictedBytes int64   // at the last update
	real         realCounts
	began        checkpoint   // when the warm-up began
	warmAt       int64        // when it ended, in unix ms
	history      []checkpoint // since warmAt, oldest first; empty during the warm-up
}

// realCounts are counters of the real cache that ResetStats does not clear.
type realCounts struct{ reads, misses, evicted uint64 }

// checkpoint holds the cumulative counters at one time.
type checkpoint struct {
	at   int64 // unix ms
	real realCounts
	sampleCounts
	bytes [shadows]float64 // in each shadow, scaled up to all keys
}

// Forecast returns the result of the last UpdateForecast, which must not be modified. It needs no latch.
func (ks *Keyspace) Forecast() *Forecast {
	if f := ks.forecast.latest.Load(); f != nil {
		return f
	}
	return &Forecast{Status: ForecastWarming}
}

// UpdateForecast adapts the shadows to maxmemory (0 = none), to the policy and to the node's primary slots, and
// computes the forecast. Calls must not overlap, and the caller must hold no latch.
func (ks *Keyspace) UpdateForecast(now, limit int64, primary *slots.Set) {
	f := &ks.forecast
	policy, _ := ks.evictionSetting()
	switch {
	case limit <= 0:
		ks.stopForecast(ForecastNoLimit)
		return
	case policy == NoEviction:
		ks.stopForecast(ForecastNoEviction)
		return
	}
	moved, resized := *primary != f.primary, limit != f.limit
	if used := ks.MemoryUsed(); moved || used != f.used {
		f.used, f.own = used, ks.bytesIn(primary)
	}
	f.readCounters(ks, limit)
	if moved || resized {
		f.usable = 1
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	s := &f.mu.sample
	reset := true
	switch {
	case policy != s.policy || limit < f.limit:
		s.reset(ks, policy, allKeys, now)
	case s.tooSparse(now):
		s.reset(ks, policy, f.threshold.Load()*sparseFactor, now)
	default:
		reset = s.settleDuel()
	}
	f.limit, f.primary = limit, *primary
	if moved {
		s.removeIf(func(k *sampledKey) bool { return !primary.Has(k.slot) })
	}
	s.expire(now)
	s.resize(f.capacity(), now)

	current := checkpoint{at: now, real: f.real, sampleCounts: s.counts}
	for i := range current.bytes {
		current.bytes[i] = float64(s.shadows[i].bytes) / s.rate()
	}
	if clockSetBack := now < f.began.at; reset || moved || resized || clockSetBack {
		f.began, f.history = current, f.history[:0]
	}
	f.latest.Store(f.evaluate(&current, s.rate() == 1 || s.shadows[ForecastCurrent].keys >= minShadowKeys))
}

// stopForecast stops sampling, and frees the shadows.
func (ks *Keyspace) stopForecast(why ForecastStatus) {
	f := &ks.forecast
	f.mu.Lock()
	defer f.mu.Unlock()
	f.threshold.Store(0)
	ks.eviction.byRecency.Store(false)
	f.mu.sample, f.history, f.limit = sample{}, nil, 0
	if was := f.latest.Load(); was == nil || was.Status != why {
		f.latest.Store(&Forecast{Status: why})
	}
}

// bytesIn returns the memory usage of some slots. The caller must hold no latch.
func (ks *Keyspace) bytesIn(in *slots.Set) (n int64) {
	if in.Len() == Slots {
		return ks.KeyBytes()
	}
	for i := range uint16(Shards) {
		ks.LockSlot(i)
		for slot := i; slot < Slots; slot += Shards {
			if in.Has(slot) {
				n += ks.SlotBytes(slot)
			}
		}
		ks.UnlockSlot(i)
	}
	return n
}

// readCounters updates real and usable.
func (f *forecaster) readCounters(ks *Keyspace, limit int64) {
	stats, evictedBytes, was := ks.Stats(), ks.EvictedBytes(), f.stats
	if stats.Hits < was.Hits || stats.Misses < was.Misses || stats.Evicted < was.Evicted { // after ResetStats
		was = Stats{}
	}
	f.real.reads += stats.Hits - was.Hits + stats.Misses - was.Misses
	f.real.misses += stats.Misses - was.Misses
	f.real.evicted += stats.Evicted - was.Evicted
	switch filled := min(1, float64(f.used)/float64(limit)); {
	case evictedBytes != f.evictedBytes:
		f.usable = 1
	case stats.Evicted != was.Evicted: // only by remote eviction
		f.usable = filled
	default:
		f.usable = max(f.usable, filled)
	}
	f.stats, f.evictedBytes = stats, evictedBytes
}

// capacity returns the bytes available to the keys of primary slots. Replica data is assumed to keep its share.
func (f *forecaster) capacity() float64 {
	bytes := float64(f.limit) * f.usable
	if f.own > 0 && f.own < f.used {
		bytes *= float64(f.own) / float64(f.used)
	}
	return bytes
}

// warm reports whether the shadow of the current size resembles the real cache.
func (f *forecaster) warm(now *checkpoint) bool {
	switch {
	case now.evictions[ForecastCurrent] > f.began.evictions[ForecastCurrent]:
		return true
	case now.real.evicted > f.began.real.evicted:
		return now.since(&f.began) >= maxWarmUp
	}
	return now.bytes[ForecastCurrent] >= caughtUp*float64(f.own) || now.since(&f.began) >= maxWarmUp
}

func (c *checkpoint) since(earlier *checkpoint) time.Duration {
	return time.Duration(c.at-earlier.at) * time.Millisecond
}

// evaluate advances the window to now, and returns the forecast for it.
func (f *forecaster) evaluate(now *checkpoint, enoughKeys bool) *Forecast {
	if len(f.history) == 0 {
		if !f.warm(now) {
			return &Forecast{Status: ForecastWarming}
		}
		f.warmAt = now.at
	}
	if len(f.history) == 0 || now.since(&f.history[len(f.history)-1]).Abs() >= checkpointEvery {
		f.history = append(f.history, *now)
	}
	start := max((f.warmAt+now.at)/2, now.at-maxWindow.Milliseconds())
	for len(f.history) > 1 && f.history[1].at <= start {
		f.history = f.history[1:]
	}
	from := &f.history[0]
	out := &Forecast{Status: ForecastWarming, Window: now.since(from)}
	if out.Window < minWindow {
		return out
	}
	out.Reads = float64(now.real.reads-from.real.reads) / out.Window.Seconds()
	if !enoughKeys || now.reads-from.reads < minSampledReads {
		out.Status = ForecastLittleData
		return out
	}
	out.Status = ForecastReady
	for i, misses := range predictMisses(from, now) {
		out.Misses[i] = min(out.Reads, misses/out.Window.Seconds())
		out.Filling[i] = i > ForecastCurrent && now.real.evicted > from.real.evicted &&
			now.evictions[i] == from.evictions[i] && now.bytes[i] > fillingGrowth*from.bytes[i]
	}
	return out
}

// predictMisses returns the misses of each cache size between two checkpoints.
//
// It scales the shadows' differences by the ratio of real to simulated evictions, which cancels most sampling error.
// The ratio of the misses would not do: one hot key that never exists can make it arbitrarily large.
func predictMisses(from, to *checkpoint) (misses [shadows]float64) {
	measured := float64(to.real.misses - from.real.misses)
	simulated := to.misses[ForecastCurrent] - from.misses[ForecastCurrent]
	scale := 1.0
	if n := to.evictions[ForecastCurrent] - from.evictions[ForecastCurrent]; n > 0 {
		scale = min(max(float64(to.real.evicted-from.real.evicted)/n, 1/maxBias), maxBias)
	}
	if simulated > 0 {
		scale *= 1 + (to.replicaMisses-from.replicaMisses)/simulated
	}
	for i := range misses {
		misses[i] = max(0, measured+scale*(to.misses[i]-from.misses[i]-simulated))
	}
	misses[ForecastHalf], misses[ForecastCurrent] = max(misses[ForecastHalf], measured), measured
	for i := ForecastDouble; i < shadows; i++ {
		if misses[i] > misses[i-1] || to.real.evicted == from.real.evicted {
			misses[i] = misses[i-1]
		}
	}
	return misses
}
