package driver

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// The driver works in rounds, one at a time. An event loop that has queued input runs the round itself at the end of
// its batch, so a short transaction wakes no other thread. If a round is in progress, the loop leaves its input to
// whoever runs that (flat combining). The driver's goroutine runs the timers, and all rounds that may take long.

// Bounds of the queue.
const (
	maxMessages = 1 << 16  // queued peer messages
	maxBytes    = 64 << 20 // total size of queued peer messages; the last read may exceed it
	// MaxInFlight limits the requests that a node coordinates at once. Others wait in their sessions.
	MaxInFlight = 1 << 14
)

// Limits of what an event loop does in a round. Each takes a few milliseconds.
const (
	shortRoundBytes = 1 << 20   // of its input, and of the undo log
	shortRoundSlots = 1 << 11   // locked, or about to be
	shortStepBytes  = 256 << 10 // of the keys that a step uses
)

type queue struct {
	wake    chan struct{} // wakes the goroutine; capacity 1
	pending atomic.Bool   // mu.round has input

	mu struct {
		sync.Mutex // leaf lock, also taken under slot latches
		round
		guard command.WriteGuard // of the event loop that has last added input
	}
}

// runner says who runs the current round. Its mutex guards all of the driver's state. Event loops only try to take it.
type runner struct {
	sync.Mutex
	loop     *netloop.Loop   // nil for the goroutine
	counters *stats.Counters // of loop, unless that is nil
	tally    stats.Tally     // the batched commands that the round has run
	round    round           // the round's input; empty between rounds
	armed    bool            // the goroutine's timer is set
}

// round is the input of one iteration of the driver.
type round struct {
	calls      []func()
	messages   []txn.Message
	bytes      int // total size of messages
	requests   []*pendingRequest
	long       bool     // a request is too large to start on an event loop
	awaited    []uint16 // locked slots that commands wait for
	endedTurns []*turn
	resumed    []writeid.ID // transactions whose background work has finished
	acked      bool
}

// maxKeptWork is the length up to which a round's slices are reused.
const maxKeptWork = 1 << 12

func (r *round) emptied() round {
	if len(r.messages) > maxKeptWork || len(r.requests) > maxKeptWork {
		return round{}
	}
	clear(r.calls)
	clear(r.messages)
	clear(r.requests)
	clear(r.endedTurns)
	return round{calls: r.calls[:0], messages: r.messages[:0], requests: r.requests[:0], awaited: r.awaited[:0], endedTurns: r.endedTurns[:0], resumed: r.resumed[:0]}
}

func (q *queue) add(add func(w *round)) {
	q.mu.Lock()
	add(&q.mu.round)
	q.pending.Store(true)
	q.mu.Unlock()
}

func (q *queue) wakeGoroutine() {
	select {
	case q.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// put calls add on the next round's input, and wakes the goroutine.
func (d *Driver) put(add func(w *round)) {
	d.queue.add(add)
	d.queue.wakeGoroutine()
}

// put calls add on the next round's input, and makes sure that this loop calls Poll soon.
func (l *Loop) put(add func(w *round)) {
	q, guard := &l.driver.queue, l.opt.WriteGuard()
	q.add(func(w *round) {
		q.mu.guard = guard
		add(w)
	})
	l.schedulePoll()
}

func (l *Loop) schedulePoll() {
	if !l.willPoll {
		l.willPoll = true
		l.ev.Post(func() {}) // if the queue is full, the loop wakes anyway
	}
}

// BeginBatch must be called at the start of each batch, and Poll near its end.
func (l *Loop) BeginBatch() { l.willPoll = true }

// runRound runs a round on the event loop, if one is due and will be short.
func (l *Loop) runRound() {
	d := l.driver
	if l.willPoll = false; !d.queue.pending.Load() || !d.runner.TryLock() {
		return
	}
	d.runner.counters = l.opt.Counters
	ran := d.takeAndRun(l.ev)
	handOver := !ran || d.txn.HasDeferred()
	d.runner.Unlock()
	if handOver {
		d.queue.wakeGoroutine()
	} else if d.queue.pending.Load() {
		l.schedulePoll()
	}
}

// takeAndRun runs a round with the queued input, on l or, if that is nil, on the goroutine. It returns false if the
// round is not for an event loop.
func (d *Driver) takeAndRun(l *netloop.Loop) bool {
	q, r := &d.queue, &d.runner
	q.mu.Lock()
	if l != nil && d.needsGoroutine(&q.mu.round) {
		q.mu.Unlock()
		return false
	}
	r.round, q.mu.round = q.mu.round, r.round
	d.store.groupCtx.WriteGuard = q.mu.guard
	q.pending.Store(false)
	q.mu.Unlock()
	r.loop = l
	d.runRound(&r.round)
	d.arrived.Add(-int64(r.round.bytes))
	r.round = r.round.emptied()
	return true
}

// needsGoroutine reports whether a round with that input may take long, or must first advance the clock of an idle
// driver. Long steps are found later: see isShort.
func (d *Driver) needsGoroutine(w *round) bool {
	if !d.runner.armed {
		return true
	}
	hasLongWork := d.txn.HasHeavyWork() || len(d.store.paused) > 0 || w.long
	if hasLongWork || len(w.calls)+len(w.resumed)+len(d.resumed) > 0 {
		return true
	}
	changesMap := d.adopted != d.m || d.anyPromoting
	if changesMap || d.txn.HasDeferred() {
		return true
	}
	return w.bytes+d.store.undoLog.Bytes() > shortRoundBytes || d.store.locked.Len()+len(w.messages) > 2*shortRoundSlots
}

// tickDivisor is the number of ticks per node timeout while the driver is busy.
const tickDivisor = 16

// drive is the driver's goroutine.
func (d *Driver) drive() {
	timer := time.NewTimer(d.timeout() / tickDivisor)
	defer timer.Stop()
	defer d.abandonSteps()
	for r, armed := &d.runner, true; ; {
		select {
		case <-d.opt.Context.Done():
			return
		case <-d.queue.wake:
		case <-timer.C:
			armed = false
		}
		r.Lock()
		d.takeAndRun(nil)
		if !armed && d.busy() {
			armed = true
			timer.Reset(d.untilTick())
		}
		if r.armed = armed; !armed {
			r.round = round{}
		}
		r.Unlock()
		if d.queue.pending.Load() && !d.loops[0].ev.Post(func() {}) {
			d.queue.wakeGoroutine()
		}
	}
}

// untilTick returns the time until the next tick. Without a lease there are none, and it returns a full interval.
func (d *Driver) untilTick() time.Duration {
	tick := d.timeout() / tickDivisor
	if left := d.ticked + tick - clock.Mono(); left > 0 {
		return left
	}
	return tick
}

// busy reports whether the tick timer must be armed. A tick follows any other round, to flush non-urgent output.
func (d *Driver) busy() bool {
	if !d.tick || d.txn.Busy() {
		return true
	}
	waiting := len(d.requests) + len(d.early) + len(d.turns)
	return d.lazyAcks.Len() > 0 || d.anyPromoting || waiting > 0
}

// isShort reports whether a call on these slots may run in the current round.
func (s *txnStore) isShort(slots []uint16, row *command.Row, args [][]byte, db int) bool {
	if s.driver.runner.loop == nil {
		return true
	}
	unbounded := row.HasUnboundedWork(args) || row.IsTransaction() && s.ctx.Table.HasUnboundedWork(args)
	return !unbounded && !row.AllSlots() && s.visitsAtMost(slots, row, args, db, shortStepBytes)
}

// visitsAtMost reports whether a call visits at most about limit bytes. The size of its slots usually suffices to tell.
func (s *txnStore) visitsAtMost(slots []uint16, row *command.Row, args [][]byte, db, limit int) bool {
	if slices.Equal(slots, s.small) {
		return true
	}
	var bytes int64
	for _, slot := range slots {
		s.withLatch(slot, func() { bytes += s.ctx.KS.PlainSlotBytes(slot) })
	}
	switch {
	case bytes <= shortStepBytes/2:
		s.small = append(s.small[:0], slots...)
		return true
	case bytes <= int64(limit):
		return true
	case row.IsTransaction():
		return command.TouchesAtMost(&s.ctx, args, limit)
	}
	return command.TouchedBytes(&s.ctx, row, args, db) <= limit
}
