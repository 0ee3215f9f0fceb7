package command

import (
	"bytes"
	"math"
	"sort"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Replies in steps.
//
// To reply a million elements takes hundreds of milliseconds, and a copy for a worker would take as long. So a handler
// that finds so many leaves the reply open. It is written some elements at a time, and the loop serves others in between.
// That works as long as the key does not change. The loop makes sure that later writes of the same client wait until the
// reply is whole.

// stepElements is how many elements a step has: less than a millisecond of work.
const stepElements = 1 << 9

// replyInSteps reports whether a reply over some of all elements of the key at argument 1 is written in steps. Then write
// is called until it has written the last element. The Ctx that write gets is not that of the run.
func replyInSteps(c *Ctx, some, all int, write func(c *Ctx, it store.Item) (done bool)) bool {
	if !longEnough(c, some) || c.StampOf == nil || c.Request.Origin != 0 {
		return false
	}
	r := c.ref(1)
	it := c.KS.Lookup(r, c.Now, store.Expired)
	const perElement = 16 // bytes that a reply has besides an element's text, at most as a rule
	size := int(float64(it.Size())/float64(all)*float64(some)) + perElement*some
	tooLong := some > all && size > randomBytes // it is to be refused before it has taken memory, and not only once it has room for all
	if tooLong || !HasPieces(it, true) || !takeSteps(c, int64(size)) {
		return false
	}
	r.Key = bytes.Clone(r.Key)
	rest := &Rest{room: int64(size), since: stampKeys(c, false)}
	c.rest = rest
	c.rest.step = func(c *Ctx) (done, ok bool) {
		c.KS.LockSlot(r.Slot)
		defer c.KS.UnlockSlot(r.Slot)
		it := c.KS.Lookup(r, c.Now, store.Expired)
		if !rest.since.holds(c) || !it.Exists() || c.KS.IsTaken(r.Slot) {
			return false, false
		}
		if c.Out.B == nil { // else it would grow in large steps
			c.Out.B = longcopy.Room(size)
		}
		return write(c, it), true
	}
	return true
}

// takeSteps reserves a place and memory for a reply in steps, or returns false.
func takeSteps(c *Ctx, room int64) bool {
	c.wantsSteps = true
	defer func() { c.wantsSteps = false }()
	return c.Beside(room)
}

// WantsSteps tells Beside whether it is asked for a reply in steps, and not for a worker.
func (c *Ctx) WantsSteps() bool { return c.wantsSteps }

// InSteps reports whether the run has left its reply, which Step goes on with.
func (r *Rest) InSteps() bool { return r.step != nil }

// Step writes some more of the reply to c.Out, and reports whether that was the last. If the key has changed since the
// run, or its slot is taken, ok is false, and what there is of the reply must be thrown away.
func (r *Rest) Step(c *Ctx) (done, ok bool) { return r.step(c) }

// End is called when no step follows. The caller holds no lock.
func (r *Rest) End(c *Ctx) { r.since.end(c.KS) }

// HoldRoom makes c responsible for the memory of the Workroom that the rest has; c gives it back with LeaveRoom.
func (r *Rest) HoldRoom(c *Ctx) { c.room = r.room }

// What of a hash is replied.
type hashPart uint8

const (
	hashFields hashPart = 1 << iota
	hashValues
)

// hashInSteps is replyInSteps of a hash. One with fields that expire is replied at once: they may do so meanwhile.
func hashInSteps(c *Ctx, h *store.Hash, what hashPart) bool {
	n := h.Len()
	if n < besideElements || h.Volatile() > 0 {
		return false
	}
	var from uint64
	return replyInSteps(c, n, n, func(c *Ctx, it store.Item) (done bool) {
		switch {
		case from > 0:
		case what == hashFields|hashValues:
			c.Out.Map(n)
		default:
			c.Out.Array(n)
		}
		h := it.Hash()
		from, done = h.ScanExpiry(from, stepElements, func(field, val store.Element, _ int64) {
			if what&hashFields != 0 {
				c.element(field)
			}
			if what&hashValues != 0 {
				c.element(val)
			}
		})
		return done
	})
}

// setInSteps is replyInSteps of a set.
func setInSteps(c *Ctx, n int) bool {
	if n < besideElements {
		return false
	}
	var from uint64
	return replyInSteps(c, n, n, func(c *Ctx, it store.Item) (done bool) {
		if from == 0 {
			c.Out.Set(n)
		}
		m := store.MembersOf(it)
		from, done = m.Scan(from, stepElements, c.element)
		return done
	})
}

// listInSteps is replyInSteps of n elements of a list.
func listInSteps(c *Ctx, l *store.List, first, n int) bool {
	if n < besideElements {
		return false
	}
	at := 0
	return replyInSteps(c, n, l.Len(), func(c *Ctx, it store.Item) bool {
		if at == 0 {
			c.Out.Array(n)
		}
		l, some := store.ListOf(it), min(stepElements, n-at)
		replyElements(c, &l, first+at, some)
		at += some
		return at == n
	})
}

// rangeInSteps is replyInSteps of n members of a sorted set, of which rank is the lowest.
func rangeInSteps(c *Ctx, s *store.Scores, rank, n int, reverse, withScores bool) bool {
	if n < besideElements {
		return false
	}
	at := 0
	return replyInSteps(c, n, s.Len(), func(c *Ctx, it store.Item) bool {
		if at == 0 {
			rangeHeader(c, n, withScores)
		}
		s, some := store.ScoresOf(it), min(stepElements, n-at)
		from := rank + at
		if reverse {
			from = rank + n - at - some
		}
		rangeMembers(c, &s, from, some, reverse, withScores)
		at += some
		return at == n
	})
}

// streamInSteps is replyInSteps of the entries of an interval, count at most (0 = all).
func streamInSteps(c *Ctx, s *store.Stream, lo, hi store.StreamID, count int64, rev bool) bool {
	if s.Len() < besideElements || count > 0 && count < besideElements {
		return false
	}
	most := between(s, lo, hi, math.MaxInt)
	if count > 0 {
		most = int(min(int64(most), count))
	}
	if most < besideElements {
		return false
	}
	n, from, to := 0, lo, hi
	return replyInSteps(c, most, s.Len(), func(c *Ctx, it store.Item) (done bool) {
		entries := asStream(it).Iter(from, to, rev)
		for some := 0; some < stepElements && !done; some++ {
			if done = !entries.Next(); !done {
				streamEntry(c, &entries)
				n++
				done = int64(n) == count
			}
		}
		more := false
		switch {
		case done:
		case rev:
			to, more = entries.ID().Prev()
		default:
			from, more = entries.ID().Next()
		}
		if !more {
			c.Out.InsertArray(0, n)
		}
		return !more
	})
}

// between is how many entries a stream has from lo to hi, and in the nodes of these: about a hundred more. It counts until there are enough.
func between(s *store.Stream, lo, hi store.StreamID, enough int) (n int) {
	first := sort.Search(s.Nodes(), func(i int) bool {
		id, _ := s.Node(i)
		return lo.Less(id)
	})
	for i := max(0, first-1); i < s.Nodes() && n < enough; i++ {
		if id, _ := s.Node(i); hi.Less(id) {
			break
		}
		n += s.NodeLive(i)
	}
	return n
}
