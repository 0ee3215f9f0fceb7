package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Offers.
//
// A lookout (lookout.go) stands in the queue of its key, and takes nothing. When its turn comes, it is given an offer, and keeps its place. One element of the key is promised
// to it from then on: commands that wait get only what is left. So whoever came first is served first, though another node has yet to say whether the element is wanted.
// Commands that do not wait, such as LPOP, may take it all the same. An offer ends when the lookout leaves, or looks again, or when no answer has come in time.

// elements is how many commands a key can serve that take one element each.
func elements(it store.Item) int {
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

// isPromised reports whether a command has to wait although the key r exists: all that it has is promised, or somebody waits for what is not.
func isPromised(c *Ctx, r store.Ref, it store.Item) bool {
	if !mayBlock(c) {
		return false
	}
	sh := &c.Waiters.shards[r.Slot%store.Shards]
	if len(sh.queues) == 0 {
		return false
	}
	q := sh.queues[waitKey{r.DB, string(r.Key)}]
	return q != nil && q.offers > 0 && q.isPromised(it)
}

// isPromised reports whether nothing of the key is left for who comes next, and notes that somebody does.
func (q *WaitQueue) isPromised(it store.Item) bool {
	q.short = q.short || q.offers >= elements(it)
	return q.short
}

// isIdle reports whether a lookout is not to be given an offer now.
func (w *Waiter) isIdle() bool { return w.lookout && (w.offered || w.lapsed) }

// IsLookout reports whether the waiter is given offers, and takes nothing.
func (w *Waiter) IsLookout() bool { return w.lookout }

// offerTo gives a lookout an offer if there still is something for it.
func offerTo(c *Ctx, w *Waiter) bool {
	c.KS.Lock(w.set)
	defer c.KS.Unlock(w.set)
	if !w.waiting || w.isIdle() {
		return false
	}
	q := w.nodes[0].q
	it := c.KS.Lookup(q.ref, c.Now, 0)
	if !it.Exists() || it.Type() != w.typ || q.isPromised(it) {
		return false
	}
	w.offered = true
	q.offers++
	return true
}

// endOffer has others served by what was promised to a lookout. Under the lock of its key.
func (w *Waiter) endOffer() {
	if !w.offered {
		return
	}
	w.offered = false
	q := w.nodes[0].q
	q.offers--
	if q.short {
		w.markQueue()
	}
}

func (w *Waiter) markQueue() {
	q := w.nodes[0].q
	w.ws.mark(&w.ws.shards[q.ref.Slot%store.Shards], q)
}

// Lapse ends the offer of a lookout that has not been answered. Others are served before it until it looks again.
func (w *Waiter) Lapse() {
	w.ws.ks.Lock(w.set)
	defer w.ws.ks.Unlock(w.set)
	if w.waiting && w.offered {
		w.lapsed = true
		w.endOffer()
	}
}

// LookAgain ends the offer of a lookout, which goes on waiting in its place. It is given another one if the key has something.
func (w *Waiter) LookAgain() {
	w.ws.ks.Lock(w.set)
	defer w.ws.ks.Unlock(w.set)
	if w.waiting {
		w.lapsed = false
		w.endOffer()
		w.markQueue()
	}
}
