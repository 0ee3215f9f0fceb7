package command

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Waiters is the registry of a node's commands that wait for keys.
//
// Each key for which commands wait has a queue with the waiters of all loops, in the order in which they came. The lock of
// the key's shard guards the queue. So "there is nothing for me" and "I wait" are one step, and so are a change of the key
// and the look for waiters. A waiter for several keys is in several queues, and joins and leaves them under all their
// locks.
//
// A change of a key marks its queue. The run that made the change collects the marked queues while it still has the locks
// (see Ctx.Ready). Its loop then serves them, with [Ctx.Serve], before it runs another command. Until then the queue stays
// marked, and a command that comes for the same key queues up and is served in its turn. So the order is kept although the
// locks are given back between two waiters. They must be, because each waiter needs the locks of all its keys.
//
// A command that has run again in vain goes to the end of all its queues, as in Redis.
type Waiters struct {
	ks     *store.Keyspace
	limit  WaitLimits
	number atomic.Int64
	bytes  atomic.Int64
	marked atomic.Int64 // queues that are marked and not collected
	shards [store.Shards]waitShard
}

// WaitLimits bound what a node's waiters take.
type WaitLimits struct {
	Number int64 // of commands that wait
	Bytes  int64 // of their arguments
}

// DefaultWaitLimits let all clients of a few nodes wait at one owner of keys.
var DefaultWaitLimits = WaitLimits{Number: 128 << 10, Bytes: 256 << 20}

// ErrTooManyWait is the reply to a command that cannot wait because too many do already.
const ErrTooManyWait = "ERR too many blocked commands, try again later"

// waitShard is guarded by the lock of the keyspace's shard of the same number.
type waitShard struct {
	queues map[waitKey]*WaitQueue
	marked []*WaitQueue
	copies map[copyKey]*Waiter // of requests that may come twice, by those whose first key is here; the others of the same by Waiter.other
}

// copyKey names a request that may come twice. All copies have the same keys, and so the same locks.
type copyKey struct {
	origin, number uint64
	set            store.LockSet
}

type waitKey struct {
	db  int
	key string
}

// WaitQueue is who waits for one key.
type WaitQueue struct {
	ref        store.Ref
	head, tail *waitNode
	cursor     *waitNode // the next to look at, while it is served
	pass       uint64    // counts how often it was gone through
	marked     bool      // since its key changed, until it has been served
	by         any       // the Ctx.Loop that serves it; nil = no run has collected it yet
	again      bool      // it was marked anew meanwhile: from the head again
	offers     int       // that lookouts have and have not answered
	short      bool      // somebody waits only because of the offers
	later      bool      // a Ctx has it for MarkLater
	gone       int       // waiters that want to know when the key is gone
	types      [store.TypeStream + 1]int
}

// waitNode is one waiter in one queue.
type waitNode struct {
	w          *Waiter
	q          *WaitQueue
	prev, next *waitNode
	seen       uint64 // the pass of the queue in which the waiter was looked at last
}

// Waiter is one command that waits.
type Waiter struct {
	Caller
	Row    *Row
	Args   [][]byte // own copy
	Millis int64    // the time-out when the waiting began, 0 = none
	Slots  []uint16 // of all keys of the command
	Reply  []byte   // once it is served
	// Offered says of a lookout that the key had something for it when it came.
	Offered bool
	// Resolved is Wait.Resolved.
	Resolved bool
	Took     time.Duration // that its runs have taken
	User     any           // its loop's own

	request RequestID
	other   *Waiter      // for another copy of the same request; nil = there is none, or it knows this one
	old     *atomic.Bool // see Old; nil = never
	atHome  bool         // the same request waits here for its client, which is this node's own: see Old
	home    func(*Waiter)
	ws      *Waiters
	typ     store.Type
	gone    bool
	waiting bool // guarded by the locks of set, all to change it, any to look
	lookout bool
	offered bool // it has an offer; guarded as waiting is
	lapsed  bool // its offer was not answered in time; guarded as waiting is
	set     store.LockSet
	nodes   []waitNode
	bytes   int64
}

// NewWaiters makes the registry of a keyspace.
func NewWaiters(ks *store.Keyspace, limit WaitLimits) *Waiters {
	ws := &Waiters{ks: ks, limit: limit}
	ks.SetWatcher(ws)
	return ws
}

// Len counts the commands that wait.
func (ws *Waiters) Len() int { return int(ws.number.Load()) }

// Keys counts the keys that commands wait for, and those of them whose end is waited for, too. No lock may be held.
func (ws *Waiters) Keys() (all, onGone int) {
	for i := range ws.shards {
		set := store.LockSet(1) << i
		ws.ks.Lock(set)
		for _, q := range ws.shards[i].queues {
			if q.head != nil {
				all++
			}
			if q.gone > 0 {
				onGone++
			}
		}
		ws.ks.Unlock(set)
	}
	return all, onGone
}

// Marked reports whether queues are marked that no run has collected: their keys were changed beside the loops.
func (ws *Waiters) Marked() bool { return ws.marked.Load() != 0 }

// KeyChanged implements store.Watcher.
func (ws *Waiters) KeyChanged(slot uint16, db int, key []byte) {
	sh := &ws.shards[slot%store.Shards]
	if len(sh.queues) > 0 {
		if q := sh.queues[waitKey{db, string(key)}]; q != nil {
			ws.mark(sh, q)
		}
	}
}

// SlotChanged implements store.Watcher.
func (ws *Waiters) SlotChanged(slot uint16, db int) {
	sh := &ws.shards[slot%store.Shards]
	for _, q := range sh.queues {
		if q.ref.Slot == slot && q.ref.DB == db {
			ws.mark(sh, q)
		}
	}
}

// mark has a queue served.
func (ws *Waiters) mark(sh *waitShard, q *WaitQueue) {
	if q.marked {
		q.again = true
		return
	}
	q.marked, q.by = true, nil
	q.begin()
	sh.marked = append(sh.marked, q)
	ws.marked.Add(1)
}

// begin has the queue gone through from its head.
func (q *WaitQueue) begin() {
	q.again, q.short, q.cursor = false, false, q.head
	q.pass++
}

// busy returns the queue of a key if commands in it are being served just now, and otherwise nil.
func (ws *Waiters) busy(r store.Ref) *WaitQueue {
	sh := &ws.shards[r.Slot%store.Shards]
	if len(sh.queues) == 0 {
		return nil
	}
	if q := sh.queues[waitKey{r.DB, string(r.Key)}]; q != nil && q.marked && q.head != nil {
		return q
	}
	return nil
}

// joinQueues makes the command of the run under way wait, or replies an error if too many wait. The caller holds the locks of
// set.
func joinQueues(c *Ctx, set store.LockSet) {
	ws := c.Waiters
	wait := c.wait.Wait
	c.wait.Wait = Wait{}
	args := wait.Args
	if args == nil {
		args = cloneArgs(c.Args)
	}
	request := c.Request
	if request.Own {
		request = RequestID{} // it is settled: as that it would be taken for an old copy when it is served
	}
	w := &Waiter{
		Row: c.Row, Args: args, Caller: c.Caller, Millis: wait.Millis,
		request: request, home: c.Home, ws: ws, typ: wait.Type, gone: wait.Gone, set: set, bytes: waiterBytes,
		lookout: wait.lookout, Offered: wait.Offered, Resolved: wait.Resolved, offered: wait.Offered,
	}
	for _, a := range args {
		w.bytes += int64(len(a)) + argBytes
	}
	pos, _ := c.Row.KeyPositions(c.Args, nil) // Run has seen that they can be told
	w.Slots = make([]uint16, 0, len(pos))
	for _, i := range pos {
		w.Slots = append(w.Slots, c.SlotOf(c.Args[i]))
	}
	w.bytes += int64(len(pos)+len(wait.Keys)) * nodeBytes
	if number, bytes := ws.number.Add(1), ws.bytes.Add(w.bytes); number > ws.limit.Number || bytes > ws.limit.Bytes {
		ws.number.Add(-1)
		ws.bytes.Add(-w.bytes)
		c.Out.Error(ErrTooManyWait)
		return
	}
	if c.Request.Origin != 0 {
		copies, k := w.copies(c.Request)
		if c.Request.Own {
			for other := copies[k]; other != nil; other = other.other {
				other.atHome = true // it came by a node that may have fallen silent
			}
		} else {
			w.old = c.Once.Replaced()
			w.other = copies[k]
			copies[k] = w
		}
	}
	w.waiting = true
	w.nodes = make([]waitNode, 0, len(wait.Keys)) // never grows: queues point into it
	for _, i := range wait.Keys {
		w.enter(c.ref(i))
	}
	if w.offered {
		w.nodes[0].q.offers++
	}
	c.wait.waiter = w
}

// About how many bytes a waiter takes: itself, and each argument and each queue that it stands in.
const (
	waiterBytes = 256
	argBytes    = 32
	nodeBytes   = 192
)

// Old reports whether the same request has come again on a newer connection, or will come. Then nobody would read the
// reply to this one.
func (w *Waiter) Old() bool { return w.atHome || w.old != nil && w.old.Load() }

// copies returns the map with the copies of the request with that id, and the name of this request in it. The request must
// have the keys of w. The caller holds the locks of these keys.
func (w *Waiter) copies(id RequestID) (map[copyKey]*Waiter, copyKey) {
	sh := &w.ws.shards[w.Slots[0]%store.Shards]
	if sh.copies == nil {
		sh.copies = make(map[copyKey]*Waiter)
	}
	return sh.copies, copyKey{id.Origin, id.Number, w.set}
}

// another returns a waiter with another copy of the request of w, which has left; nil = there is none.
func (w *Waiter) another() *Waiter {
	if w.request.Origin == 0 {
		return nil
	}
	copies, k := w.copies(w.request)
	return copies[k]
}

// forgetCopy takes w from among the copies of its request.
func (w *Waiter) forgetCopy() {
	copies, k := w.copies(w.request)
	first := copies[k]
	switch {
	case first != w:
		for first.other != w {
			first = first.other
		}
		first.other = w.other
	case w.other != nil:
		copies[k] = w.other
	default:
		delete(copies, k)
	}
	w.other = nil
}

// cloneArgs copies a command into one allocation of bytes.
func cloneArgs(args [][]byte) [][]byte {
	n := 0
	for _, a := range args {
		n += len(a)
	}
	buf := make([]byte, 0, n)
	out := make([][]byte, len(args))
	for i, a := range args {
		start := len(buf)
		buf = append(buf, a...)
		out[i] = buf[start:len(buf):len(buf)]
	}
	return out
}

// enter makes w wait for one key. A key that is named several times counts once.
func (w *Waiter) enter(r store.Ref) {
	sh := &w.ws.shards[r.Slot%store.Shards]
	k := waitKey{r.DB, string(r.Key)}
	q := sh.queues[k]
	if q == nil {
		if sh.queues == nil {
			sh.queues = make(map[waitKey]*WaitQueue)
		}
		r.Key = []byte(k.key)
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
	if q.marked && q.cursor == nil {
		q.cursor = n
	}
	q.types[w.typ]++
	if w.gone {
		q.gone++
	}
}

// add puts a waiter at the end of the queue.
func (q *WaitQueue) add(n *waitNode) {
	n.prev, n.next = q.tail, nil
	if q.tail == nil {
		q.head = n
	} else {
		q.tail.next = n
	}
	q.tail = n
}

// remove takes a waiter out of the queue.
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

// waitOn puts a waiter at the end of all its queues. Under the locks of its set.
func (w *Waiter) waitOn() {
	for i := range w.nodes {
		if n := &w.nodes[i]; n.next != nil {
			n.q.remove(n)
			n.q.add(n)
		}
	}
}

// leave takes a waiter out of all its queues. Under the locks of its set.
func (w *Waiter) leave() {
	w.waiting = false
	w.endOffer()
	for i := range w.nodes {
		n := &w.nodes[i]
		q := n.q
		q.remove(n)
		q.types[w.typ]--
		if w.gone {
			q.gone--
		}
		w.ws.drop(q)
	}
	w.nodes = nil
	if w.request.Origin != 0 {
		w.forgetCopy()
	}
	w.ws.number.Add(-1)
	w.ws.bytes.Add(-w.bytes)
}

// drop removes a queue in which no command waits, unless it is being served.
func (ws *Waiters) drop(q *WaitQueue) {
	if q.head != nil || q.marked {
		return
	}
	sh := &ws.shards[q.ref.Slot%store.Shards]
	delete(sh.queues, waitKey{q.ref.DB, string(q.ref.Key)})
	if len(sh.queues) == 0 {
		ws.ks.Watch(q.ref.Slot, false)
	}
}

// End ends the waiting of a command. It returns false if the command has been served: then its reply is on its way.
func (w *Waiter) End() bool {
	w.ws.ks.Lock(w.set)
	defer w.ws.ks.Unlock(w.set)
	was := w.waiting
	if was {
		w.leave()
	}
	return was
}
