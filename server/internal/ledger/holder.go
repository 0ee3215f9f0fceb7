package ledger

import (
	"sync/atomic"
	"time"
)

// Usage describes the buffers of a client. Sizes are capacities in bytes.
type Usage struct {
	Requests, Replies, PendingReplies int
	Promised                          int // what the client has been granted
	Expected                          int // what it will probably be sent; no key is evicted for that
	Staged                            int // the part of Requests that is in the keyspace's memory

	// Size ranks the client for eviction. It is the length of all that the client keeps alive, also if others share
	// it, or of what it has been granted.
	Size int
	// SlowSince is since when the buffers have waited for the client to read or send; 0 if they wait for the node.
	SlowSince time.Duration
	Protected bool // CLIENT NO-EVICT
}

func (u *Usage) committed() int64 {
	return int64(u.Requests + u.Replies + u.PendingReplies + u.Promised + u.Expected)
}

// Holder is the ledger's entry for one client. Only the client's event loop may call its methods.
type Holder struct {
	loop *Loop
	wake func()

	usage          Usage
	listed, queued bool // in Ledger.mu.holders; Acquire has returned false, and has not been repeated with success
	overdraws      bool // the holder may have an overdraft
	begun          bool // a new request has begun since the holder got its ticket

	// Other loops read these to choose a victim.
	size, charged      atomic.Int64 // Usage.Size, and the most that disconnecting the client can free
	slowSince          atomic.Int64
	protected, evicted atomic.Bool

	claim // guarded by Ledger.mu
}

// NewHolder returns an entry with no charges. Any goroutine may call wake, which must not block, to say that Acquire
// will now succeed or that Evicted has become true.
func (lp *Loop) NewHolder(wake func()) *Holder { return &Holder{loop: lp, wake: wake} }

// Set replaces the client's charges, including what Acquire has promised.
func (h *Holder) Set(u Usage) {
	lp, l, old := h.loop, h.loop.ledger, h.usage
	h.usage = u
	lp.add(Requests, u.Requests-old.Requests)
	lp.add(Replies, u.Replies-old.Replies)
	lp.add(PendingReplies, u.PendingReplies-old.PendingReplies)
	lp.add(Promised, u.Promised-old.Promised)
	lp.add(Expected, u.Expected-old.Expected)
	if u.Staged != old.Staged {
		l.staged.Add(int64(u.Staged - old.Staged))
	}
	if h.queued && u.committed() < h.had { // it reads replies while it waits, and that memory is no longer stuck
		l.mu.Lock()
		h.had = u.committed()
		l.mu.Unlock()
	}
	listed := u.Size >= Unit
	if listed || h.listed {
		h.size.Store(int64(u.Size))
		h.charged.Store(int64(max(u.Size, u.Requests+u.Replies+u.PendingReplies)))
		h.slowSince.Store(int64(u.SlowSince))
		h.protected.Store(u.Protected)
	}
	largeReply := int64(u.Replies-old.Replies) > l.marks.Load().Soft
	if listed == h.listed && !h.overdraws && !largeReply {
		lp.publishIfDue()
		return
	}
	l.mu.Lock()
	if h.listed = listed; listed {
		l.mu.holders[h] = struct{}{}
	} else {
		delete(l.mu.holders, h)
	}
	// Nobody knew the size of such a reply, but it is a large request like any other.
	if o := &l.mu.overdrafts[large]; largeReply && o.holder == nil {
		*o, h.overdraws = overdraft{holder: h, base: old.committed() - int64(old.Promised+old.Expected), grantedAt: lp.now}, true
		l.overdrawn.Store(u.committed())
	}
	repaid := h.overdraws && !l.keepsOverdraft(h)
	l.mu.Unlock()
	if h.overdraws = h.overdraws && !repaid; repaid {
		lp.Publish()
	} else {
		lp.publishIfDue()
	}
}

// Large reports whether the client holds Unit bytes or more.
func (h *Holder) Large() bool { return h.listed }

// Evicted reports whether the client must be disconnected. That is final.
func (h *Holder) Evicted() bool { return h.evicted.Load() }

// Release removes the client's charges, and its place in the queue.
func (h *Holder) Release() {
	h.Cancel()
	h.Set(Usage{})
}
