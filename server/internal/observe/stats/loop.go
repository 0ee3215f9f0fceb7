package stats

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Figure names one of the numbers in [Counts].
type Figure int

// Figures that only grow. A node's total is the sum over its loops since the last CONFIG RESETSTAT. The first ones change with each request, and
// lie side by side in the processor's cache.
const (
	Executed       Figure = iota // commands that ran here
	BytesIn                      // from clients
	BytesOut                     // to clients
	Reads                        // reading calls on client connections
	Writes                       // writing calls on client connections
	Forwarded                    // requests sent to their owners
	Served                       // requests that other nodes sent here
	Held                         // requests that had to wait for a slot
	Connections                  // accepted
	Rejected                     // connections refused by maxclients
	Denied                       // attempts to log in that failed
	ProtocolErrors               // connections closed for them
	ReplIn                       // bytes of effects and syncs from primaries
	ReplOut                      // bytes of effects and syncs to replicas
	SyncFull                     // slots sent whole to replicas
	SyncPartial                  // streams to replicas that went on where they had been
	Batches                      // turns of the loop that had something to do
	firstGauge
)

// Figures of this moment. A node's total is the sum over its loops.
const (
	Parked       Figure = firstGauge + iota // sessions whose next command cannot run yet
	Holding                                 // requests under way that wait for a slot
	InFlight                                // requests sent to other nodes that have no reply yet
	Blocked                                 // sessions that wait in a blocking command
	BlockedTimed                            // of these, with a time-out
	Links                                   // connections to other nodes
	LinkBytes                               // bytes that wait there
	ClientBytes                             // bytes in the buffers of sessions
	firstHighest
)

// Figures of which a node tells the highest of its loops.
const (
	MaxInput   Figure = firstHighest + iota // bytes in the largest input buffer of a session
	MaxOutput                               // bytes in the largest output buffer of a session
	LeasesLost                              // how often the loop found its node without the lease that it had in the batch before
	numFigures
)

// Counts is a number for each [Figure].
type Counts [numFigures]int64

// Counters counts what one event loop does, and belongs to its goroutine. The zero value counts nothing: see [Totals.Add].
type Counters struct {
	Count    Counts        // the loop changes these itself; others see them after Publish
	Commands *CommandStats // by command

	slots *slotStats
	hot   *hotKeys

	node   *Totals
	resets uint32 // how many of node.resets have been followed
	meets  uint32 // runs with several slots that belong together

	shown [numFigures]atomic.Int64 // what Count was at the end of the last batch
}

// BatchStart begins a batch of the loop.
func (u *Counters) BatchStart() {
	u.ChargeFrom()
	if resets := u.node.resets.Load(); resets != u.resets {
		u.slots.reset()
		u.resets = resets
	}
}

// Publish ends a batch: it shows what was counted to other goroutines. An atomic add a request would cost more than what it counts.
func (u *Counters) Publish() {
	u.slots.spread(oneScale) // what had been held or parked: no clock was read for it
	u.Commands.Publish()
	u.Count[Batches]++
	for i, v := range u.Count {
		if u.shown[i].Load() != v { // a load is free, a store is a locked instruction
			u.shown[i].Store(v)
		}
	}
}

// Tick has rates fade, about ten times a second. The node is self in the map m.
func (u *Counters) Tick(now time.Duration, m *ring.Map, self ring.Index) {
	u.hot.decay(now)
	if now >= u.slots.folded+foldEvery {
		u.foldSlots(now, m, self)
	}
}

// ChargeFrom begins to measure what is charged to slots next.
func (u *Counters) ChargeFrom() { u.slots.begin(clock.Tick(), u.Count[Forwarded]) }

// ChargeOn goes on measuring. It reads the clock only if the loop has done something else since.
func (u *Counters) ChargeOn() {
	if u.slots.stale {
		u.ChargeFrom()
	}
}

// OtherWork says that the loop has done something that is charged to no slot.
func (u *Counters) OtherWork() { u.slots.stale = true }

// ChargeTime charges the commands since the last reading of the clock with the time since then.
func (u *Counters) ChargeTime() {
	t := u.slots
	if t.noted == 0 {
		t.stale = true // whatever was done was not for slots of this node
		return
	}
	now, forwarded := clock.Tick(), u.Count[Forwarded]
	weight := max(1, t.weight+forwardNanos*uint64(forwarded-t.forwarded))
	t.spread(min(uint64(now.Since(t.last))<<scaleBits/weight, maxScale))
	t.begin(now, forwarded)
}

// Ran notes the command that c has just run on the loop. in and out are bytes of request and reply, nanos what it took.
func (u *Counters) Ran(c *command.Ctx, row *command.Row, in, out, nanos int) {
	if row.OneKey() {
		if u.slots.noted == maxJournal {
			u.ChargeTime()
		}
		u.slots.note(slotCharge{c.Slot, clip(in), clip(out), clip(nanos)})
		u.hot.access(row, c.Args, c.DB, 1)
		return
	}
	touched := c.Locked()
	if len(touched) == 0 {
		return
	}
	u.slots.divide(touched, in, out, clip(nanos), func(e slotCharge) {
		if u.slots.noted == maxJournal {
			u.ChargeTime()
		}
		u.slots.note(e)
	})
	u.hot.access(row, c.Args, c.DB, len(touched))
	if row.Split == command.NoSplit && len(touched) > 1 {
		u.Met(touched)
	}
}

// RanBeside notes a command that c has run beside the loops. The time is charged at once.
func (u *Counters) RanBeside(c *command.Ctx, row *command.Row, in, out int, took time.Duration) {
	if !row.Keyed() {
		return
	}
	touched := c.Locked()
	if row.OneKey() {
		touched = []uint16{c.Slot}
	}
	u.slots.divide(touched, in, out, clip(int(took)), u.slots.charge)
	u.hot.access(row, c.Args, c.DB, len(touched))
}

// ReadCopies notes a command that has read n keys from copies: it counts for the keys, and for no slot.
func (u *Counters) ReadCopies(row *command.Row, args [][]byte, db, n int) {
	u.hot.access(row, args, db, n)
}
