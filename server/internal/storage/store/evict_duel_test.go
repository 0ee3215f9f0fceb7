package store

import (
	"fmt"
	"math"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestPolledKeyDoesNotDecideDuel reads one key again and again that only the rival holds, and never stores it.
func TestPolledKeyDoesNotDecideDuel(t *testing.T) {
	for _, mode := range []Mode{Count, Count | Touch} {
		c := newAppCache(t, AllKeysDensity, 1<<20)
		c.tick()
		c.set(1)
		r, s := c.ref(1), &c.ks.forecast.mu.sample
		s.drop(ForecastCurrent, s.index[keyID(r.Hash, 0)])
		if mode&Touch != 0 { // GET of an evicted key; otherwise EXISTS of a key that only the shadow has evicted
			c.ks.Delete(r, c.ks.Lookup(r, c.now, 0))
		}
		c.run(2, 500, func() {
			c.ks.LockSlot(r.Slot)
			c.ks.Lookup(r, c.now, mode)
			c.ks.UnlockSlot(r.Slot)
		})
		if p, _ := c.ks.Eviction(); p != AllKeysDensity || s.rivalLead != 1 {
			t.Errorf("mode %b: the node evicts by %v, and the lead is %d, want 1", mode, p, s.rivalLead)
		}
	}
}

// TestDuelIgnoresKeysWithoutExpiry checks that keys which volatile-density cannot evict do not delay the fallback.
func TestDuelIgnoresKeysWithoutExpiry(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	requests, _ := sessionLoad{"short", 5, 30}.generate(1, 0)
	untilFallback := func(permanent int) int {
		c := newAppCache(t, VolatileDensity, 3*activeSessions/2*1000)
		c.size = func(int) int { return 8 }
		c.tick()
		for key := range permanent {
			c.set(activeSessions*sessionSpans + key)
			c.now += 5 // slow enough for all keys to stay in the sample
		}
		start := c.now - now
		c.size, c.ttl = func(int) int { return 1000 }, func(int) int64 { return 1e9 }
		c.limit += c.ks.forecast.mu.shadows[ForecastCurrent].bytes
		for i, r := range requests {
			was := c.now
			if c.now = r.at + start; i == 0 || c.now/1000 != was/1000 {
				c.ks.UpdateForecast(c.now, c.limit, &c.primary)
			}
			c.fetch(int(r.id))
			if p, _ := c.ks.Eviction(); p == VolatileLRU {
				return i
			}
		}
		t.Fatalf("with %d permanent keys, the node never falls back", permanent)
		return 0
	}
	if without, with := untilFallback(0), untilFallback(12_000); with > 3*without/2 {
		t.Errorf("the fallback takes %d requests, but %d without permanent keys", with, without)
	}
}

// TestRemoteEvictionAcrossRankings covers a primary and a replica of which only one has fallen back to LRU.
func TestRemoteEvictionAcrossRankings(t *testing.T) {
	const keys, size, wanted = 500, 100, 5000
	// filled returns a node whose keys were last used at that time.
	filled := func(t *testing.T, byRecency bool, at int64) *Keyspace {
		ks := seededCache(t, AllKeysDensity)
		ks.eviction.byRecency.Store(byRecency)
		for i := range keys {
			setSized(ks, "k", i, size, at)
		}
		return ks
	}
	for _, fallenBack := range []bool{false, true} {
		t.Run(fmt.Sprint("primary has fallen back: ", fallenBack), func(t *testing.T) {
			replica := filled(t, !fallenBack, now-60_000)
			r := RemoteEviction{Older: 2 * wanted, Even: wanted, Rank: replica.NextVictimRank(now, nil), Now: now}
			r.Policy, _ = replica.Eviction()
			hot, cold := filled(t, fallenBack, now), filled(t, fallenBack, now-600_000)
			if got := hot.EvictForReplica(now, &r, long, nil); got != (RemoteEvictionResult{}) {
				t.Errorf("keys in use were evicted for a replica with idle keys: %+v", got)
			}
			if got := cold.EvictForReplica(now, &r, long, nil); got.Freed < wanted || got.Freed > wanted+2*size {
				t.Errorf("of colder keys, %+v went, want the share of %d bytes", got, wanted)
			}
			r.Rank = math.MaxInt64
			if got := hot.EvictForReplica(now, &r, long, nil); got.Freed < r.Older {
				t.Errorf("for a replica without victims, %+v went, want %d bytes", got, r.Older)
			}
		})
	}
}
