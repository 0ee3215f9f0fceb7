package executor

import (
	"slices"
	"sync"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// Acknowledgements arrive on the event loop that owns their stream, which must then wake the loops that wait for them.
// A waiting loop first publishes what it waits for, and then checks it. The receiving loop first records the
// acknowledgement, and then reads what is published. So one of them sees that the barrier can open.

// awaited is what other event loops know of a loop's oldest barrier.
type awaited struct {
	mu      sync.Mutex // leaf lock
	targets []ackTarget
	journal *journal.Journal
	offset  uint64 // that journal must release, or 0
}

// AwaitAcks publishes what the oldest barrier waits for, and reports whether it can already open. Call it at the end
// of a batch, after CloseBarrier.
func (e *Executor) AwaitAcks() (canOpen bool) {
	if len(e.barriers) == 0 {
		return false
	}
	b, a := e.barriers[0], &e.awaited
	a.mu.Lock()
	clear(a.targets)
	a.targets, a.journal, a.offset = a.targets[:0], e.shared.Ownership.Replicator.Journal(), b.journal
	for _, t := range b.targets {
		if t.pending() && b.anySlot(t.replica.Waits) {
			a.targets = append(a.targets, t)
		}
	}
	a.mu.Unlock()
	canOpen, _ = e.mayOpen(b)
	return canOpen
}

// AcksArrived reports whether the oldest barrier has the acknowledgements that it waits for. It is safe for concurrent
// use. Whatever else can open a barrier, such as a new map or a failed journal, wakes all loops.
func (e *Executor) AcksArrived() bool {
	if e.Barriers() == 0 {
		return false
	}
	a := &e.awaited
	a.mu.Lock()
	defer a.mu.Unlock()
	return !slices.ContainsFunc(a.targets, ackTarget.pending) && (a.offset == 0 || a.journal.Released() >= a.offset)
}

func (t ackTarget) pending() bool { return t.replica.Acked() < t.end }
