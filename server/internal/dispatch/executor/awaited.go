package executor

import (
	"slices"
	"sync"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// Acknowledgements arrive on the event loop that owns their stream, which must then wake the loops that wait for them.
// A waiting loop first publishes what it waits for, and then checks it. The receiving loop first records the
// acknowledgement, and then reads what is published. So one of them sees that the barrier can open.

// awaited is what other event loops know of the oldest barrier in each of a loop's queues.
type awaited struct {
	mu      sync.Mutex // leaf lock
	heads   []awaitedHead
	targets []ackTarget // of all heads
	journal *journal.Journal
}

type awaitedHead struct {
	begin, end int    // its range of awaited.targets
	offset     uint64 // that the journal must release, or 0
}

// AwaitAcks publishes what the head of each queue waits for, and reports whether one can already open. Call it at the
// end of a batch, after CloseBarriers.
func (e *Executor) AwaitAcks() (canOpen bool) {
	if e.Barriers() == 0 {
		return false
	}
	a := &e.awaited
	a.mu.Lock()
	clear(a.targets)
	a.heads, a.targets, a.journal = a.heads[:0], a.targets[:0], e.shared.Ownership.Replicator.Journal()
	for _, q := range e.barriers.queues {
		if len(q.waiting) > 0 {
			a.add(q.waiting[0])
		}
	}
	a.mu.Unlock()
	return slices.ContainsFunc(e.barriers.queues, func(q *barrierQueue) (ok bool) {
		if len(q.waiting) > 0 {
			ok, _ = e.mayOpen(q.waiting[0])
		}
		return ok
	})
}

func (a *awaited) add(b *barrier) {
	begin := len(a.targets)
	for _, t := range b.targets {
		if t.pending() && b.anySlot(t.replica.Waits) {
			a.targets = append(a.targets, t)
		}
	}
	a.heads = append(a.heads, awaitedHead{begin, len(a.targets), b.journal})
}

// AcksArrived reports whether the head of a queue has the acknowledgements that it waits for. It is safe for concurrent
// use. Whatever else can open a barrier, such as a new map or a failed journal, wakes all loops.
func (e *Executor) AcksArrived() bool {
	if e.Barriers() == 0 {
		return false
	}
	a := &e.awaited
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.heads, func(h awaitedHead) bool {
		return !slices.ContainsFunc(a.targets[h.begin:h.end], ackTarget.pending) && (h.offset == 0 || a.journal.ReplyReleased() >= h.offset)
	})
}

func (t ackTarget) pending() bool { return t.replica.Acked() < t.end }
