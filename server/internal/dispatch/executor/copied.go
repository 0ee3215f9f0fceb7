package executor

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// copyFresh is how old a copy may be that is read: as long as a lease lasts.
func copyFresh(nodeTimeout time.Duration) time.Duration { return nodeTimeout * 3 / 4 }

// RunOnCopies runs a read with l.Ctx on what this node has of its slots at a time on the clock of clock.Mono, or answers false: then nothing has happened.
func (l *Executor) RunOnCopies(row *command.Row, now time.Duration, of request.ID) bool {
	l.fresh = now - copyFresh(l.n.Serving.Copies.Options().NodeTimeout)
	c, start, began := &l.Ctx, len(l.Ctx.Out.B), clock.Tick()
	if !c.RunOnCopies(row, l.live) {
		return false
	}
	l.usage.Count[stats.Executed]++
	l.record(row, c.Args, c.Out.B[start:], clock.Tick().Since(began), of)
	return true
}

// liveHere reports whether what is here of a slot may be read: whether this node serves it, and no transaction has it, or its stream has stood since l.fresh. Under the
// slot's lock.
func (l *Executor) liveHere(slot uint16) bool {
	if l.view.Local(slot) {
		return !l.n.Keyspace.IsTaken(slot)
	}
	primary, at := l.n.Serving.Copies.Confirmed(slot)
	return at > max(0, l.fresh) && primary == l.view.Map.ID(l.view.Map.Slots[slot].Primary)
}
