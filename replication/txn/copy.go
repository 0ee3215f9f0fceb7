package txn

import (
	"errors"
	"iter"
	"slices"
)

// Outcome is what became of a transaction.
type Outcome struct {
	Txn    *Txn
	Exists bool
}

// Outcomes are those that a slot keeps. The zero value is empty.
type Outcomes struct{ of few[ID, Outcome] }

// Len is how many there are.
func (o *Outcomes) Len() int { return o.of.len() }

// Of is that of a transaction, or the zero value.
func (o *Outcomes) Of(id ID) Outcome { return o.of.get(id) }

// All goes through them, in no order.
func (o *Outcomes) All() iter.Seq[Outcome] {
	return func(yield func(Outcome) bool) {
		for _, e := range o.of.list {
			if !yield(e.value) {
				return
			}
		}
	}
}

// Clone is a copy that changes by itself.
func (o *Outcomes) Clone() Outcomes { return Outcomes{o.of.clone()} }

// Copy is what a slot's copy has besides its keys. It follows from the slot's log alone, so copies at equal positions are
// equal in this, too. A replica keeps a part unapplied until it is told that the transaction exists, and with it all that
// follows in the slot. The zero value is that of an empty slot.
type Copy struct {
	Born     uint64 // the term in which the slot last began anew, empty
	Outcomes Outcomes
	Tail     []Entry // from the first undecided part on
}

// Room is memory for a [Copy] with one part and one outcome, which is the most that a slot has as a rule.
type Room struct {
	tail     [1]Entry
	outcomes [1]pair[ID, Outcome]
}

// Copy is an empty one that uses the room.
func (r *Room) Copy() Copy {
	return Copy{Tail: r.tail[:0], Outcomes: Outcomes{few[ID, Outcome]{list: r.outcomes[:0]}}}
}

// ErrLost says that an entry is about a part that the copy does not have. It needs a full sync.
var ErrLost = errors.New("txn: the copy lacks a part of a transaction")

// Receive follows the log by one entry. apply is called with what changes the keys; t is nil outside of transactions.
func (c *Copy) Receive(e Entry, apply func(data []byte, t *Txn)) error {
	switch e.Kind {
	case Effects:
		if len(c.Tail) > 0 {
			c.Tail = append(c.Tail, e)
			return nil
		}
		apply(e.Data, nil)
	case Part:
		c.Tail = append(c.Tail, e)
	case Exists:
		if len(c.Tail) == 0 || c.Tail[0].Txn.ID != e.Txn.ID {
			return ErrLost
		}
		c.note(c.Tail[0].Txn, true)
		c.applyFirst(apply)
	case Never:
		at := slices.IndexFunc(c.Tail, func(x Entry) bool { return x.Kind == Part && x.Txn.ID == e.Txn.ID })
		if at < 0 && e.Undo {
			return ErrLost
		}
		c.note(e.Txn, false)
		if at >= 0 {
			for _, x := range c.Tail[at:] {
				if x.Kind == Part {
					c.note(x.Txn, false)
				}
			}
			c.Tail = slices.Delete(c.Tail, at, len(c.Tail))
		}
	case Forget:
		c.Outcomes.of.delete(e.Txn.ID)
	case Begun:
		*c = Copy{Born: e.Term}
	}
	return nil
}

func (c *Copy) note(t *Txn, exists bool) { c.Outcomes.of.put(t.ID, Outcome{t, exists}) }

// applyFirst applies the first part, and what follows up to the next one.
func (c *Copy) applyFirst(apply func(data []byte, t *Txn)) {
	n := 0
	for n == 0 || n < len(c.Tail) && c.Tail[n].Kind != Part {
		apply(c.Tail[n].Data, c.Tail[n].Txn)
		n++
	}
	c.Tail = slices.Delete(c.Tail, 0, n)
}

// Clone is a copy that changes by itself.
func (c *Copy) Clone() Copy {
	return Copy{c.Born, c.Outcomes.Clone(), slices.Clone(c.Tail)}
}

// Plain reports whether nothing is left of transactions. An empty slot may move without its copy only then.
func (c *Copy) Plain() bool { return c.Outcomes.Len() == 0 && len(c.Tail) == 0 }
