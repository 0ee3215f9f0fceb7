package store

import (
	"math"
	"time"
)

// Relief is what one keyspace has another free that holds the originals of its copies, since copies never give way by themselves.
// Both together evict what is used least, wherever it lies.
type Relief struct {
	Older int64  // bytes to free of keys that rank before Rank
	Even  int64  // bytes to free of those that rank with it, too: the share of these slots in what has to go at the asker
	Rank  int64  // of the asker's own key that would go next; see LeastUsed
	Now   int64  // unix ms, by the clock that Rank goes by
	By    Policy // ranks of different policies say nothing to each other: only Even counts then
	Asker string // a name: what a search in vain has shown holds for who has copies of the same slots
}

// Bounds of relief.
const (
	reliefTries   = 16   // searches in a row that find no key to free before there is none
	leastTries    = 16   // searches for the rank of the key that would go next
	reliefSamples = 16   // keys looked at in one search, at most: with all tries they are many
	maxAskers     = 1024 // whose searches are remembered
)

// relief evicts for other keyspaces, and looks at ranks. It keeps no candidates from one call to the next: they are of other slots.
type relief struct {
	evictor
	walkers map[string]*walker // by who asks
}

// walkerFor is the search for keys with an expiry, where these are few, in the slots of which asker has copies.
func (r *relief) walkerFor(asker string) *walker {
	w := r.walkers[asker]
	if w == nil {
		if r.walkers == nil || len(r.walkers) == maxAskers {
			r.walkers = make(map[string]*walker)
		}
		w = new(walker)
		r.walkers[asker] = w
	}
	return w
}

// Shed is how many bytes of keys have given way to writes and limits here, since the keyspace was made.
func (ks *Keyspace) Shed() int64 { return ks.eviction.shed.Load() }

// LeastUsed returns the rank of the key that would go next, about, of the slots that owned picks. Where no key may go it is the last
// of all ranks: any other key is to go before. No lock may be held.
func (ks *Keyspace) LeastUsed(now int64, owned func(slot uint16) bool) (rank int64) {
	p, samples := ks.Eviction()
	if p == NoEviction || p.Volatile() && !ks.anyVolatile() {
		return math.MaxInt64
	}
	e := &ks.eviction.relief
	e.mu.Lock()
	defer e.mu.Unlock()
	at := ks.eviction.clock()
	e.begin(ks, p, min(samples, reliefSamples), now, at, at+time.Millisecond, owned)
	defer e.forget()
	for range leastTries {
		if e.gather() == EvictNothing {
			break
		}
	}
	if e.best.n == 0 {
		return math.MaxInt64
	}
	return e.best.held[e.best.n-1].rank
}

// Relieved says what became of a [Relief].
type Relieved struct {
	Freed int64 // bytes
	Older int64 // of them, of keys that ranked before Rank
	More  bool  // the search has not ended, and may find more
}

// Relieve evicts keys of the slots that owned picks for another keyspace, for about as long as budget. The other node goes
// on asking as long as something was freed. So a call that frees nothing continues until it is sure, whatever the budget
// is; only a search for rare keys may take several calls. The caller holds no lock.
func (ks *Keyspace) Relieve(now int64, r *Relief, budget time.Duration, owned func(slot uint16) bool) (done Relieved) {
	p, samples := ks.Eviction()
	if p == NoEviction || p.Volatile() && !ks.anyVolatile() {
		return done
	}
	e := &ks.eviction.relief
	e.mu.Lock() // for some milliseconds, if another keyspace is served
	defer e.mu.Unlock()
	at := ks.eviction.clock()
	e.begin(ks, p, min(samples, reliefSamples), now, at, at+budget, owned)
	e.walker = e.walkerFor(r.Asker)
	defer e.forget()
	older, even := r.ceilings(p, now)
	if older > math.MinInt64 {
		done.Older, done.More = e.free(r.Older, older)
	}
	done.Freed = done.Older
	if done.Freed < r.Even && (done.Freed == 0 || !e.spent()) {
		var n int64
		n, done.More = e.free(r.Even-done.Freed, even)
		done.Freed += n
	}
	return done
}

// free evicts keys that rank up to ceiling until n bytes have gone, no more are found, or some have gone and the time is spent.
func (r *relief) free(n, ceiling int64) (freed int64, more bool) {
	r.ceiling = ceiling
	for vain := 0; freed < n && vain < reliefTries; vain++ {
		if result := r.gather(); result != EvictDone {
			return freed, result == EvictMore
		}
		if got := r.evictBest(); got > 0 {
			freed += got
			vain = -1
		}
		if freed > 0 && r.spent() {
			return freed, true
		}
	}
	return freed, false
}

// ceilings returns up to which ranks keys may go for Older, and for Even, by this keyspace's policy and clock. MinInt64 is none.
func (r *Relief) ceilings(p Policy, now int64) (older, even int64) {
	if p.random() || p != r.By {
		return math.MinInt64, math.MaxInt64
	}
	even = r.Rank
	if skew := (now - r.Now) / 1000; p != VolatileTTL && even >= 0 && even < math.MaxInt64-maxSkew && max(skew, -skew) < maxSkew {
		even += skew // these ranks count in seconds, in their lower bits at least
	}
	return max(even, math.MinInt64+1) - 1, even
}

// forget drops what was found in the slots of one call.
func (r *relief) forget() {
	r.best.n, r.picks.left, r.owned, r.ceiling, r.walker = 0, 0, nil, math.MaxInt64, &r.ks.eviction.walker
}
