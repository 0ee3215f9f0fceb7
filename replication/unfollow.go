package replication

import (
	"math/bits"
	"sync/atomic"

	"github.com/ringcache/ringcache/ring"
)

// unfollowedSet holds the slots that stopped following a stream because this node changed them. Unless the node was
// promoted, the sender must be notified, since it may have no effect to send that would reveal it. The set is
// lock-free, because slots are added under their latches, which come after the stream's mutex in the lock order.
type unfollowedSet struct {
	any   atomic.Bool
	slots [ring.Slots / 64]atomic.Uint64
}

func (u *unfollowedSet) add(slot uint16) {
	u.slots[slot/64].Or(1 << (slot % 64))
	u.any.Store(true)
}

// drain removes all slots, and calls fn for each.
func (u *unfollowedSet) drain(fn func(slot uint16)) {
	if !u.any.Swap(false) {
		return
	}
	for i := range u.slots {
		for set := u.slots[i].Swap(0); set != 0; set &= set - 1 {
			fn(uint16(i*64 + bits.TrailingZeros64(set)))
		}
	}
}

// Unfollow records that a slot no longer follows the stream number, as returned by [Positions.Next] or
// [Positions.Invalidate]. It ignores 0. The caller must hold the slot's latch.
func (ib *Inbound) Unfollow(number uint32, slot uint16) {
	if list := ib.list.Load(); number != 0 && list != nil && int(number) <= len(*list) {
		(*list)[number-1].unfollowed.add(slot)
	}
}

// HasUnfollowed reports whether ReportUnfollowed has work. It takes no lock.
func (r *Receiver) HasUnfollowed() bool { return r.in != nil && r.in.unfollowed.any.Load() }

// ReportUnfollowed appends a Diverged frame for each slot that stopped following its current primary. The goroutine
// that calls Receive calls it periodically, holding no lock.
func (r *Receiver) ReportUnfollowed(out []byte) []byte {
	if !r.started || !r.HasUnfollowed() {
		return out
	}
	in := r.in
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.mu.generation != r.generation {
		return out
	}
	in.unfollowed.drain(func(slot uint16) {
		f := in.mu.slots.at(slot)
		if f == nil || f.state != followLive && f.state != followSync || !in.accepts(slot, f.term) {
			return
		}
		r.opt.Target.Lock(slot)
		defer r.opt.Target.Unlock(slot)
		if !r.opt.Positions.follows(slot, in.number) {
			out = r.diverge(slot, f, in.mu.offset, out)
		}
	})
	return out
}
