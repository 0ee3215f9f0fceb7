package executor

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// maxStaleness returns how far a replica read may lag: the duration of a lease.
func maxStaleness(nodeTimeout time.Duration) time.Duration { return nodeTimeout * 3 / 4 }

// RunOnReplica runs the read in e.Ctx on this node's data, which may be a replica. It returns false, having done
// nothing, if a slot is not readable at the monotonic time now.
func (e *Executor) RunOnReplica(row *command.Row, now time.Duration, of request.ID) bool {
	e.freshSince = now - maxStaleness(e.shared.Ownership.Replicator.Options().NodeTimeout)
	c, start, began := &e.Ctx, len(e.Ctx.Out.B), clock.Tick()
	if !c.ExecuteOnReplica(row, e.readable) {
		return false
	}
	e.counters.Count[stats.Executed]++
	e.Record(row, c.Args, c.Out.B[start:], clock.Tick().Since(began), of)
	return true
}

// isReadable reports whether slot is served here and unlocked, or its replication stream was confirmed after
// e.freshSince. The caller must hold the slot's latch.
func (e *Executor) isReadable(slot uint16) bool {
	if e.view.Local(slot) {
		return !e.shared.Keyspace.IsTxnLocked(slot)
	}
	primary, at := e.shared.Ownership.Replicator.Confirmed(slot)
	return at > max(0, e.freshSince) && primary == e.view.Map.ID(e.view.Map.Slots[slot].Primary)
}
