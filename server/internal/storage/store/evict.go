package store

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Exact eviction order would need a list or heap of all keys, updated on every access. So eviction is approximate, as
// in Redis: sample a few random keys, keep the best candidates in a small pool, evict the best, and repeat. The pool
// persists between evictions, so the order comes close to the exact one.
// https://redis.io/docs/latest/develop/reference/eviction/#approximated-lru-algorithm
//
// A candidate may have changed since it was sampled, so it is ranked again under its latch, and goes back to the pool
// if it is no longer the best. The ranks of Redis's policies use absolute times, so they do not change as time passes.
// Densities fall with time, so a candidate's rank may be too high. That only delays its eviction until it is sampled
// again, and never evicts a key early.
//
// Random policies evict the best of several random ranks, because sampling neighbours in hash order favours keys that
// follow a wide gap. If too few keys are evictable for sampling, see victimScanner.
//
// Writers evict inline, each with one of a few evictors that have separate pools. With a single evictor, a preempted
// thread would either stall all other writers or let them write without limit.

// EvictResult is the outcome of [Keyspace.Evict].
type EvictResult uint8

// Outcomes of Evict.
const (
	EvictDone    EvictResult = iota // memory is within the limit
	EvictMore                       // still over the limit, but some keys were or may yet be evicted: call again
	EvictNothing                    // still over the limit, and no key is evictable
)

const (
	evictors            = 8    // maximum concurrent Evict calls; further ones get EvictMore at once
	maxSamples          = 1024 // cap on maxmemory-samples; the candidate pool makes more pointless
	maxRun              = 64   // keys sampled per latch hold: a few microseconds
	maxSampledKeys      = 512  // keys sampled per eviction when few are evictable
	sumEvery            = 8    // evictions between checks of the clock and of total memory
	urgentExpiryDivisor = 2    // expireUrgently gets half of Evict's time budget
	urgentExpiryMargin  = 64   // urgent expiry frees an extra 1/64 of the limit, for the next writes
	urgentExpiryBackoff = 5 * time.Millisecond
	backoffFactor       = 10 // wait 10 times as long as a failed search took: at most 10% of a CPU
	maxKeptKey          = 64 << 10
)

// A large cache evicts in batches, which overlap more cache misses and spare most writes the fixed cost of a call.
const (
	minBatchedLimit = 16 << 20 // bytes
	batchSlack      = 2 << 10  // bytes freed beyond the limit, for the next writes
	batchEvictions  = 4        // evictions whose samples are taken together; the pool must stay mostly full
)

// defaultSamples is Redis's maxmemory-samples.
const defaultSamples = 5

// eviction is the eviction state of a [Keyspace].
type eviction struct {
	start            time.Time     // origin of the monotonic nanosecond times below
	setting          atomic.Uint64 // the policy in the upper 32 bits, samples in the lower
	byRecency        atomic.Bool   // LRU has won the duel with density; written under the forecast's mutex
	evicted          atomic.Uint64 // total keys evicted
	backoffUntil     atomic.Int64  // no eviction before this time, after a failed search; negative during a search
	nextUrgentExpiry atomic.Int64  // until then, evict without first looking for expired keys
	noneExpiredAt    atomic.Int64  // unix ms when expireUrgently last found nothing expired
	overSince        atomic.Int64  // when Evict first found memory over the limit; 0 = within the limit
	overFor          atomic.Int64  // total nanoseconds over the limit before overSince
	scanner          victimScanner
	evictors         [evictors]evictor
	evictedBytes     atomic.Int64
	victimIdle       atomic.Int64 // moving average of the victims' idle time, in 1/victimIdleUnit seconds
	victims          atomic.Int64 // keys in that average, up to about victimWindow
	remote           remoteEvictor
}

func (x *eviction) clock() time.Duration { return time.Since(x.start) }

const (
	victimWindow   = 256     // victims that the moving average covers
	victimIdleUnit = 1 << 16 // fixed-point scale, so that small differences do not round to zero
)

// recordVictim adds an evicted key to the moving average. A concurrent update may be lost, which is harmless.
func (x *eviction) recordVictim(idleSec int64) {
	n, mean := x.victims.Load(), x.victimIdle.Load()
	if n < victimWindow {
		n = x.victims.Add(1)
	}
	x.victimIdle.Store(mean + (idleSec*victimIdleUnit-mean)/n)
}

// VictimIdle returns the mean idle time of the last few hundred evicted keys, or false if none has been evicted. It
// needs no latch.
func (ks *Keyspace) VictimIdle() (mean time.Duration, ok bool) {
	x := &ks.eviction
	return time.Duration(x.victimIdle.Load()) * (time.Second / victimIdleUnit), x.victims.Load() > 0
}

// SetEviction sets the policy, maxmemory-samples (clamped to 1..1024), and the access mode. The caller must hold no
// latch.
func (ks *Keyspace) SetEviction(p Policy, samples int) {
	samples = max(1, min(samples, maxSamples))
	ks.SetAccessMode(p.AccessMode())
	ks.eviction.setting.Store(uint64(p)<<32 | uint64(samples))
	ks.eviction.backoffUntil.Store(0)
}

// Eviction returns the policy that picks the victims, and the number of samples. It is NoEviction initially, and
// while imports protect all keys. A density policy is replaced by LRU while that has fewer misses.
func (ks *Keyspace) Eviction() (p Policy, samples int) {
	if p, samples = ks.evictionSetting(); ks.eviction.byRecency.Load() {
		p = p.withoutDensity()
	}
	return p, samples
}

// SparesKeys reports whether eviction under p may find no victim although there are keys. It needs no latch.
func (ks *Keyspace) SparesKeys(p Policy) bool { return p.Volatile() || ks.ImportHold() != 0 }

// MostKeysAreEvictable reports whether the policy may evict nine in ten keys. It needs no latch.
func (ks *Keyspace) MostKeysAreEvictable() bool {
	p, _ := ks.Eviction()
	switch {
	case p == NoEviction || ks.ImportHold() != 0:
		return false
	case !p.Volatile():
		return true
	}
	var volatile int64
	for db := range ks.dbs {
		volatile += ks.VolatileLen(db)
	}
	return volatile*10 >= ks.Keys()*9
}

// evictionSetting is Eviction without the replacement by LRU.
func (ks *Keyspace) evictionSetting() (p Policy, samples int) {
	v := ks.eviction.setting.Load()
	if !ks.importsProtectAll() {
		p = Policy(v >> 32)
	}
	return p, int(v & (1<<32 - 1))
}

// Evict removes keys until MemoryUsed is at most limit (bytes; 0 = none) or about budget has elapsed. It touches only
// slots for which owned is true (nil = all), because replicas get evictions from their primary as DELs. Expired keys go
// first, even under NoEviction. It holds a latch for microseconds at a time, and costs an atomic load or two when
// memory is within the limit. It is safe for concurrent use. The caller must hold no latch.
func (ks *Keyspace) Evict(now, limit int64, budget time.Duration, owned func(slot uint16) bool) EvictResult {
	x := &ks.eviction
	if limit <= 0 || !ks.OverMemory(limit) {
		if since := x.overSince.Load(); since != 0 && x.overSince.CompareAndSwap(since, 0) {
			x.overFor.Add(int64(x.clock()) - since)
		}
		return EvictDone
	}
	at := x.clock()
	result := ks.evict(now, limit, at, at+budget, owned)
	if result != EvictDone {
		x.overSince.CompareAndSwap(0, int64(at))
	} else if since := x.overSince.Load(); since != 0 && x.overSince.CompareAndSwap(since, 0) {
		x.overFor.Add(int64(x.clock()) - since)
	}
	return result
}

// evict removes expired keys, and then runs a free evictor.
func (ks *Keyspace) evict(now, limit int64, at, until time.Duration, owned func(slot uint16) bool) EvictResult {
	x := &ks.eviction
	p, samples := ks.Eviction()
	switch {
	case p == NoEviction:
		return ks.evictExpired(now, limit, until-at, owned)
	case p.Volatile() && !ks.anyVolatile():
		return EvictNothing
	case int64(at) < x.backoffUntil.Load():
		return EvictNothing
	}
	if int64(at) >= x.nextUrgentExpiry.Load() {
		ks.expireUrgently(now, limit-limit/urgentExpiryMargin, (until-at)/urgentExpiryDivisor, owned)
		end := x.clock()
		x.nextUrgentExpiry.Store(int64(end + max(urgentExpiryBackoff, backoffFactor*(end-at))))
		if !ks.OverMemory(limit) {
			return EvictDone
		}
	}
	x.backoffUntil.Store(-int64(at))
	for i := range x.evictors {
		e := &x.evictors[i]
		if !e.mu.TryLock() {
			continue
		}
		e.begin(ks, p, samples, now, until, owned)
		result := e.run(limit)
		x.evictedBytes.Add(e.freed)
		e.owned = nil
		e.mu.Unlock()
		if result == EvictNothing {
			end := x.clock()
			x.backoffUntil.CompareAndSwap(-int64(at), int64(end+backoffFactor*(end-at))) // a concurrent reset wins
		}
		return result
	}
	return EvictMore
}

// evictExpired implements evict for NoEviction, where only expired keys may be removed.
func (ks *Keyspace) evictExpired(now, limit int64, budget time.Duration, owned func(slot uint16) bool) EvictResult {
	more := ks.expireUrgently(now, limit, budget, owned)
	switch {
	case !ks.OverMemory(limit):
		return EvictDone
	case more:
		return EvictMore
	}
	return EvictNothing
}

func (ks *Keyspace) anyVolatile() bool {
	for db := range Databases {
		if ks.VolatileLen(db) > 0 {
			return true
		}
	}
	return false
}

// evictor serves one caller at a time. Its candidates and slot weights carry over to the next caller.
type evictor struct {
	mu sync.Mutex // guards the fields below; acquired before any latch

	best    candidates
	sampler slotSampler
	scanner *victimScanner
	sampled int // further evictions whose samples the pool has had already

	// State of the current call.
	ks      *Keyspace
	policy  Policy
	samples int
	now     int64
	until   time.Duration
	owned   func(slot uint16) bool
	ceiling int64 // keys with a higher rank are not evicted
	evicted int   // keys evicted by this call
	freed   int64 // bytes freed by this call

	// State of the slot being sampled.
	slot uint16
	db   int
	seen int // evictable items found

	considerFn func(Item) // bound once, so that passing it allocates nothing
	key        []byte     // scratch buffer for the victim's key
	_          [128]byte  // avoids false sharing
}

// begin prepares e for a call. It drops the candidates if the policy or the number of samples has changed.
func (e *evictor) begin(ks *Keyspace, p Policy, samples int, now int64, until time.Duration, owned func(slot uint16) bool) {
	if e.ks == nil {
		e.ks, e.scanner, e.considerFn, e.ceiling = ks, &ks.eviction.scanner, e.consider, math.MaxInt64
	}
	if p.density() {
		samples *= densitySampleFactor
	}
	if p != e.policy || samples != e.samples {
		e.policy, e.samples = p, samples
		e.best.n, e.sampler.left = 0, 0
	}
	if now/1000 != e.now/1000 { // many candidates may have been used since
		e.sampled = 0
	}
	e.now, e.until, e.owned, e.evicted, e.freed = now, until, owned, 0, 0
}

// run evicts until memory is within limit.
func (e *evictor) run(limit int64) EvictResult {
	target, batch := limit, 1
	if limit >= minBatchedLimit && e.samples <= maxRun {
		target, batch = limit-batchSlack, batchEvictions
	}
	for {
		over := e.ks.MemoryUsed() - target
		if over <= 0 {
			return EvictDone
		}
		// Estimating the freed bytes avoids most sums over all shards. The estimate omits the table that is freed with
		// a slot's last key, so it is corrected every sumEvery evictions.
		for tries := 0; over > 0 && tries < sumEvery; tries++ {
			if e.sampled > 0 && e.best.n > poolSize/2 {
				e.sampled--
			} else if result := e.fillPool(batch); result != EvictDone {
				return e.end(result, limit)
			}
			over -= e.evictBest()
		}
		if e.timedOut() {
			return e.end(EvictMore, limit)
		}
	}
}

// end returns the result of a call that ran out of keys or time. A write that evicted at least one key is not refused.
func (e *evictor) end(result EvictResult, limit int64) EvictResult {
	switch {
	case !e.ks.OverMemory(limit):
		return EvictDone
	case e.evicted > 0:
		return EvictMore
	}
	return result
}

func (e *evictor) timedOut() bool { return e.ks.eviction.clock() >= e.until }

// weighSlots rebuilds the sampler, and reports whether the owned slots have any keys to sample.
func (e *evictor) weighSlots() bool {
	e.sampler.rebuild(e.ks, e.policy.Volatile(), e.samples, e.owned, e.now)
	if e.sampler.total() == 0 {
		e.sampler.left, e.best.n = 0, 0
		return false
	}
	return true
}

// fillPool samples keys for that many evictions. It returns EvictDone if the pool may hold a candidate.
func (e *evictor) fillPool(evictions int) EvictResult {
	if !e.sampler.fresh(e.now) && !e.weighSlots() {
		return EvictNothing
	}
	if e.sampler.rare {
		if e.best.n > poolSize/2 {
			return EvictDone
		}
		return e.scanForVictims()
	}
	e.seen, e.sampled = 0, evictions-1
	samples := evictions * e.samples
	visits := 2*samples + 1 // extra visits, since a slot may have too few keys or be empty by now
	switch most := maxSampledKeys / e.sampler.run; {
	case e.ks.ImportHold() != 0: // the share of protected keys is unknown
		visits = most
	case e.policy.Volatile():
		visits = min(visits, most)
	}
	for e.seen < samples && visits > 0 && e.sampler.left > 0 {
		visits -= e.sampleSlots(samples, visits)
	}
	e.sampler.left -= evictions
	if e.best.n == 0 && e.ks.SparesKeys(e.policy) {
		return e.scanForVictims()
	}
	return EvictDone
}
