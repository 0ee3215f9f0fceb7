package router

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

// Tight reports whether a write of n bytes has to wait until there is room for it.
func (l *Router) Tight(row *command.Row, n int) bool {
	limit := l.view.Settings.MaxMemory
	if limit <= 0 || !row.Has(command.DenyOOM) || !l.n.Memory.MustWait(limit, int64(n)) {
		return false
	}
	l.since = 0
	return true
}

// HoldsUp reports whether a write of so many bytes to a slot has to wait, though this node serves the slot.
func (l *Router) HoldsUp(row *command.Row, slot uint16, hops uint8, bytes int) bool {
	return l.HeldBefore(slot, hops) || l.Tight(row, bytes)
}

// lacksRoom reports whether a request that was held in vain is a write that there is no room for.
func (l *Router) lacksRoom(raw []byte) bool {
	limit := l.view.Settings.MaxMemory
	return limit > 0 && l.needsRoom(raw) && l.n.Memory.LacksRoom(limit, int64(len(raw)))
}

// needsRoom reports whether a request may take more memory.
func (l *Router) needsRoom(raw []byte) bool {
	args, ok := l.req.Parse(raw)
	if !ok {
		return false
	}
	row := l.req.Lookup(args)
	return row != nil && row.Has(command.DenyOOM)
}

// MakesRoom reports whether a request that has been held for --hold waits on, as memory is still being freed for it. This tick has it tried again.
func (l *Router) MakesRoom(raw []byte, now time.Duration) bool {
	return l.view.Settings.MaxMemory > 0 && l.n.Memory.FreedSince(now-l.view.Settings.Hold) && l.view.Leased && l.needsRoom(raw) &&
		l.reaches(slices.Values(l.req.Slots(raw)))
}
