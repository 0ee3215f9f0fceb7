package command

import (
	"slices"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// How commands that wait are served: a run collects the queues of the keys that it has changed, and its loop runs the
// commands in them again.

// collect takes the queues that this run has marked. Under the locks of set. Nearly always there are none, which is found out
// without a call.
func (c *Ctx) collect(set store.LockSet) {
	if c.Waiters != nil && c.Waiters.Marked() && !c.Takes { // what a transaction over several nodes marks is served when it is over, by event loops
		c.collectMarked(set)
	}
}

func (c *Ctx) collectMarked(set store.LockSet) {
	for i := range store.Shards {
		if set&(1<<i) != 0 {
			sh := &c.Waiters.shards[i]
			for _, q := range sh.marked {
				q.by = c.Loop
			}
			c.Ready = append(c.Ready, sh.marked...)
			c.Waiters.marked.Add(-int64(len(sh.marked)))
			clear(sh.marked)
			sh.marked = sh.marked[:0]
		}
	}
}

// CollectAll takes the queues that were marked by what runs beside the loops, or reaches beyond its keys: expiry, eviction, whole
// databases. No lock may be held.
func (c *Ctx) CollectAll() {
	for i := range store.Shards {
		if c.Waiters == nil || !c.Waiters.Marked() || c.Takes {
			return
		}
		set := store.LockSet(1) << i
		c.KS.Lock(set)
		c.collect(set)
		c.KS.Unlock(set)
	}
}

// Serve runs the commands that wait for the key of q again, in the order in which they came, as long as the key may serve
// one. Those that are served have their Reply and are handed back to their loops. Those with a key in a slot that is not
// served here now, or that a transaction has taken, are left for MarkLater. It also collects the queues of keys that these commands have changed. The caller
// holds no lock. Only the run that has collected a queue serves it.
func (c *Ctx) Serve(q *WaitQueue) {
	later := false
	for {
		w, locked := nextWaiter(c, q)
		if later = later || locked; w == nil {
			break
		}
		if !ownsAll(c, w.Slots) {
			later = true
			continue
		}
		if w.lookout {
			if offerTo(c, w) {
				w.home(w)
			}
			continue
		}
		c.KS.Lock(w.set)
		if c.KS.AnyTaken() && slices.ContainsFunc(w.Slots, c.meets) {
			c.KS.Unlock(w.set)
			later = true
			continue
		}
		for t := w; t != nil && t.waiting && c.retry(t); t = t.another() { // nobody may read the reply to the first copy of a request
			t.leave()
			c.wait.served = append(c.wait.served, t)
		}
		c.collect(w.set)
		c.KS.Unlock(w.set)
		for _, t := range c.wait.served {
			t.home(t)
		}
		clear(c.wait.served)
		c.wait.served = c.wait.served[:0]
	}
	if later {
		c.KS.LockSlot(q.ref.Slot)
		if !q.later {
			q.later = true
			c.wait.later = append(c.wait.later, q)
		}
		c.KS.UnlockSlot(q.ref.Slot)
	}
}

// Later reports whether Serve has left a command waiting because one of its slots is not served here now.
func (c *Ctx) Later() bool { return len(c.wait.later) > 0 }

// MarkLater marks the queues of these commands again, because their slots may be served now. The caller holds no lock.
func (c *Ctx) MarkLater() {
	for _, q := range c.wait.later {
		c.KS.LockSlot(q.ref.Slot)
		q.later = false
		c.Waiters.KeyChanged(q.ref.Slot, q.ref.DB, q.ref.Key)
		c.KS.UnlockSlot(q.ref.Slot)
	}
	clear(c.wait.later)
	c.wait.later = c.wait.later[:0]
}

func ownsAll(c *Ctx, slots []uint16) bool {
	for _, slot := range slots {
		if !c.Owned(slot) {
			return false
		}
	}
	return true
}

// nextWaiter is the waiter that the key of q may serve next; nil ends the service. locked reports that a
// transaction holds the slot lock.
func nextWaiter(c *Ctx, q *WaitQueue) (_ *Waiter, locked bool) {
	c.KS.LockSlot(q.ref.Slot)
	defer c.KS.UnlockSlot(q.ref.Slot)
	q.by = c.Loop // it may have been collected beside the loops
	if c.KS.AnyTaken() && c.meets(q.ref.Slot) {
		q.marked = false
		c.Waiters.drop(q)
		return nil, true
	}
	it := c.KS.Lookup(q.ref, c.Now, 0)
	for {
		if !it.Exists() && q.gone == 0 || it.Exists() && q.gone == 0 && q.types[it.Type()] == 0 {
			q.cursor = nil // for nobody here, and they may be many
		}
		for q.cursor != nil {
			n := q.cursor
			q.cursor = n.next
			if n.seen == q.pass {
				continue // it waits on, and has come to the end since
			}
			n.seen = q.pass
			fits := it.Exists() && it.Type() == n.w.typ && !n.w.isIdle()
			if fits && q.offers > 0 && q.isPromised(it) {
				if q.gone == 0 {
					q.cursor = nil
				}
				fits = false
			}
			if fits || n.w.gone {
				return n.w, false
			}
		}
		if !q.again {
			q.marked = false
			c.Waiters.drop(q)
			return nil, false
		}
		q.begin()
	}
}

// retry runs a waiter's command again, and reports whether it was served. Under its locks.
func (c *Ctx) retry(w *Waiter) (served bool) {
	c.Load(w.Caller, nil, w.Args, w.Slots[0], c.Out.B[:0])
	c.Row = w.Row
	c.begin(w.Row)
	c.wait.retried, c.wait.asked = w, false
	c.Request = w.request
	c.Request.Repeat = true // the same may wait a second time, its connection cut, and have been served
	began := clock.Tick()
	c.perform(w.Row)
	w.Took += clock.Tick().Since(began)
	c.Request = RequestID{}
	c.wait.retried, c.wait.Wait = nil, Wait{}
	if c.wait.asked {
		w.waitOn()
		return false
	}
	w.Reply = append(w.Reply, c.Out.B...)
	if cap(c.Out.B) > maxKeptRetry {
		c.Out.B = nil
	}
	return true
}

// Retrying returns the waiter whose command runs again now; nil = none does.
func (c *Ctx) Retrying() *Waiter { return c.wait.retried }

// maxKeptRetry is the size up to which the buffer for the replies of commands that are run again is kept.
const maxKeptRetry = 64 << 10
