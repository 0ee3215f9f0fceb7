package store

import (
	"math"
	"time"
)

// RemoteEviction is a replica's request that a primary evict keys, since a replica cannot evict them itself. Together,
// the two nodes evict the least used keys.
type RemoteEviction struct {
	Older     int64  // bytes to free from keys that rank below Rank
	Even      int64  // bytes to free even from keys that rank equal: these slots' share of the requester's evictions
	Rank      int64  // rank of the requester's own next victim; see NextVictimRank
	Now       int64  // the requester's clock, unix ms
	Policy    Policy // the requester's policy; if ours differs, see remoteEvictor.ceilingsFor
	Requester string // node name; scan state is per requester, because each replicates different slots
}

const (
	remoteEvictTries   = 16   // consecutive failed samplings before giving up
	victimRankTries    = 16   // samplings to estimate the next victim's rank
	remoteEvictSamples = 16   // maximum keys per sampling; the retries multiply this
	maxRequesters      = 1024 // requesters whose scan state is kept
)

// remoteEvictor evicts for replicas and estimates ranks. It keeps no candidates, as each call covers different slots.
type remoteEvictor struct {
	evictor
	scanners map[string]*victimScanner // keyed by RemoteEviction.Requester
}

func (r *remoteEvictor) scannerFor(requester string) *victimScanner {
	w := r.scanners[requester]
	if w == nil {
		if r.scanners == nil || len(r.scanners) == maxRequesters {
			r.scanners = make(map[string]*victimScanner)
		}
		w = new(victimScanner)
		r.scanners[requester] = w
	}
	return w
}

// EvictedBytes returns the total bytes evicted because of this node's own memory limit.
func (ks *Keyspace) EvictedBytes() int64 { return ks.eviction.evictedBytes.Load() }

// NextVictimRank estimates the rank of the key that would be evicted next from the owned slots. It returns MaxInt64 if
// no key is evictable. The caller must hold no latch.
func (ks *Keyspace) NextVictimRank(now int64, owned func(slot uint16) bool) (rank int64) {
	p, samples := ks.Eviction()
	if p == NoEviction || p.Volatile() && !ks.anyVolatile() {
		return math.MaxInt64
	}
	e := &ks.eviction.remote
	e.mu.Lock()
	defer e.mu.Unlock()
	e.begin(ks, p, min(samples, remoteEvictSamples), now, ks.eviction.clock()+time.Millisecond, owned)
	defer e.reset()
	return e.lowestRank()
}

// lowestRank samples keys, and returns their lowest rank, or MaxInt64 if none is evictable.
func (r *remoteEvictor) lowestRank() int64 {
	for range victimRankTries {
		if r.fillPool(1) == EvictNothing {
			break
		}
	}
	if r.best.n == 0 {
		return math.MaxInt64
	}
	return r.best.items[r.best.n-1].rank
}

// RemoteEvictionResult is the outcome of a [RemoteEviction].
type RemoteEvictionResult struct {
	Freed int64 // bytes
	Older int64 // the part of Freed from keys that ranked below Rank
	More  bool  // the search has not ended, and may find more
}

// EvictForReplica evicts keys from the owned slots on a replica's behalf, for about budget. The replica keeps asking
// only while something is freed, so a call that has freed nothing ignores the budget until it is sure. Only a scan for
// rare volatile keys may span several calls. The caller must hold no latch.
func (ks *Keyspace) EvictForReplica(now int64, r *RemoteEviction, budget time.Duration, owned func(slot uint16) bool) (done RemoteEvictionResult) {
	p, samples := ks.Eviction()
	if p == NoEviction || p.Volatile() && !ks.anyVolatile() {
		return done
	}
	e := &ks.eviction.remote
	e.mu.Lock() // may block for milliseconds while another replica is served
	defer e.mu.Unlock()
	e.begin(ks, p, min(samples, remoteEvictSamples), now, 0, owned)
	e.scanner = e.scannerFor(r.Requester)
	defer e.reset()
	if !e.weighSlots() {
		return done
	}
	e.until = ks.eviction.clock() + budget // only now, or on a slow CPU each call would free just one key
	older, even := e.ceilingsFor(r)
	if older > math.MinInt64 {
		done.Older, done.More = e.free(r.Older, older)
	}
	done.Freed = done.Older
	if done.Freed < r.Even && (done.Freed == 0 || !e.timedOut()) {
		var n int64
		n, done.More = e.free(r.Even-done.Freed, even)
		done.Freed += n
	}
	return done
}

// free evicts keys ranked up to ceiling until n bytes are freed, none are left, or time is up after some progress.
func (r *remoteEvictor) free(n, ceiling int64) (freed int64, more bool) {
	r.ceiling = ceiling
	for misses := 0; freed < n && misses < remoteEvictTries; misses++ {
		if result := r.fillPool(1); result != EvictDone {
			return freed, result == EvictMore
		}
		if got := r.evictBest(); got > 0 {
			freed += got
			misses = -1
		}
		if freed > 0 && r.timedOut() {
			return freed, true
		}
	}
	return freed, false
}

// ceilingsFor is req.ceilings, but also covers two nodes of which only one has fallen back from density to LRU. The
// victims then go in this node's order, which suits its load. The requester's ranking only decides whether any key is
// cold enough.
func (r *remoteEvictor) ceilingsFor(req *RemoteEviction) (older, even int64) {
	own := r.policy
	if own == req.Policy || own.withoutDensity() != req.Policy.withoutDensity() {
		return req.ceilings(own, r.now)
	}
	if req.Rank == math.MaxInt64 { // the requester has no victim, so every key is colder
		return math.MaxInt64, math.MaxInt64
	}
	r.policy = req.Policy
	lowest := r.lowestRank()
	r.policy, r.best.n = own, 0
	if _, ceiling := req.ceilings(req.Policy, r.now); lowest > ceiling {
		return math.MinInt64, math.MinInt64
	}
	return math.MinInt64, math.MaxInt64
}

// ceilings returns the highest evictable ranks for Older and Even, adjusted to the local clock. MinInt64 means none.
func (r *RemoteEviction) ceilings(p Policy, now int64) (older, even int64) {
	if p.random() || p != r.Policy {
		return math.MinInt64, math.MaxInt64
	}
	even = r.Rank
	isTime := p != VolatileTTL && !p.density() // the rank's low bits are unix seconds on the requester's clock
	if skew := (now - r.Now) / 1000; isTime && even >= 0 && even < math.MaxInt64-maxSkew && max(skew, -skew) < maxSkew {
		even += skew
	}
	return max(even, math.MinInt64+1) - 1, even
}

func (r *remoteEvictor) reset() {
	r.best.n, r.sampler.left, r.owned, r.ceiling, r.scanner = 0, 0, nil, math.MaxInt64, &r.ks.eviction.scanner
}
