package router

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

// WaitsForCapacity reports whether a write of n bytes to slots must wait for eviction to free memory, or for a disk.
func (rt *Router) WaitsForCapacity(row *command.Row, n int, slots ...uint16) bool {
	limit := rt.view.Settings.MaxMemory
	if row.Has(command.Write) && rt.view.MustThrottle(slots) {
		rt.journalFullAt = rt.loop.Mono()
	} else if limit <= 0 || !row.Has(command.DenyOOM) || !rt.shared.Memory.MustWait(limit, int64(n)) {
		return false
	}
	return true
}

// MustDelay reports whether a write of that size must wait although this node serves its slot.
func (rt *Router) MustDelay(row *command.Row, slot uint16, hops uint8, bytes int) bool {
	return rt.HeldBefore(slot, hops) || rt.WaitsForCapacity(row, bytes, slot)
}

// lacksMemory reports whether raw is a write that does not fit within maxmemory.
func (rt *Router) lacksMemory(raw []byte) bool {
	limit := rt.view.Settings.MaxMemory
	return limit > 0 && rt.req.Has(raw, command.DenyOOM) && rt.shared.Memory.LacksCapacity(limit, int64(len(raw)))
}

// evictingFor reports whether a write should wait beyond --hold because eviction is still freeing memory for it.
func (rt *Router) evictingFor(raw []byte, now time.Duration) bool {
	evicting := rt.view.Settings.MaxMemory > 0 && rt.shared.Memory.FreedSince(now-rt.view.Settings.Hold)
	if !evicting || !rt.view.Leased {
		return false
	}
	return rt.req.Has(raw, command.DenyOOM) && rt.allServed(slices.Values(rt.req.Slots(raw)))
}
