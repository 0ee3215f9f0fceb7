package executor

import (
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// workQueue is a node's FIFO queue of the requests that wait for a permit or for the work budget. It has no timeout,
// and no new job overtakes it. A request in it has had no effect, and runs again on its own event loop.
type workQueue struct {
	mu struct {
		sync.Mutex // leaf lock
		list       []*queuedWork
	}
}

type queuedWork struct {
	exec  *Executor
	sink  request.ReplySink
	bytes int64 // of the work budget
	write bool
	run   func() // dispatches the request again
}

const (
	// maxQueuedWork limits the queue. A session has at most one request in it, and an event loop one per slot and hop
	// count for its peers. Further commands run as transactions, whose limit makes their senders wait.
	maxQueuedWork = 1 << 14
	// queuePoll is how often an event loop with queued requests looks for permits and memory that others have released.
	queuePoll = 2 * time.Millisecond
)

func (q *workQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.mu.list)
}

func (q *workQueue) full() bool { return q.len() >= maxQueuedWork }

// head returns the oldest entry. The queue must not be empty.
func (q *workQueue) head() *queuedWork {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.mu.list[0]
}

func (q *workQueue) push(w *queuedWork) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.list = append(q.mu.list, w)
}

// HasQueuedWrite reports whether a write of sink waits in the work queue.
func (e *Executor) HasQueuedWrite(sink request.ReplySink) bool {
	q := &e.shared.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.mu.list, func(w *queuedWork) bool { return w.exec == e && w.write && w.sink == sink })
}

// pop removes the oldest entry. Only the event loop of that entry may call it.
func (q *workQueue) pop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.list = slices.Delete(q.mu.list, 0, 1)
}

// QueuedWork returns the number of requests that wait for a permit or for the work budget.
func (sh *Shared) QueuedWork() int { return sh.queue.len() }

// tryAcquire acquires a permit and that many bytes of the work budget, or nothing. No job starts above the ledger's
// hard mark, because each one releases its budget before its reply has left.
func (e *Executor) tryAcquire(bytes int64) bool {
	sh := e.shared
	if e.req.Memory.Paused() || !sh.Tasks.begin(SlowData) {
		return false
	}
	if !sh.WorkBudget.TryAcquire(bytes) {
		sh.Tasks[SlowData].Add(-1)
		return false
	}
	return true
}

// queuedHere is an event loop's share of the workQueue.
type queuedHere struct {
	count   int
	running *queuedWork // the head of the queue, while it is dispatched again; nil once it has returned to its place
	due     bool        // the next entry may be able to start at once
	began   bool        // a job has begun in this batch
	poll    *time.Timer
}

// reserve acquires a permit and that many bytes of the work budget, unless an earlier request waits for them.
// Only one job begins per batch, because a handler may take milliseconds to copy its input.
func (e *Executor) reserve(bytes int64) bool {
	q := &e.queued
	first := q.running != nil || e.shared.queue.len() == 0
	if q.began || !first || !e.tryAcquire(bytes) {
		return false
	}
	q.began = true
	return true
}

// enqueue has run called once it is likely that reserve succeeds. A request that has just lost that race stays first.
func (e *Executor) enqueue(sink request.ReplySink, bytes int64, write bool, run func()) {
	q := &e.queued
	if w := q.running; w != nil {
		w.sink, w.bytes, w.write, w.run, q.running = sink, bytes, write, run, nil
		return
	}
	e.shared.queue.push(&queuedWork{e, sink, bytes, write, run})
	q.count, q.due = q.count+1, q.due || q.count == 0
}

// StartQueued runs the node's oldest queued request, if it belongs to this event loop and can proceed.
func (e *Executor) StartQueued() {
	q := &e.queued
	if q.due = q.began && q.count > 0; q.began || q.count == 0 {
		return
	}
	if w := e.shared.queue.head(); w.exec == e && e.mayStart(w) {
		q.running = w
		if w.run(); q.running != nil {
			e.shared.queue.pop()
			q.count--
			q.running, q.due = nil, q.count > 0
			return
		}
	}
	if q.poll == nil {
		q.poll = time.AfterFunc(queuePoll, func() { e.loop.Post(func() {}) })
	}
	q.poll.Reset(queuePoll)
}

// mayStart reports whether the permit and memory for w are free, or its client is gone and so may not need them.
func (e *Executor) mayStart(w *queuedWork) bool {
	if !e.tryAcquire(w.bytes) {
		return w.sink.Gone()
	}
	e.shared.WorkBudget.Release(w.bytes)
	e.shared.Tasks[SlowData].Add(-1)
	return true
}
