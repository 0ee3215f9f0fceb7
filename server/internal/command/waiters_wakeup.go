package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Wake-ups.
//
// When its turn comes, a passive waiter (see passive_waiter.go) gets a wake-up and keeps its position. The wake-up
// reserves one element against later blocking commands, which preserves FIFO order while the client's node decides.
// Non-blocking commands such as LPOP can still take the element. The reservation ends when the waiter is cancelled or
// rearmed, or when the wake-up expires.

// poppableCount returns how many single-element pops the item can serve.
func poppableCount(it store.Item) int {
	switch it.Type() {
	case store.TypeList:
		l := store.ListOf(it)
		return l.Len()
	case store.TypeZset:
		s := store.ScoresOf(it)
		return s.Len()
	}
	return 1
}

// fullyReserved reports whether the command must block because all elements are reserved for woken passive waiters.
func fullyReserved(c *Ctx, r store.Ref, it store.Item) bool {
	if !MayBlock(c) {
		return false
	}
	sh := &c.Waiters.shards[r.Slot%store.Shards]
	if len(sh.queues) == 0 {
		return false
	}
	q := sh.queues[waitKey{r.DB, string(r.Key())}]
	return q != nil && q.wakeups > 0 && q.fullyReserved(it)
}

// fullyReserved reports whether no element is left for the next waiter, and records that in q.exhausted.
func (q *WaitQueue) fullyReserved(it store.Item) bool {
	q.exhausted = q.exhausted || q.wakeups >= poppableCount(it)
	return q.exhausted
}

// awaitsAnswer reports whether a passive waiter's last wake-up is unanswered, so that it must not get another.
func (w *Waiter) awaitsAnswer() bool { return w.passive && (w.woken || w.wakeupExpired) }

// IsPassive reports whether the waiter receives wake-ups instead of consuming elements.
func (w *Waiter) IsPassive() bool { return w.passive }

// wakePassive reserves an element for a passive waiter, and reports whether one was available.
func wakePassive(c *Ctx, w *Waiter) bool {
	c.KS.Lock(w.set)
	defer c.KS.Unlock(w.set)
	if !w.waiting || w.awaitsAnswer() {
		return false
	}
	q := w.nodes[0].q
	it := c.KS.Lookup(q.ref, c.Now, store.Reader)
	if !it.Exists() || it.Type() != w.typ || q.fullyReserved(it) {
		return false
	}
	w.woken = true
	q.wakeups++
	return true
}

// releaseWakeup makes the element reserved for w available to others. The caller must hold the key's latch.
func (w *Waiter) releaseWakeup() {
	if !w.woken {
		return
	}
	w.woken = false
	q := w.nodes[0].q
	q.wakeups--
	if q.exhausted {
		w.markQueueReady()
	}
}

func (w *Waiter) markQueueReady() {
	q := w.nodes[0].q
	w.ws.markReady(&w.ws.shards[q.ref.Slot%store.Shards], q)
}

// ExpireWakeup releases an unanswered wake-up. The waiter is skipped until Rearm is called.
func (w *Waiter) ExpireWakeup() {
	w.ws.ks.Lock(w.set)
	defer w.ws.ks.Unlock(w.set)
	if w.waiting && w.woken {
		w.wakeupExpired = true
		w.releaseWakeup()
	}
}

// Rearm releases a passive waiter's wake-up. The waiter keeps its position, and is woken again if the key has data.
func (w *Waiter) Rearm() {
	w.ws.ks.Lock(w.set)
	defer w.ws.ks.Unlock(w.set)
	if w.waiting {
		w.wakeupExpired = false
		w.releaseWakeup()
		w.markQueueReady()
	}
}
