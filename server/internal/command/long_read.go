package command

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// IsLongRead reports whether the call is an MGET with too many keys for an event loop. Its client waits for its reply.
func (r *Row) IsLongRead(args [][]byte) bool {
	return len(args) > offloadThreshold && r.Op == OpMget && r.Split == SplitKeys
}

// LongRead is an atomic MGET of very many keys. A worker copies the values slot by slot. Then the event loop takes all
// latches, and reads only those slots again that have changed since.
type LongRead struct {
	slots [store.Slots]*slotRead
	bytes int // of all values
}

type slotRead struct {
	keys   []int32 // positions among the arguments
	values []byte  // their encoded values
	stamp  Stamp
	valid  bool // values is complete as of stamp
	seen   int  // keys that count as accessed already
}

// Work reads the keys of c.Args on a worker. It returns false if one is not in c.Owned, or the values are too large.
func (l *LongRead) Work(c *Ctx) bool {
	c.latches, _ = c.lockSet(c.Row)
	for i, slot := range c.latchedSlots {
		if l.slots[slot] == nil {
			if !c.Owned(slot) {
				return false
			}
			l.slots[slot] = new(slotRead)
		}
		l.slots[slot].keys = append(l.slots[slot].keys, int32(i+1))
	}
	ok := true
	for range 1 + MaxJobAttempts { // each pass is shorter, and so leaves fewer changed slots
		for slot := uint16(0); slot < store.Slots && ok; slot++ {
			c.KS.LockSlot(slot)
			ok = l.refresh(c, slot, true) && growBudget(c, 2*l.bytes+len(c.Args)*elementOverhead)
			c.KS.UnlockSlot(slot)
		}
	}
	return ok
}

// Validate brings all values up to date at once, on the event loop. It returns false if a slot is unavailable.
func (l *LongRead) Validate(c *Ctx) bool {
	c.KS.Lock(c.latches)
	defer c.KS.Unlock(c.latches)
	for slot := range uint16(store.Slots) {
		if s := l.slots[slot]; s != nil && (!c.Owned(slot) || !l.refresh(c, slot, false) || !s.valid) {
			return false
		}
	}
	return true
}

// refresh reads a slot under its latch, unless it is unchanged. It returns false if the reply gets too long.
func (l *LongRead) refresh(c *Ctx, slot uint16, worker bool) bool {
	s := l.slots[slot]
	if s == nil || s.valid && s.stamp == c.StampOf(slot) && !c.KS.IsTxnLocked(slot) {
		return true
	}
	out, others := resp.Writer{B: s.values[:0], Proto: c.Out.Proto}, l.bytes-len(s.values)
	s.stamp, s.valid = c.StampOf(slot), false
	for n, at := range s.keys {
		if worker && n%sliceElements == sliceElements-1 {
			c.KS.Unlocked(c.KS.SetOf(slot), func() { out.B = longcopy.GrowAhead(out.B) })
		}
		if c.KS.IsTxnLocked(slot) {
			return true
		}
		r := c.KS.Ref(slot, c.DB, c.Args[at])
		it := c.KS.Lookup(r, c.Now, store.Expired)
		if worker && it.Exists() && it.ExpireAt() != 0 && it.ExpireAt() < c.Now {
			return true // only the event loop may delete it
		}
		if n == s.seen {
			it, s.seen = c.lookupRead(r), n+1
		} else {
			it = c.KS.Lookup(r, c.Now, 0)
		}
		if !it.Exists() || it.Type() != store.TypeString {
			out.Null()
		} else if out.Bulk(it.Value()); c.Table.IsLongReply(others + len(out.B)) {
			return false
		}
	}
	s.values, s.valid, l.bytes = out.B, true, others+len(out.B)
	return true
}

// Finish writes the reply, on any goroutine.
func (l *LongRead) Finish(c *Ctx) {
	const header = 16
	c.Out.B = longcopy.Alloc(header + l.bytes)
	c.Out.Array(len(c.latchedSlots))
	for _, slot := range c.latchedSlots {
		s := l.slots[slot]
		n, _, _ := resp.ReplyLen(s.values)
		c.Out.Raw(s.values[:n])
		s.values = s.values[n:]
	}
}
