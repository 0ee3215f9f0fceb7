package command

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Waiters is the registry of a node's blocked commands.
//
// Each awaited key has one FIFO queue, shared by all event loops and guarded by the key's latch. Checking a key and
// blocking on it are therefore atomic, and no wake-up is lost. A multi-key waiter joins and leaves its queues under all
// their latches.
//
// Changing a key marks its queue ready. The writer collects the ready queues in Ctx.Ready before it unlatches, and its
// event loop calls [Ctx.Serve] before the next command. Serving releases the latches between waiters, because each
// waiter needs those of its own keys. FIFO order still holds, since new commands must join a queue while it is ready.
//
// As in Redis, a command that is retried and blocks again moves to the tail of all its queues.
type Waiters struct {
	ks         *store.Keyspace
	limit      WaitLimits
	count      atomic.Int64
	bytes      atomic.Int64
	readyCount atomic.Int64 // ready queues that no Ctx has moved to its Ready list yet
	shards     [store.Shards]waitShard
}

// WaitLimits bounds a node's blocked commands.
type WaitLimits struct {
	Count int64
	Bytes int64 // total memory, including arguments
}

// DefaultWaitLimits lets all clients of a few nodes block on one primary.
var DefaultWaitLimits = WaitLimits{Count: 128 << 10, Bytes: 256 << 20}

// ErrTooManyBlocked is the reply to a command that would exceed the WaitLimits.
const ErrTooManyBlocked = "ERR too many blocked commands, try again later"

// waitShard is guarded by the latch of the keyspace shard with the same index.
type waitShard struct {
	queues     map[waitKey]*WaitQueue
	ready      []*WaitQueue
	woken      map[uint16][]*WaitQueue // by slot: the key changed under a slot lock, and no pass has ended since
	duplicates map[requestKey]*Waiter  // retryable waiters whose first key is in this shard; see nextDuplicate
}

// requestKey identifies a retryable request. Its duplicates have the same keys, and so the same latches.
type requestKey struct {
	origin, number uint64
	set            store.LockSet
}

type waitKey struct {
	db  int
	key string
}

// WaitQueue is the FIFO queue of the commands blocked on one key.
type WaitQueue struct {
	ref           store.Ref
	head, tail    *waitNode
	cursor        *waitNode // next waiter to visit in the current pass
	pass          uint64    // number of the current pass over the queue
	ready         bool      // the key changed, and the queue is not fully served yet
	servedBy      any       // the Ctx.Loop that collected the queue, or nil
	rescan        bool      // the key changed again during this pass
	wakeups       int       // unanswered wake-ups of passive waiters
	exhausted     bool      // a command is blocked only because wake-ups reserve all elements
	deferred      bool      // listed for RetryDeferredWaiters
	wokenAt       int       // position in waitShard.woken, from 1; 0 if not listed
	deleteWaiters int       // number of waiters with wakeOnDelete
	types         [store.FirstOpaque]int
}

// waitNode is one waiter in one queue.
type waitNode struct {
	w          *Waiter
	q          *WaitQueue
	prev, next *waitNode
	seen       uint64 // last pass that visited this node
}

// Waiter is a blocked command.
type Waiter struct {
	Caller
	Row    *Row
	Args   [][]byte // a private copy of the command's arguments
	Millis int64    // initial timeout; 0 for none
	Slots  []uint16 // slot of each key
	Reply  []byte   // set when the command is served
	// InitiallyReady is set if a passive waiter's key had data at registration.
	InitiallyReady bool
	// Resolved is set if Args has XREAD's "$" replaced by an ID, so the original command must not be resent.
	Resolved bool
	Took     time.Duration // total execution time
	LoopData any           // for use by the waiter's event loop

	retryAt           atomic.Int64 // Wait.RetryAt of the latest attempt, or 0 once it has fired
	request           RequestID
	nextDuplicate     *Waiter      // next waiter with the same request ID, or nil
	connReplaced      *atomic.Bool // set once the request's connection is replaced; may be nil
	hasLocalDuplicate bool         // the same request is also blocked for a client of this node
	deliver           func(*Waiter)
	ws                *Waiters
	typ               store.Type
	wakeOnDelete      bool
	waiting           bool // still queued; written under all latches of set, read under any one
	passive           bool
	woken             bool // has an unanswered wake-up; guarded like waiting
	wakeupExpired     bool // the last wake-up timed out; guarded like waiting
	set               store.LockSet
	nodes             []waitNode
	bytes             int64
}

// NewWaiters creates a registry and subscribes it to the changes of ks.
func NewWaiters(ks *store.Keyspace, limit WaitLimits) *Waiters {
	ws := &Waiters{ks: ks, limit: limit}
	ks.SetWatcher(ws)
	return ws
}

// Len returns the number of blocked commands.
func (ws *Waiters) Len() int { return int(ws.count.Load()) }

// Keys counts the keys with blocked commands, and those with a WakeOnDelete waiter. The caller must hold no latch.
func (ws *Waiters) Keys() (all, wakeOnDelete int) {
	for i := range ws.shards {
		set := store.LockSet(1) << i
		ws.ks.Lock(set)
		for _, q := range ws.shards[i].queues {
			if q.head != nil {
				all++
			}
			if q.deleteWaiters > 0 {
				wakeOnDelete++
			}
		}
		ws.ks.Unlock(set)
	}
	return all, wakeOnDelete
}

// HasReady reports whether any ready queue is uncollected, as after a change by a background goroutine.
func (ws *Waiters) HasReady() bool { return ws.readyCount.Load() != 0 }

// KeyChanged implements store.Watcher.
func (ws *Waiters) KeyChanged(slot uint16, db int, key []byte) {
	sh := &ws.shards[slot%store.Shards]
	if len(sh.queues) > 0 {
		if q := sh.queues[waitKey{db, string(key)}]; q != nil {
			ws.markReady(sh, q)
		}
	}
}

// SlotChanged implements store.Watcher.
func (ws *Waiters) SlotChanged(slot uint16, db int) {
	sh := &ws.shards[slot%store.Shards]
	for _, q := range sh.queues {
		if q.ref.Slot == slot && q.ref.DB == db {
			ws.markReady(sh, q)
		}
	}
}

// markReady schedules q to be served.
func (ws *Waiters) markReady(sh *waitShard, q *WaitQueue) {
	if ws.ks.IsTxnLocked(q.ref.Slot) {
		ws.setWoken(q, true)
	}
	if q.ready {
		q.rescan = true
		return
	}
	q.ready, q.servedBy = true, nil
	q.startPass()
	sh.ready = append(sh.ready, q)
	ws.readyCount.Add(1)
}

func (q *WaitQueue) startPass() {
	q.rescan, q.exhausted, q.cursor = false, false, q.head
	q.pass++
}

// readyQueue returns the key's queue if it is ready and not empty, or nil.
func (ws *Waiters) readyQueue(r store.Ref) *WaitQueue {
	sh := &ws.shards[r.Slot%store.Shards]
	if len(sh.queues) == 0 {
		return nil
	}
	if q := sh.queues[waitKey{r.DB, string(r.Key())}]; q != nil && q.ready && q.head != nil {
		return q
	}
	return nil
}

// registerWaiter blocks the current command, or replies with an error if that exceeds the limits. The caller must hold
// the latches of set.
func registerWaiter(c *Ctx, set store.LockSet) {
	ws := c.Waiters
	wait := c.wait.Wait
	c.wait.Wait = Wait{}
	args := wait.Args
	if args == nil {
		args = CloneArgs(c.Args)
	}
	request := c.Request
	if request.AtOrigin {
		request = RequestID{} // drop the ID, or a later retry would look like a stale duplicate
	}
	w := &Waiter{
		Row: c.Row, Args: args, Caller: c.Caller, Millis: wait.Millis,
		request: request, deliver: c.DeliverWaiter, ws: ws, typ: wait.Type, wakeOnDelete: wait.WakeOnDelete, set: set, bytes: waiterBytes,
		passive: wait.passive, InitiallyReady: wait.InitiallyReady, Resolved: wait.Resolved, woken: wait.InitiallyReady,
	}
	for _, a := range args {
		w.bytes += int64(len(a)) + argBytes
	}
	pos, _ := c.Row.KeyPositions(c.Args, nil) // Execute has validated the keys
	w.Slots = make([]uint16, 0, len(pos))
	for _, i := range pos {
		w.Slots = append(w.Slots, c.SlotOf(c.Args[i]))
	}
	w.bytes += int64(len(pos)+len(wait.Keys)) * nodeBytes
	if number, bytes := ws.count.Add(1), ws.bytes.Add(w.bytes); number > ws.limit.Count || bytes > ws.limit.Bytes {
		ws.count.Add(-1)
		ws.bytes.Add(-w.bytes)
		c.Out.Error(ErrTooManyBlocked)
		return
	}
	if c.Request.Origin != 0 {
		duplicates, k := w.duplicates(c.Request)
		if c.Request.AtOrigin {
			for other := duplicates[k]; other != nil; other = other.nextDuplicate {
				other.hasLocalDuplicate = true // the duplicate came through a node that may be unreachable
			}
		} else {
			w.connReplaced = c.Dedup.ConnReplaced()
			w.nextDuplicate = duplicates[k]
			duplicates[k] = w
		}
	}
	w.waiting = true
	w.retryAt.Store(wait.RetryAt)
	w.nodes = make([]waitNode, 0, len(wait.Keys)) // must not be reallocated: queues point into it
	for _, i := range wait.Keys {
		w.enqueue(c.Ref(i))
	}
	if w.woken {
		w.nodes[0].q.wakeups++
	}
	c.wait.waiter = w
}

// Approximate memory use of a waiter, of each argument, and of each queue entry.
const (
	waiterBytes = 256
	argBytes    = 32
	nodeBytes   = 192
)

// Superseded reports whether the request has been or will be resent on a newer connection, so that this waiter's reply
// would not be read.
func (w *Waiter) Superseded() bool {
	return w.hasLocalDuplicate || w.connReplaced != nil && w.connReplaced.Load()
}

// duplicates returns the map and the map key that list the waiters of request id. The request must have w's keys, and
// the caller must hold their latches.
func (w *Waiter) duplicates(id RequestID) (map[requestKey]*Waiter, requestKey) {
	sh := &w.ws.shards[w.Slots[0]%store.Shards]
	if sh.duplicates == nil {
		sh.duplicates = make(map[requestKey]*Waiter)
	}
	return sh.duplicates, requestKey{id.Origin, id.Number, w.set}
}

// remainingDuplicate returns another waiter for the same request after w has been dequeued, or nil.
func (w *Waiter) remainingDuplicate() *Waiter {
	if w.request.Origin == 0 {
		return nil
	}
	duplicates, k := w.duplicates(w.request)
	return duplicates[k]
}

func (w *Waiter) unlinkDuplicate() {
	duplicates, k := w.duplicates(w.request)
	first := duplicates[k]
	switch {
	case first != w:
		for first.nextDuplicate != w {
			first = first.nextDuplicate
		}
		first.nextDuplicate = w.nextDuplicate
	case w.nextDuplicate != nil:
		duplicates[k] = w.nextDuplicate
	default:
		delete(duplicates, k)
	}
	w.nextDuplicate = nil
}

// CloneArgs copies args into one backing array.
func CloneArgs(args [][]byte) [][]byte {
	n := 0
	for _, a := range args {
		n += len(a)
	}
	buf := longcopy.Alloc(n)
	out := make([][]byte, len(args))
	for i, a := range args {
		start := len(buf)
		buf = longcopy.Append(buf, a)
		out[i] = buf[start:len(buf):len(buf)]
	}
	return out
}

// enqueue adds w to the key's queue, unless it is there already.
func (w *Waiter) enqueue(r store.Ref) {
	sh := &w.ws.shards[r.Slot%store.Shards]
	k := waitKey{r.DB, string(r.Key())}
	q := sh.queues[k]
	if q == nil {
		if sh.queues == nil {
			sh.queues, sh.woken = make(map[waitKey]*WaitQueue), make(map[uint16][]*WaitQueue)
		}
		r = r.WithKey([]byte(k.key))
		q = &WaitQueue{ref: r}
		sh.queues[k] = q
		w.ws.ks.Watch(r.Slot, true)
	}
	if q.tail != nil && q.tail.w == w {
		return
	}
	w.nodes = append(w.nodes, waitNode{w: w, q: q})
	n := &w.nodes[len(w.nodes)-1]
	q.add(n)
	if q.ready && q.cursor == nil {
		q.cursor = n
	}
	q.types[w.typ]++
	if w.wakeOnDelete {
		q.deleteWaiters++
	}
}

func (q *WaitQueue) add(n *waitNode) {
	n.prev, n.next = q.tail, nil
	if q.tail == nil {
		q.head = n
	} else {
		q.tail.next = n
	}
	q.tail = n
}

func (q *WaitQueue) remove(n *waitNode) {
	if n.prev == nil {
		q.head = n.next
	} else {
		n.prev.next = n.next
	}
	if n.next == nil {
		q.tail = n.prev
	} else {
		n.next.prev = n.prev
	}
	if q.cursor == n {
		q.cursor = n.next
	}
}

// requeue moves w to the tail of all its queues. The caller must hold the latches of w.set.
func (w *Waiter) requeue() {
	for i := range w.nodes {
		if n := &w.nodes[i]; n.next != nil {
			n.q.remove(n)
			n.q.add(n)
		}
	}
}

// dequeue removes w from all its queues. The caller must hold the latches of w.set.
func (w *Waiter) dequeue() {
	w.waiting = false
	w.releaseWakeup()
	for i := range w.nodes {
		n := &w.nodes[i]
		q := n.q
		q.remove(n)
		q.types[w.typ]--
		if w.wakeOnDelete {
			q.deleteWaiters--
		}
		w.ws.dropIfEmpty(q)
	}
	w.nodes = nil
	if w.request.Origin != 0 {
		w.unlinkDuplicate()
	}
	w.ws.count.Add(-1)
	w.ws.bytes.Add(-w.bytes)
}

// dropIfEmpty deletes an empty queue, unless it is being served.
func (ws *Waiters) dropIfEmpty(q *WaitQueue) {
	if q.head != nil || q.ready {
		return
	}
	ws.setWoken(q, false)
	sh := &ws.shards[q.ref.Slot%store.Shards]
	delete(sh.queues, waitKey{q.ref.DB, string(q.ref.Key())})
	if len(sh.queues) == 0 {
		ws.ks.Watch(q.ref.Slot, false)
	}
}

// Cancel unblocks the command. It returns false if the command was already served and its reply is in flight.
func (w *Waiter) Cancel() bool {
	w.ws.ks.Lock(w.set)
	defer w.ws.ks.Unlock(w.set)
	was := w.waiting
	if was {
		w.dequeue()
	}
	return was
}
