package router

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

// WaitsForMemory reports whether a write of n bytes must wait for eviction to free memory.
func (l *Router) Tight(row *command.Row, n int) bool {
	limit := l.view.Settings.MaxMemory
	if limit <= 0 || !row.Has(command.DenyOOM) || !l.n.Memory.MustWait(limit, int64(n)) {
		return false
	}
	l.since = 0
	return true
}

// MustDelay reports whether a write of that size must wait although this node serves its slot.
func (l *Router) HoldsUp(row *command.Row, slot uint16, hops uint8, bytes int) bool {
	return l.HeldBefore(slot, hops) || l.Tight(row, bytes)
}

// lacksMemory reports whether raw is a write that does not fit within maxmemory.
func (l *Router) lacksRoom(raw []byte) bool {
	limit := l.view.Settings.MaxMemory
	return limit > 0 && l.needsRoom(raw) && l.n.Memory.LacksCapacity(limit, int64(len(raw)))
}

func (l *Router) needsRoom(raw []byte) bool {
	args, ok := l.req.Parse(raw)
	if !ok {
		return false
	}
	row := l.req.Lookup(args)
	return row != nil && row.Has(command.DenyOOM)
}

// EvictingFor reports whether a write should wait beyond --hold because eviction is still freeing memory for it.
func (l *Router) MakesRoom(raw []byte, now time.Duration) bool {
	return l.view.Settings.MaxMemory > 0 && l.n.Memory.FreedSince(now-l.view.Settings.Hold) && l.view.Leased && l.needsRoom(raw) &&
		l.reaches(slices.Values(l.req.Slots(raw)))
}
