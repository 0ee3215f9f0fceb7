package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Notes are what runs of commands have changed in the slots of a node since they began, so that it can be taken back. The zero value is ready.
//
// A [Ctx] that has Notes adds to them. One goroutine at a time uses them. Each slot with notes needs Undo, Forget or Abandon in the end: until then nobody else may change
// its keys, and what they held before may take memory.
type Notes struct {
	store store.Notes
	news  untold // what subscribers get if it stays
}

// Bytes is how much memory the notes take, about, with the values that were replaced or deleted.
func (n *Notes) Bytes() int { return n.store.Bytes() + n.news.bytes }

// Undo brings the keys of a slot back to what they were, and forgets its notes. Nothing of that is an effect for replicas, and no waiter is served. The caller
// holds the lock of the slot.
func (n *Notes) Undo(c *Ctx, slot uint16) {
	n.store.Undo(slot, c.Now)
	n.news.end(slot, true)
}

// Forget drops the notes of a slot: what has happened to its keys stays. The caller holds the lock of the slot.
func (n *Notes) Forget(slot uint16) {
	n.store.Forget(slot)
	n.news.end(slot, false)
}

// Abandon is Forget for a slot that this node loses before it knows whether the changes stay. Subscribers are told nothing of them. The caller holds the lock of the slot.
func (n *Notes) Abandon(slot uint16) {
	n.store.Forget(slot)
	n.news.end(slot, true)
}

// ofStore returns the part of the notes that the store keeps. Events find the whole by it.
func (n *Notes) ofStore() *store.Notes {
	n.store.Owner = n
	return &n.store
}

// noteKeys notes the keys of a call, if it writes, and returns their shards. What a read removes because it has expired is noted by the store.
// A script's keys are noted by the commands that it calls.
func noteKeys(c *Ctx, row *Row) (set store.LockSet) {
	writes := row.Flags&(Write|MayReplicate) != 0 && !row.Has(publishes) && !row.Has(scripted)
	if row.keyed == keyOne {
		if writes {
			c.Notes.store.Note(c.KS, c.ref(row.FirstKey))
		}
		return c.KS.SetOf(c.Slot)
	}
	pos, _ := row.KeyPositions(c.Args, c.pos[:0]) // an error is replied by the run
	if cap(pos) <= keepPositions {
		c.pos = pos[:0]
	}
	for _, i := range pos {
		r := c.ref(i)
		if writes {
			c.Notes.store.Note(c.KS, r)
		}
		set |= c.KS.SetOf(r.Slot)
	}
	return set
}

// noteKey notes one more key, which the positions of the row's keys do not tell, before it is changed.
func noteKey(c *Ctx, r store.Ref) {
	if c.Notes != nil {
		c.Notes.store.Note(c.KS, r)
	}
}

// changesPart says that a string will be changed in place, or grow, from one position to another: else what takes it back is a copy of a long one.
func changesPart(c *Ctx, it store.Item, from, to int) {
	if c.Notes != nil {
		c.Notes.store.Range(it, from, to)
	}
}

// setNoting has the store know, or not, that a key is changed outside of the handler of a row.
func setNoting(c *Ctx, slot uint16, on bool) {
	if c.Notes == nil {
		return
	}
	n := c.Notes.ofStore()
	if !on {
		n = nil
	}
	c.KS.Noting(c.KS.SetOf(slot), n)
}

// settle is Undo, or Forget, of all slots. The caller holds their locks.
func (n *Notes) settle(c *Ctx, undo bool) {
	n.news.endAll(undo)
	for {
		slot, ok := n.store.Any()
		switch {
		case !ok:
			return
		case undo:
			n.Undo(c, slot)
		default:
			n.Forget(slot)
		}
	}
}
