package executor

import (
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/ledger"
)

// Barriers that wait for the same replicas form a queue, and open in order, so only its head needs to be checked. The
// choice of a queue affects only latency, because each barrier lists all that its replies depend on. So it does no harm
// if two sets share a queue, or if a new map renumbers the nodes.

// replicaSet identifies a queue. It has one bit for each node index, modulo 64.
type replicaSet uint64

// anyReplicas is the queue of the replies that have no queue of their own.
const anyReplicas = ^replicaSet(0)

func (s *replicaSet) add(i ring.Index) { *s |= 1 << (uint(i) % 64) }

const (
	// maxBarrierQueues limits the queues other than anyReplicas, because every batch visits each.
	maxBarrierQueues = 64
	maxSpareBarriers = 64
)

type barrierQueue struct {
	replicas replicaSet
	current  *barrier   // collects the replies of this batch; may be nil
	waiting  []*barrier // barriers of earlier batches, oldest first
	sampled  barrierSample
}

// barrierQueues holds the barriers of an event loop.
type barrierQueues struct {
	queues      []*barrierQueue // those that have a barrier
	count       atomic.Int32    // number of waiting barriers, for other goroutines
	bytes       int             // size of the replies in all barriers
	copied      int             // the part of bytes that is not borrowed
	batch       uint32
	spare       freeList[barrier]
	spareQueues freeList[barrierQueue]

	awaitJournal bool // a reply was held for the journal since the last JournalWrite
}

type freeList[T any] []*T

func (l *freeList[T]) put(x *T, limit int) {
	if len(*l) < limit {
		*l = append(*l, x)
	}
}

func (l *freeList[T]) get() *T {
	n := len(*l)
	if n == 0 {
		return new(T)
	}
	x := (*l)[n-1]
	*l = (*l)[:n-1]
	return x
}

// queueOf returns the queue for replies that wait for those replicas, and creates it if necessary.
func (qs *barrierQueues) queueOf(replicas replicaSet) *barrierQueue {
	for _, q := range qs.queues {
		if q.replicas == replicas {
			return q
		}
	}
	shares := len(qs.queues) >= maxBarrierQueues || bits.OnesCount64(uint64(replicas)) > ring.MaxReplicas
	if shares && replicas != anyReplicas {
		return qs.queueOf(anyReplicas)
	}
	q := qs.spareQueues.get()
	q.replicas, q.sampled = replicas, barrierSample{}
	qs.queues = append(qs.queues, q)
	return q
}

// takeBarrier moves the dependencies of the current reply to a barrier of this batch, which must then hold the reply.
func (e *Executor) takeBarrier() *barrier {
	q := e.barriers.queueOf(e.needs.replicas)
	if q.current == nil {
		q.current = e.barriers.spare.get()
	}
	q.current.add(&e.needs)
	e.needs.reset()
	return q.current
}

// Batch returns the number of the event loop's current batch. It wraps around.
func (e *Executor) Batch() uint32 { return e.barriers.batch }

// CloseBarriers queues the barriers of this batch.
func (e *Executor) CloseBarriers() {
	e.barriers.batch++
	for _, q := range e.barriers.queues {
		if b := q.current; b != nil {
			b.m = e.view.Map
			q.waiting, q.current = append(q.waiting, b), nil
			e.barriers.count.Add(1)
		}
	}
}

// Barriers returns the number of queued barriers. It is safe for concurrent use.
func (e *Executor) Barriers() int { return int(e.barriers.count.Load()) }

// OpenBarriers releases the replies of each queue, up to its first barrier that must still wait.
func (e *Executor) OpenBarriers() {
	qs := &e.barriers
	for i := 0; i < len(qs.queues); { // a sink may run commands, and so append queues
		q := qs.queues[i]
		if e.openQueue(q); len(q.waiting) > 0 || q.current != nil {
			i++
			continue
		}
		qs.queues = slices.Delete(qs.queues, i, i+1)
		qs.spareQueues.put(q, maxBarrierQueues)
	}
}

func (e *Executor) openQueue(q *barrierQueue) {
	n := 0
	for _, b := range q.waiting {
		ok, lost := e.mayOpen(b)
		if !ok {
			break
		}
		e.barriers.bytes -= b.replyBytes
		e.barriers.copied -= len(b.bytes)
		e.req.Memory.Add(ledger.Forwarding, -b.charged) // before their sinks are charged
		if lost {
			e.failBarrier(b)
		} else {
			e.openBarrier(b)
		}
		e.req.Buffers.Put(b.bytes)
		b.reset()
		e.barriers.spare.put(b, maxSpareBarriers)
		n++
	}
	if n > 0 {
		q.waiting = slices.Delete(q.waiting, 0, n)
		e.barriers.count.Add(int32(-n))
	}
}

// UnackedSlots returns the slots that have a reply at a barrier.
func (e *Executor) UnackedSlots() *ring.SlotSet {
	e.takeServed() // the replies of served waiters count too
	e.OpenBarriers()
	set := new(ring.SlotSet)
	for _, q := range e.barriers.queues {
		if q.current != nil {
			set.AddAll(q.current.allSlots())
		}
		for _, b := range q.waiting {
			set.AddAll(b.allSlots())
		}
	}
	return set
}
