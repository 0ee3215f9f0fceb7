package command

import (
	"slices"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// collectReady moves the ready queues of the shards in set to c.Ready. The caller must hold their latches. The common
// case, no ready queue, is inlined.
func (c *Ctx) collectReady(set store.LockSet) {
	// Queues that a distributed transaction makes ready are served by the event loops after it ends.
	if c.Waiters != nil && c.Waiters.HasReady() && !c.OwnsSlotLocks {
		c.collectReadySlow(set)
	}
}

func (c *Ctx) collectReadySlow(set store.LockSet) {
	for i := range store.Shards {
		if set&(1<<i) != 0 {
			sh := &c.Waiters.shards[i]
			for _, q := range sh.ready {
				q.servedBy = c.Loop
			}
			c.Ready = append(c.Ready, sh.ready...)
			c.Waiters.readyCount.Add(-int64(len(sh.ready)))
			clear(sh.ready)
			sh.ready = sh.ready[:0]
		}
	}
}

// CollectAllReady collects the ready queues of all shards, which covers background work, expiry, eviction and flushes.
// The caller must hold no latch.
func (c *Ctx) CollectAllReady() {
	for i := range store.Shards {
		if c.Waiters == nil || !c.Waiters.HasReady() || c.OwnsSlotLocks {
			return
		}
		set := store.LockSet(1) << i
		c.KS.Lock(set)
		c.collectReady(set)
		c.KS.Unlock(set)
	}
}

// Serve retries the commands in q in FIFO order while the key can serve them, and delivers the served ones to their
// event loops. Commands with a slot that is locked or not served here are left for RetryDeferredWaiters. Queues that
// become ready are added to c.Ready. The caller must have collected q, and must hold no latch.
func (c *Ctx) Serve(q *WaitQueue) {
	deferred := false
	for {
		w, locked := nextWaiter(c, q)
		if deferred = deferred || locked; w == nil {
			break
		}
		if !ownsAll(c, w.Slots) {
			deferred = true
			continue
		}
		if w.passive {
			if wakePassive(c, w) {
				w.deliver(w)
			}
			continue
		}
		c.KS.Lock(w.set)
		// Unlike excludesWaiters, always mark the slot contended: its woken commands may time out before their turn.
		if c.KS.AnyTxnLocked() && slices.ContainsFunc(w.Slots, func(slot uint16) bool { return !c.KS.AdmitsWaiters(slot) && c.hitsSlotLock(slot) }) {
			c.KS.Unlock(w.set)
			deferred = true
			continue
		}
		// Serve all duplicates of the request, since the reply to the first may never be read.
		for t := w; t != nil && t.waiting && c.retry(t); t = t.remainingDuplicate() {
			t.dequeue()
			c.wait.served = append(c.wait.served, t)
		}
		c.collectReady(w.set)
		c.KS.Unlock(w.set)
		for _, t := range c.wait.served {
			t.deliver(t)
		}
		clear(c.wait.served)
		c.wait.served = c.wait.served[:0]
	}
	if deferred {
		c.KS.LockSlot(q.ref.Slot)
		if !q.deferred {
			q.deferred = true
			c.wait.deferred = append(c.wait.deferred, q)
		}
		c.KS.UnlockSlot(q.ref.Slot)
	}
}

// HasDeferredWaiters reports whether Serve skipped a command because one of its slots was unavailable.
func (c *Ctx) HasDeferredWaiters() bool { return len(c.wait.deferred) > 0 }

// RetryDeferredWaiters adds the queues of skipped commands to c.Ready. The caller must hold no latch.
func (c *Ctx) RetryDeferredWaiters() {
	for _, q := range c.wait.deferred {
		c.KS.LockSlot(q.ref.Slot)
		q.deferred = false
		c.Waiters.KeyChanged(q.ref.Slot, q.ref.DB, q.ref.Key())
		c.collectReady(c.KS.SetOf(q.ref.Slot))
		c.KS.UnlockSlot(q.ref.Slot)
	}
	clear(c.wait.deferred)
	c.wait.deferred = c.wait.deferred[:0]
}

// HasWoken reports whether a transaction has changed keys of the slot whose blocked commands have yet to be retried.
// The caller must hold the slot's latch.
func (ws *Waiters) HasWoken(slot uint16) bool {
	return len(ws.shards[slot%store.Shards].woken[slot]) > 0
}

// Admit opens a locked slot to blocked commands after its transaction has committed. Any event loop may then serve the
// woken ones, whichever has deferred them. The caller must hold the slot's latch.
func (ws *Waiters) Admit(slot uint16) {
	ws.ks.AdmitWaiters(slot)
	sh := &ws.shards[slot%store.Shards]
	for _, q := range sh.woken[slot] {
		ws.markReady(sh, q)
	}
}

func (ws *Waiters) setWoken(q *WaitQueue, woken bool) {
	if woken == (q.wokenAt > 0) {
		return
	}
	slot := q.ref.Slot
	lists := ws.shards[slot%store.Shards].woken
	list := lists[slot]
	if woken {
		lists[slot], q.wokenAt = append(list, q), len(list)+1
		return
	}
	last := len(list) - 1
	list[q.wokenAt-1], list[last].wokenAt = list[last], q.wokenAt
	list[last], q.wokenAt = nil, 0
	if lists[slot] = list[:last]; last == 0 {
		delete(lists, slot)
	}
}

// excludesWaiters is hitsSlotLock for a queue's own slot, which its commands get before the lock is released. A slot
// with woken commands need not be marked contended, because the lock's holder checks HasWoken when it ends.
func excludesWaiters(c *Ctx, slot uint16) bool {
	return c.KS.IsTxnLocked(slot) && !c.KS.AdmitsWaiters(slot) && (c.Waiters.HasWoken(slot) || c.hitsSlotLock(slot))
}

func ownsAll(c *Ctx, slots []uint16) bool {
	for _, slot := range slots {
		if !c.Owned(slot) {
			return false
		}
	}
	return true
}

// nextWaiter returns the next waiter that q's key may serve, or nil when done. locked reports that a transaction holds
// the slot lock.
func nextWaiter(c *Ctx, q *WaitQueue) (_ *Waiter, locked bool) {
	c.KS.LockSlot(q.ref.Slot)
	defer c.KS.UnlockSlot(q.ref.Slot)
	q.servedBy = c.Loop // a background goroutine may have collected q
	if c.KS.AnyTxnLocked() && excludesWaiters(c, q.ref.Slot) {
		q.ready = false
		c.Waiters.dropIfEmpty(q)
		return nil, true
	}
	it := c.KS.Lookup(q.ref, c.Now, store.Reader)
	for {
		if q.deleteWaiters == 0 && !q.awaitsTypeOf(it) {
			q.cursor = nil // no waiter matches, so skip the possibly long scan
		}
		for q.cursor != nil {
			n := q.cursor
			q.cursor = n.next
			if n.seen == q.pass {
				continue // requeued during this pass
			}
			n.seen = q.pass
			fits := it.Exists() && it.Type() == n.w.typ && !n.w.awaitsAnswer()
			if fits && q.wakeups > 0 && q.fullyReserved(it) {
				if q.deleteWaiters == 0 {
					q.cursor = nil
				}
				fits = false
			}
			if fits || n.w.wakeOnDelete {
				return n.w, false
			}
		}
		if !q.rescan {
			q.ready = false
			c.Waiters.setWoken(q, false)
			c.Waiters.dropIfEmpty(q)
			return nil, false
		}
		q.startPass()
	}
}

// retry runs w's command again, and reports whether it was served. The caller must hold the latches of w.set.
func (c *Ctx) retry(w *Waiter) (served bool) {
	c.Load(w.Caller, nil, w.Args, w.Slots[0], c.Out.B[:0])
	c.Row = w.Row
	c.resetEffects(w.Row)
	c.wait.retried, c.wait.blocked = w, false
	c.Request = w.request
	c.Request.Retry = true // a duplicate from another connection may have been served already
	began := clock.Tick()
	c.runDeduplicated(w.Row)
	w.Took += clock.Tick().Since(began)
	c.Request = RequestID{}
	retryAt := c.wait.RetryAt
	c.wait.retried, c.wait.Wait = nil, Wait{}
	if c.wait.blocked {
		w.requeue()
		if was := w.retryAt.Swap(retryAt); retryAt != 0 && (was == 0 || retryAt < was) {
			w.deliver(w) // see Rescheduled
		}
		return false
	}
	w.Reply = append(w.Reply, c.Out.B...)
	if cap(c.Out.B) > maxKeptRetry {
		c.Out.B = nil
	}
	return true
}

// Rescheduled reports whether w is being delivered only because its event loop must set an earlier timer for RetryAt.
// Only Env.DeliverWaiter may call it.
func (w *Waiter) Rescheduled() bool { return !w.passive && w.waiting }

// RetryAt returns when RetryIfDue must be called, in Unix milliseconds, or 0.
func (w *Waiter) RetryAt() int64 { return w.retryAt.Load() }

// RetryIfDue marks w's queues ready if its RetryAt has come. The caller must hold no latch.
func (w *Waiter) RetryIfDue(now int64) {
	w.ws.ks.Lock(w.set)
	defer w.ws.ks.Unlock(w.set)
	if at := w.RetryAt(); at != 0 && at <= now {
		w.retryAt.Store(0)
		for i := range w.nodes {
			r := w.nodes[i].q.ref
			w.ws.KeyChanged(r.Slot, r.DB, r.Key())
		}
	}
}

// Retrying returns the waiter whose command is being retried, or nil.
func (c *Ctx) Retrying() *Waiter { return c.wait.retried }

// maxKeptRetry is the largest reply buffer that retry keeps for reuse, in bytes.
const maxKeptRetry = 64 << 10

// awaitsTypeOf reports whether the item exists, and some waiter wants its type. None wants an opaque one.
func (q *WaitQueue) awaitsTypeOf(it store.Item) bool {
	return it.Exists() && !it.Type().IsOpaque() && q.types[it.Type()] > 0
}
