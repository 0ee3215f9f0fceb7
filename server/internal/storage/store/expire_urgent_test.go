package store

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestFewLargeExpire checks that a few large expired keys are removed within maxLag, despite many long-lived ones.
func TestFewLargeExpire(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	defer ks.Close()
	for i := range 1000 {
		put(ks, 5, 0, fmt.Sprint("k", i), now+86_400_000)
	}
	small := ks.MemoryUsed()
	for i := range 30 {
		setLong(ks, 5, fmt.Sprint("large", i), now+1000)
	}
	ks.ExpireSlice(now, long, nil)
	ks.ExpireSlice(now+1001+minExpiryLag, long, nil)
	if n := ks.Keys(); n != 1000 || ks.MemoryUsed() > 2*small {
		t.Errorf("%d keys are there, in %d bytes; without those that expired it were %d", n, ks.MemoryUsed(), small)
	}
	if err := ks.audit(); err != nil {
		t.Error(err)
	}
}

const longValue = 100_000 // bytes

func setLong(ks *Keyspace, slot uint16, key string, at int64) {
	r := ks.Ref(slot, 0, []byte(key))
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	ks.Set(r, ks.Lookup(r, now, 0), make([]byte, longValue), at, now)
}

// TestExpiredBeforeOthers checks that every policy removes expired keys first, but not from replica slots.
func TestExpiredBeforeOthers(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	even := func(slot uint16) bool { return slot%2 == 0 }
	for p := NoEviction; p <= VolatileTTL; p++ {
		ks := newKeyspace(Options{Hash: hash})
		ks.SetEviction(p, 5)
		for i := range 5000 {
			put(ks, spread(i), i%3, fmt.Sprint("k", i), now+86_400_000)
		}
		ks.ExpireSlice(now, long, nil)
		small := ks.MemoryUsed()
		for i := range 5 {
			setLong(ks, uint16(1000*i), fmt.Sprint("large", i), now+1000)
		}
		setLong(ks, 7, "of another", now+1000)
		limit := small + int64(testSystem.largeSize(longValue)) + 8000 // fits one large value
		if got := ks.Evict(now+1001, limit, long, even); got != EvictDone || ks.Stats().Evicted != 0 || ks.Stats().Expired != 5 {
			t.Errorf("%v: result %v, %+v", p, got, ks.Stats())
		}
		if p == NoEviction {
			if got := ks.Evict(now+1002, small, long, even); got != EvictNothing || ks.Keys() != 5001 {
				t.Errorf("when only a replica key has expired: %v, %d keys", got, ks.Keys())
			}
		}
		ks.Close()
	}
}

// TestUrgentExpiryIsBounded checks that each call scans few keys, and that no write is refused before the scan ends.
func TestUrgentExpiryIsBounded(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	defer ks.Close()
	const n = 20_000
	for i := range n {
		put(ks, 3, 0, fmt.Sprint("k", i), now+86_400_000)
	}
	limit := ks.MemoryUsed() + 1000 // the index may have grown
	setLong(ks, 3, "large", now+1000)
	for calls := 1; ; calls++ { // the number of calls depends on the hash
		before := ks.expirer.scanned
		got := ks.Evict(now+1001, limit, 0, nil)
		if looked := ks.expirer.scanned - before; looked > 2*expireStep {
			t.Errorf("a call without time looked at %d keys", looked)
		}
		if got == EvictDone {
			break
		}
		if calls > n || got == EvictNothing {
			t.Fatalf("the write was refused after %d calls, and %d keys are there", calls, ks.Keys())
		}
	}
}

// TestNewExpiryEndsBackoff checks that a key that gains an expiry is evictable at once after a failed search.
func TestNewExpiryEndsBackoff(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	defer ks.Close()
	ks.SetEviction(VolatileLRU, 5)
	even := func(slot uint16) bool { return slot%2 == 0 }
	for i := range 20_000 {
		slot := spread(i)
		at := int64(0)
		if slot%2 == 1 && i%100 == 0 {
			at = now + 1e6
		}
		put(ks, slot, 0, fmt.Sprint("k", i), at)
	}
	for round := range 3 {
		if got := ks.Evict(now, 1, long, even); got != EvictNothing {
			t.Fatalf("with no evictable key: %v", got)
		}
		ks.eviction.backoffUntil.Store(int64(ks.eviction.clock() + time.Hour))
		r := put(ks, uint16(8000+2*round), 0, "may go", now+1e6)
		if got := ks.Evict(now, 1, long, even); exists(ks, r) || got != EvictMore {
			t.Errorf("the evictable key exists: %v; result %v", exists(ks, r), got)
		}
	}
	if err := ks.audit(); err != nil {
		t.Error(err)
	}
}
