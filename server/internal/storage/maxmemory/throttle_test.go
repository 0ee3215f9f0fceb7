package maxmemory

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestMemoryFallsUnderWriteLoad lowers maxmemory to a third. Writes of any size must proceed during eviction, while
// usage never grows and eventually reaches the limit.
func TestMemoryFallsUnderWriteLoad(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.SkipUnderRace(t, "one goroutine does it all")
	for _, size := range []int{10, 16_000, 200_000} {
		ks := store.New(store.Options{Hash: ring.HashKey{1, 2}.Func()})
		defer ks.Close()
		ks.SetEviction(store.AllKeysLRU, 5)
		set := func(i, size int) {
			slot := uint16(i % store.Slots)
			ks.LockSlot(slot)
			defer ks.UnlockSlot(slot)
			ks.Set(ks.Ref(slot, 0, fmt.Append(nil, i)), store.Item{}, make([]byte, size), 0, 1)
		}
		n := 50_000
		for i := range n {
			set(i, 100)
		}
		begun := ks.MemoryUsed()
		limit, q := begun/3, &throttle{wake: make(chan struct{}, 1)}
		q.limitLowered(ks)
		written := 0
		for ks.OverMemory(limit + limit/usedSlackDivisor) {
			if q.mustWait(ks, limit, int64(size+50)) {
				ks.Evict(1, limit, 1, nil) // a few keys
				ks.MaintainSlice(time.Millisecond)
				q.updateCeiling(ks, func() int64 { return limit }, false)
				continue
			}
			set(n+written, size)
			written++
			// Allow for size class rounding (an eighth), and for the index of a new slot.
			if used := ks.MemoryUsed(); used > begun+int64(size/8+4096) {
				t.Fatalf("after %d writes of %d bytes %d bytes are used, at first %d", written, size, used, begun)
			}
		}
		if q.updateCeiling(ks, func() int64 { return limit }, false); written == 0 || q.ceiling.Load() != 0 {
			t.Errorf("%d writes of %d bytes went on; the ceiling is %d", written, size, q.ceiling.Load())
		}
	}
}

// TestCeilingIsRemovedWhenLimitRises checks that the ceiling admits writes while over a lowered limit, and is then
// removed.
func TestCeilingIsRemovedWhenLimitRises(t *testing.T) {
	limit := int64(1 << 20)
	mgr := newTestManager(t, &limit, store.AllKeysLRU)
	for i := range 300 {
		mgr.fill(1, i, 10_000) // replica data
	}
	for i := range 20 {
		mgr.fill(0, i, 10_000)
	}
	mgr.LimitLowered()
	for mgr.opt.Keyspace.SlotKeys(0) > 0 {
		mgr.Slice(1)
	}
	if mgr.Reclaim(false); mgr.throttle.ceiling.Load() == 0 || mgr.MustWait(100) {
		t.Errorf("small writes wait for keys that are not evictable; the ceiling is %d bytes", mgr.throttle.ceiling.Load())
	}
	limit *= 100
	if mgr.Reclaim(false); mgr.throttle.ceiling.Load() != 0 {
		t.Errorf("the ceiling is still %d bytes", mgr.throttle.ceiling.Load())
	}
}

// TestCeilingOutlastsConcurrentReclaim lowers the limit right after Reclaim has read it.
func TestCeilingOutlastsConcurrentReclaim(t *testing.T) {
	limit := int64(2 << 20)
	mgr := newTestManager(t, &limit, store.AllKeysLRU)
	for i := range 300 {
		mgr.fill(0, i, 10_000)
	}
	mgr.LimitLowered()
	limit *= 100
	mgr.fill(0, 300, 10_000)
	mgr.opt.Limit = func() int64 {
		old := limit
		limit = 1 << 20
		mgr.LimitLowered()
		return old
	}
	if mgr.Reclaim(false); mgr.throttle.ceiling.Load() == 0 {
		t.Error("the ceiling was removed, so writes would wait until the whole excess is evicted")
	}
}

// TestNoEvictionAfterLimitIsRemoved covers a write that was being held when the limit was removed.
func TestNoEvictionAfterLimitIsRemoved(t *testing.T) { testRetriesWithoutEviction(t, 0, 1000) }

// TestOversizedWriteDoesNotEvictEverything covers a held write that is larger than the current limit.
func TestOversizedWriteDoesNotEvictEverything(t *testing.T) {
	testRetriesWithoutEviction(t, 64<<20, 128<<20)
}

// testRetriesWithoutEviction checks that a held write of need bytes is retried without any key being evicted.
func testRetriesWithoutEviction(t *testing.T, limit, need int64) {
	mgr := newTestManager(t, &limit, store.AllKeysLRU)
	retried := 0
	mgr.opt.Retry = func() { retried++ }
	for i := range 100 {
		mgr.fill(uint16(2*i), i, 1)
	}
	mgr.throttle.need.Store(need)
	mgr.throttle.waiting.Store(true)
	mgr.FreeMemory(t.Context())
	if n := mgr.opt.Keyspace.CountIn(0, nil); n != 100 || mgr.throttle.waiting.Load() || retried != 1 {
		t.Errorf("%d keys are left; writes wait: %v; they were tried again %d times", n, mgr.throttle.waiting.Load(), retried)
	}
}

func shrinkBy(mgr *Manager, n int64) { mgr.ShrinkBy(n) }

// TestStagedValuesCountTowardWhatStays has a full cache receive values that it cannot refuse.
func TestStagedValuesCountTowardWhatStays(t *testing.T) {
	const mb, valueBytes = 1 << 20, 10_000
	for name, test := range map[string]struct {
		stagedMB, keptMB int64
		ask              func(mgr *Manager, limit int64)
	}{
		"a request":                        {0, 8, shrinkBy},
		"a request and some values":        {4, 4, shrinkBy},
		"a request and many values":        {12, 0, shrinkBy},
		"values that the process can hold": {12, 8, func(mgr *Manager, _ int64) { mgr.EvictFor(12 * mb) }},
		"a value that is stored meanwhile": {6, 8, func(mgr *Manager, _ int64) {
			staged := mgr.opt.Keyspace.NewStagedValue(6 * mb)
			mgr.ShrinkBy(12 * mb)
			staged.Discard()
			mgr.fill(1, 0, 6*mb) // replica data, which stays
		}},
		"a request and incomplete writes": {2, 2, func(mgr *Manager, limit int64) {
			mgr.throttle.incomplete = func() int64 { return 4 * mb }
			mgr.ShrinkBy(limit)
		}},
		"a held write": {12, 8, func(mgr *Manager, limit int64) { mgr.MustWait(limit) }},
	} {
		limit := int64(16 * mb)
		mgr := newTestManager(t, &limit, store.AllKeysLRU)
		ks := mgr.opt.Keyspace
		for i := 0; !ks.OverMemory(limit); i++ {
			mgr.fill(uint16(2*(i%4)), i, valueBytes)
		}
		for range test.stagedMB {
			defer ks.NewStagedValue(mb).Discard()
		}
		for test.ask(mgr, limit); mgr.throttle.waiting.Load(); {
			mgr.FreeMemory(t.Context())
		}
		if kept := ks.MemoryUsed(); kept < test.keptMB*mb-mb || kept > test.keptMB*mb+mb {
			t.Errorf("%s: the keys have %d bytes, want about %d MB", name, kept, test.keptMB)
		}
	}
}

func TestStalledEvictionIsNotAwaited(t *testing.T) {
	limit := int64(1 << 20)
	mgr := newTestManager(t, &limit, store.AllKeysLRU)
	mgr.fill(1, 0, 1<<20) // replica data
	synctest.Test(t, func(t *testing.T) {
		if synctest.Sleep(time.Hour); !mgr.ShrinkBy(limit / 2) {
			t.Error("eviction gets no time to begin")
		}
		if synctest.Sleep(remoteTimeout); mgr.ShrinkBy(limit / 2) {
			t.Error("eviction has freed nothing, and is still awaited")
		}
		if mgr.MarkFreed(clock.Mono()); !mgr.ShrinkBy(limit / 2) {
			t.Error("eviction goes on, and is not awaited")
		}
	})
}

// TestLoweredLimitKeepsHalf lowers the limit while keys are about to be evicted for a staged value.
func TestLoweredLimitKeepsHalf(t *testing.T) {
	const mb = 1 << 20
	for name, ask := range map[string]func(*Manager, int64){"EvictFor": (*Manager).EvictFor, "ShrinkBy": shrinkBy} {
		limit := int64(16 * mb)
		mgr := newTestManager(t, &limit, store.AllKeysLRU)
		ks := mgr.opt.Keyspace
		for i := 0; !ks.OverMemory(limit); i++ {
			mgr.fill(uint16(2*(i%4)), i, 10_000)
		}
		staged := ks.NewStagedValue(6 * mb)
		ask(mgr, 8*mb)
		limit /= 2
		for mgr.LimitLowered(); mgr.throttle.waiting.Load(); {
			mgr.FreeMemory(t.Context())
		}
		if staged.Discard(); ks.MemoryUsed() < limit/2-mb/2 {
			t.Errorf("%s: the keys have %d bytes, of a limit of %d", name, ks.MemoryUsed(), limit)
		}
	}
}
