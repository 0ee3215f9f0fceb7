package router

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
)

// MayBatch reports whether requests for these distinct slots may share a batch now. A batch of several slots locks
// them, and if a primary fails meanwhile, all stay locked until its slots have a new one. So each needs an in-sync
// replica.
func (rt *Router) MayBatch(slots []uint16) bool {
	if !rt.view.Leased || rt.exec.Level() < feature.Batches {
		return false
	}
	lacksReplica := func(slot uint16) bool { return rt.view.Map.Slots[slot].InSync == 0 }
	return len(slots) == 1 || !slices.ContainsFunc(slots, lacksReplica) || rt.hasOnePrimary(slots)
}
