package executor

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// maxStaleness returns how far a replica read may lag: the duration of a lease.
func copyFresh(nodeTimeout time.Duration) time.Duration { return nodeTimeout * 3 / 4 }

// RunOnReplica runs the read in e.Ctx on this node's data, which may be a replica. It returns false, having done
// nothing, if a slot is not readable at the monotonic time now.
func (l *Executor) RunOnCopies(row *command.Row, now time.Duration, of request.ID) bool {
	l.fresh = now - copyFresh(l.n.Serving.Copies.Options().NodeTimeout)
	c, start, began := &l.Ctx, len(l.Ctx.Out.B), clock.Tick()
	if !c.ExecuteOnReplica(row, l.live) {
		return false
	}
	l.usage.Count[stats.Executed]++
	l.record(row, c.Args, c.Out.B[start:], clock.Tick().Since(began), of)
	return true
}

// isReadable reports whether slot is served here and unlocked, or its replication stream was confirmed after
// e.freshSince. The caller must hold the slot's latch.
func (l *Executor) liveHere(slot uint16) bool {
	if l.view.Local(slot) {
		return !l.n.Keyspace.IsTxnLocked(slot)
	}
	primary, at := l.n.Serving.Copies.Confirmed(slot)
	return at > max(0, l.fresh) && primary == l.view.Map.ID(l.view.Map.Slots[slot].Primary)
}
