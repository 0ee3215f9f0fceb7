package stats

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Metric is an index into [Counts].
type Metric int

// Counters. A node reports the sum over its event loops since the last CONFIG RESETSTAT. Those that change with every
// request come first, to share a cache line.
const (
	Executed       Metric = iota // commands executed on this node
	BytesIn                      // bytes received from clients
	BytesOut                     // bytes sent to clients
	Reads                        // read calls on client connections
	Writes                       // write calls on client connections
	Forwarded                    // requests forwarded to their primaries
	Served                       // requests that other nodes forwarded to this one
	Held                         // requests that had to wait until their slot was served
	Connections                  // connections accepted
	Rejected                     // connections refused by maxclients
	EvictedClients               // clients disconnected because memory was short
	ProtocolErrors               // connections closed after a protocol error
	ReplIn                       // bytes of effects and syncs from primaries
	ReplOut                      // bytes of effects and syncs to replicas
	SyncFull                     // slots sent to replicas by full sync
	SyncPartial                  // replication streams resumed from their offset
	Batches                      // event loop iterations that did work
	Backlogged                   // requests that have joined a backlog
	SentBatches                  // batches that sessions have sent
	Batched                      // requests that have run in them
	firstGauge
)

// Gauges. A node reports the sum over its event loops.
const (
	Parked       Metric = firstGauge + iota // sessions and backlogs whose next command cannot run yet
	Paced                                   // sessions that wait until the memory ledger is below its hard mark
	Ordering                                // those of Parked that only wait for their own earlier commands
	Holding                                 // requests now waiting for their slot to be served
	InFlight                                // requests sent to other nodes that have no reply yet
	Blocked                                 // sessions that wait in a blocking command
	BlockedTimed                            // blocked sessions with a timeout
	Links                                   // connections to other nodes
	LinkBytes                               // bytes buffered on connections to other nodes
	ClientBytes                             // bytes in the buffers of sessions
	firstMax
)

// Metrics for which a node reports the maximum over its event loops.
const (
	MaxInput   Metric = firstMax + iota // bytes in the largest input buffer of a session
	MaxOutput                           // bytes in the largest output buffer of a session
	LeasesLost                          // times the event loop saw the node lose its lease
	numMetrics
)

// Counts holds a value for each [Metric].
type Counts [numMetrics]int64

// Counters holds the statistics of one event loop, which alone may use it. [Totals.Register] initializes it.
type Counters struct {
	Count    Counts // updated directly by the event loop; visible to others after Publish
	Commands *CommandStats

	slots *slotStats
	hot   *hotKeys

	node          *Totals
	resets        uint32 // last value of node.resets that was applied
	multiSlotRuns uint32 // drives the sampling in SampleCoAccess
	scriptRuns    uint32 // likewise, for scripts with undeclared keys

	published [numMetrics]atomic.Int64 // Count as of the end of the last batch
}

// BatchStart starts timing an event loop batch, and clears the per-slot counts if CONFIG RESETSTAT has run.
func (u *Counters) BatchStart() {
	u.StartTiming()
	if resets := u.node.resets.Load(); resets != u.resets {
		u.slots.reset()
		u.resets = resets
	}
}

// Publish ends a batch and makes its counts visible to other goroutines. This avoids atomic adds per request.
func (u *Counters) Publish() {
	u.slots.flush(oneScale) // commands that ChargeTime missed, such as resumed ones, are charged only their run time
	u.Commands.Publish()
	u.Count[Batches]++
	for i, v := range u.Count {
		if u.published[i].Load() != v { // a load is free, a store is a locked instruction
			u.published[i].Store(v)
		}
	}
}

// Tick decays the rates. The event loop calls it about ten times a second; self is this node's index in m.
func (u *Counters) Tick(now time.Duration, m *ring.Map, self ring.Index) {
	u.hot.decay(now)
	if now >= u.slots.folded+foldEvery {
		u.foldSlots(now, m, self)
	}
}

// StartTiming starts the interval that the next ChargeTime attributes to slots.
func (u *Counters) StartTiming() { u.slots.begin(clock.Tick(), u.Count[Forwarded]) }

// ResumeTiming calls StartTiming if timing was suspended, and otherwise avoids reading the clock.
func (u *Counters) ResumeTiming() {
	if u.slots.stale {
		u.StartTiming()
	}
}

// SuspendTiming records that the event loop did work that must not be charged to any slot.
func (u *Counters) SuspendTiming() { u.slots.stale = true }

// ChargeTime splits the time since the last clock reading among the slots of the commands recorded since then.
func (u *Counters) ChargeTime() {
	t := u.slots
	if t.journalLen == 0 {
		t.stale = true // no command ran on a local slot, so this time is charged to none
		return
	}
	now, forwarded := clock.Tick(), u.Count[Forwarded]
	weight := max(1, t.weight+forwardNanos*uint64(forwarded-t.forwarded))
	t.flush(min(uint64(now.Since(t.last))<<scaleBits/weight, maxScale))
	t.begin(now, forwarded)
}

// RecordCommand records a command that ran on the event loop, with its request and reply bytes and run time.
func (u *Counters) RecordCommand(c *command.Ctx, row *command.Row, in, out, nanos int) {
	if row.OneKey() {
		if u.slots.journalLen == maxJournal {
			u.ChargeTime()
		}
		u.slots.record(slotCharge{c.Slot, clip(in), clip(out), clip(nanos)})
		u.hot.access(row, c.Args, c.DB, 1)
		return
	}
	touched := c.LatchedSlots()
	if more := c.UndeclaredSlots(); more != nil {
		if u.scriptRuns++; u.scriptRuns%coAccessEvery == 0 {
			u.node.recordUndeclared(touched, more.All())
		}
	}
	if len(touched) == 0 {
		return
	}
	u.slots.divide(touched, in, out, clip(nanos), func(e slotCharge) {
		if u.slots.journalLen == maxJournal {
			u.ChargeTime()
		}
		u.slots.record(e)
	})
	u.hot.access(row, c.Args, c.DB, len(touched))
	if row.Split == command.NoSplit && !row.MayBeAtomic && len(touched) > 1 {
		u.SampleCoAccess(touched)
	}
}

// RecordOffloaded records a command that ran on a worker, and charges its time to the slots immediately.
func (u *Counters) RecordOffloaded(c *command.Ctx, row *command.Row, in, out int, took time.Duration) {
	if !row.Keyed() {
		return
	}
	touched := c.LatchedSlots()
	if row.OneKey() {
		touched = []uint16{c.Slot}
	}
	u.slots.divide(touched, in, out, clip(int(took)), u.slots.charge)
	u.hot.access(row, c.Args, c.DB, len(touched))
}

// RecordReplicaRead records a read of n keys on a replica. It counts for hot keys, but not for slot statistics.
func (u *Counters) RecordReplicaRead(row *command.Row, args [][]byte, db, n int) {
	u.hot.access(row, args, db, n)
}
