package command

import (
	"math"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// IsLongRead reports whether the call is an MGET with too many keys for an event loop. Its client waits for its reply.
func (r *Row) IsLongRead(args [][]byte) bool {
	return r.isLongRead(len(args))
}

func (r *Row) isLongRead(args int) bool {
	return args > OffloadThreshold && r.Op == OpMget && r.Split == SplitKeys
}

// LongReadRow returns the row of an encoded request if it is a long read, or else nil. It parses only the name.
func (t *Table) LongReadRow(raw []byte) *Row {
	n, rest, _ := resp.ParseArray(raw)
	name, _, _ := resp.CutArg(rest)
	if row := t.Lookup([][]byte{name}); row != nil && row.isLongRead(n) {
		return row
	}
	return nil
}

// MaxLongReadArgs limits the arguments of a long read, including its name.
const MaxLongReadArgs = 1 << 22

// LongRead is an MGET of very many keys. A worker copies the values slot by slot. Then the event loop takes all
// latches, and reads only those slots again that have changed since. It holds no pointer per key, which the garbage
// collector would have to trace.
//
// An MGET is atomic only per slot. So a slot that is locked by then keeps its copy, and the keys of slots without one,
// or that have moved, are read by another request. Rejected: waiting until no slot is locked, which may never happen.
type LongRead struct {
	raw   []byte   // the request
	order []uint16 // the slot of each key
	slots [store.Slots]*slotRead
	bytes int // of all values

	Missing int    // set by Validate: the number of keys without a value
	Rest    []byte // for Finish: the reply to AppendMissing's request for all of them

	Needs int64 // set if Work has run out of budget: the bytes with which to try again

	NoMemory bool // the values and the reply do not both fit into the node's free memory
}

type slotRead struct {
	keys   []int32 // offsets in the request
	values []byte  // their encoded values
	stamp  Stamp
	valid  bool // values is complete as of stamp
	locked bool // the slot was locked at the last look
	seen   int  // keys that count as accessed already
}

// index groups the keys by slot. For the statistics, c gets all slots, but only the first OffloadThreshold arguments.
func (l *LongRead) index(c *Ctx) bool {
	n, rest, _ := resp.ParseArray(l.raw)
	name, rest, ok := resp.CutArg(rest)
	if !ok || n < 2 || n > MaxLongReadArgs || len(l.raw) > math.MaxInt32 {
		return false
	}
	l.order, c.Args, c.latches, c.latchedSlots = make([]uint16, n-1), [][]byte{name}, 0, nil
	for i := range l.order {
		key, after, ok := resp.CutArg(rest)
		slot := c.SlotOf(key)
		if !ok {
			return false
		}
		if i < OffloadThreshold {
			c.Args = append(c.Args, key)
		}
		if i < OffloadThreshold || l.slots[slot] == nil {
			c.latches, c.latchedSlots = c.latches|c.KS.SetOf(slot), append(c.latchedSlots, slot)
		}
		if l.slots[slot] == nil {
			l.slots[slot] = new(slotRead)
		}
		l.slots[slot].keys = append(l.slots[slot].keys, int32(len(l.raw)-len(rest)))
		l.order[i], rest = slot, after
	}
	return len(rest) == 0
}

// longReadPasses is how often a worker visits the slots. Each pass is shorter, and so leaves fewer changed slots.
const longReadPasses = 3

// Work reads the keys of the request raw on a worker. It returns false if raw is malformed, the values are too large,
// or the budget is exhausted.
func (l *LongRead) Work(c *Ctx, raw []byte) bool {
	l.raw = raw
	ok := l.index(c)
	for range longReadPasses {
		for slot := uint16(0); slot < store.Slots && ok; slot++ {
			c.KS.LockSlot(slot)
			ok = l.refresh(c, slot, true)
			c.KS.UnlockSlot(slot)
			if held := 2*l.bytes + 2*len(raw); ok && !growBudget(c, held) {
				ok, l.Needs = false, 2*int64(held)
			}
		}
	}
	return ok
}

// Validate brings the values up to date at once, on the event loop. With atomic, a locked slot counts as missing even
// if it has a copy. Validate returns false if the values are too large.
func (l *LongRead) Validate(c *Ctx, atomic bool) bool {
	c.KS.Lock(c.latches)
	defer c.KS.Unlock(c.latches)
	l.Missing = 0
	for slot := range uint16(store.Slots) {
		s := l.slots[slot]
		if s == nil {
			continue
		}
		skipped := s.locked && !s.valid // reading it now could be all the work
		if !skipped && !l.refresh(c, slot, false) {
			return false
		}
		mayChange := atomic && c.KS.IsTxnLocked(slot)
		if s.valid = s.valid && c.Owned(slot) && !mayChange; !s.valid {
			l.Missing += len(s.keys)
		}
	}
	return true
}

// AppendMissing appends an MGET of the first n missing keys, in the order of their slots.
func (l *LongRead) AppendMissing(dst []byte, n int) []byte {
	w := resp.Writer{B: dst}
	w.Array(1 + n)
	w.Bulk([]byte("MGET"))
	for _, s := range &l.slots {
		for i := 0; s != nil && !s.valid && i < len(s.keys) && n > 0; i, n = i+1, n-1 {
			key, _, _ := resp.CutArg(l.raw[s.keys[i]:])
			w.Bulk(key)
		}
	}
	return w.B
}

// refresh reads a slot under its latch, unless it is unchanged or unavailable. It returns false if the reply gets too
// long.
func (l *LongRead) refresh(c *Ctx, slot uint16, worker bool) bool {
	s := l.slots[slot]
	if s == nil || !c.Owned(slot) {
		return true
	}
	if s.locked = c.KS.IsTxnLocked(slot); s.locked || s.valid && s.stamp == c.StampOf(slot) {
		return true
	}
	out, others := resp.Writer{B: s.values[:0], Proto: c.Out.Proto}, l.bytes-len(s.values)
	s.stamp, s.valid = c.StampOf(slot), false
	for n, at := range s.keys {
		if worker && n%sliceElements == sliceElements-1 {
			c.KS.Unlocked(c.KS.SetOf(slot), func() { out.B = longcopy.GrowAhead(out.B) })
		}
		if s.locked = c.KS.IsTxnLocked(slot); s.locked {
			return true
		}
		key, _, _ := resp.CutArg(l.raw[at:])
		r := c.KS.Ref(slot, c.DB, key)
		it := c.KS.Lookup(r, c.Now, store.Expired)
		if worker && it.Exists() && it.ExpireAt() != 0 && it.ExpireAt() < c.KS.ExpiryClock(c.Now) {
			return true // only the event loop may delete it
		}
		if n == s.seen {
			it, s.seen = c.LookupRead(r), n+1
		} else {
			it = c.KS.Lookup(r, c.Now, c.overdueMode())
		}
		if !it.Exists() || it.Type() != store.TypeString {
			out.Null()
			continue
		}
		size := others + len(out.B) + it.Len()
		if l.NoMemory = !c.ReplyFits(2 * size); l.NoMemory || c.Table.IsLongReply(size) {
			return false
		}
		out.Bulk(it.Value())
	}
	s.values, l.bytes = out.B, others+len(out.B)
	s.valid = !worker || s.stamp == c.StampOf(slot) // a worker releases the latch in between
	return true
}

// Finish writes the reply, on any goroutine.
func (l *LongRead) Finish(c *Ctx) {
	const header = 16
	_, rest, _ := resp.ParseArray(l.Rest)
	for _, s := range &l.slots {
		if s != nil && !s.valid {
			s.values = rest
			for range s.keys {
				_, rest = resp.CutReply(rest)
			}
		}
	}
	c.Out.B = longcopy.Alloc(header + l.bytes + len(l.Rest))
	c.Out.Array(len(l.order))
	for _, slot := range l.order {
		s := l.slots[slot]
		n, _, _ := resp.ReplyLen(s.values)
		c.Out.Raw(s.values[:n])
		s.values = s.values[n:]
	}
}
