package txn

import (
	"errors"
	"iter"
	"slices"
)

// Outcome says whether a transaction committed or aborted.
type Outcome struct {
	Txn       *Txn
	Committed bool
}

// Outcomes is the set of outcomes that a slot retains. The zero value is empty.
type Outcomes struct{ byID smallMap[ID, Outcome] }

// Len returns the number of outcomes.
func (o *Outcomes) Len() int { return o.byID.len() }

// Get returns the outcome of a transaction, or the zero value.
func (o *Outcomes) Get(id ID) Outcome { return o.byID.get(id) }

// All iterates over the outcomes in unspecified order.
func (o *Outcomes) All() iter.Seq[Outcome] {
	return func(yield func(Outcome) bool) {
		for _, e := range o.byID.list {
			if !yield(e.value) {
				return
			}
		}
	}
}

// Clone returns an independent copy.
func (o *Outcomes) Clone() Outcomes { return Outcomes{o.byID.clone()} }

// SlotState is the replicated transaction state of a slot. It depends only on the slot's log, so replicas at equal
// positions have equal states. The zero value belongs to an empty slot.
type SlotState struct {
	ResetTerm uint64 // term in which the slot last restarted empty after data loss
	Outcomes  Outcomes
	Tail      []Entry // unapplied entries, from the first in-doubt prepare record on
}

// StateStorage preallocates a [SlotState] for the common case of one prepare record and one outcome.
type StateStorage struct {
	tail     [1]Entry
	outcomes [1]pair[ID, Outcome]
}

// State returns an empty SlotState that uses this storage.
func (r *StateStorage) State() SlotState {
	return SlotState{Tail: r.tail[:0], Outcomes: Outcomes{smallMap[ID, Outcome]{list: r.outcomes[:0]}}}
}

// ErrMissingPrepare means that an outcome refers to a prepare record that the replica lacks. It needs a full sync.
var ErrMissingPrepare = errors.New("txn: the replica lacks a prepare record")

// Receive processes the next log entry, and calls apply with the effects that become due. t is nil for plain writes.
func (c *SlotState) Receive(e Entry, apply func(data []byte, t *Txn)) error {
	switch e.Kind {
	case EntryEffects:
		if len(c.Tail) > 0 {
			c.Tail = append(c.Tail, e)
			return nil
		}
		apply(e.Data, nil)
	case EntryPrepare:
		c.Tail = append(c.Tail, e)
	case EntryCommit:
		if len(c.Tail) == 0 || c.Tail[0].Txn.ID != e.Txn.ID {
			return ErrMissingPrepare
		}
		c.setOutcome(c.Tail[0].Txn, true)
		c.applyFirst(apply)
	case EntryAbort:
		at := slices.IndexFunc(c.Tail, func(x Entry) bool { return x.Kind == EntryPrepare && x.Txn.ID == e.Txn.ID })
		if at < 0 && e.Undo {
			return ErrMissingPrepare
		}
		c.setOutcome(e.Txn, false)
		if at >= 0 {
			for _, x := range c.Tail[at:] {
				if x.Kind == EntryPrepare {
					c.setOutcome(x.Txn, false)
				}
			}
			c.Tail = slices.Delete(c.Tail, at, len(c.Tail))
		}
	case EntryForget:
		c.Outcomes.byID.delete(e.Txn.ID)
	case EntryReset:
		*c = SlotState{ResetTerm: e.Term}
	}
	return nil
}

func (c *SlotState) setOutcome(t *Txn, committed bool) {
	c.Outcomes.byID.put(t.ID, Outcome{t, committed})
}

// applyFirst applies the first prepare record, and the effects up to the next one.
func (c *SlotState) applyFirst(apply func(data []byte, t *Txn)) {
	n := 0
	for n == 0 || n < len(c.Tail) && c.Tail[n].Kind != EntryPrepare {
		apply(c.Tail[n].Data, c.Tail[n].Txn)
		n++
	}
	c.Tail = slices.Delete(c.Tail, 0, n)
}

// Clone returns an independent copy.
func (c *SlotState) Clone() SlotState {
	return SlotState{c.ResetTerm, c.Outcomes.Clone(), slices.Clone(c.Tail)}
}

// Empty reports whether no transaction state remains. Only then may a slot without keys move without a full sync.
func (c *SlotState) Empty() bool { return c.Outcomes.Len() == 0 && len(c.Tail) == 0 }
