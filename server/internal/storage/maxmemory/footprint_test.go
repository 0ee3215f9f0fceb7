package maxmemory

import (
	"testing"

	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestFootprintUnderChurn replaces the values of a full cache in a container of 512 MB with larger ones. Eviction and
// compaction get all the time that they ask for, so the keys must stay within the footprint that sizing allows them.
func TestFootprintUnderChurn(t *testing.T) {
	testenv.CheckOnly(t, "it fills 384 MB")
	const container, small, large = 512 << 20, 8000, 100 << 10
	limit := sizing.Advised(container)
	mgr := newTestManager(t, &limit, store.AllKeysLRU)
	mgr.opt.PrimarySlots = func() func(uint16) bool { return func(uint16) bool { return true } }
	ks, keys := mgr.opt.Keyspace, 0
	write := func(size int) {
		for mgr.MustWait(int64(size)) {
			mgr.FreeMemory(t.Context())
		}
		for ks.Evict(1, limit, SliceBudget, nil) == store.EvictMore {
		}
		keys++
		mgr.fill(uint16(keys*7919%store.Slots), keys, size)
	}
	for !ks.OverMemory(limit) {
		write(small)
	}
	mgr.Reclaim(false)
	ks.SetChurning(true) // as Reclaim does from 2 MB of evictions a second
	var peak int64
	for i := range 1500 {
		write(large)
		peak = max(peak, footprint(ks))
		for i%50 == 0 && ks.MaintainSlice(SliceBudget) {
		}
	}
	if most := sizing.Footprint(limit) + footprintSlack; peak > most {
		t.Errorf("%d MB of keys took up to %d MB, want at most %d MB", ks.MemoryUsed()>>20, peak>>20, most>>20)
	}
}
