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
	Tail      []Entry // unapplied entries: the in-doubt prepare record, and the effects after it
}

// StateStorage preallocates a [SlotState] for the common case of one prepare record and one outcome.
type StateStorage struct {
	tail     [1]Entry
	outcomes [1]pair[ID, Outcome]
}

// State returns an empty SlotState that uses this storage.
func (ss *StateStorage) State() SlotState {
	return SlotState{Tail: ss.tail[:0], Outcomes: Outcomes{smallMap[ID, Outcome]{list: ss.outcomes[:0]}}}
}

// ErrMissingPrepare means that an outcome refers to a prepare record that the replica lacks. It needs a full sync.
var ErrMissingPrepare = errors.New("the replica lacks a prepare record")

// errMissingOutcome reports a second undecided prepare record. A primary locks no slot that is in doubt.
var errMissingOutcome = errors.New("the replica lacks the outcome of a prepare record")

// Receive processes the next log entry, and calls apply with the effects that become due. t is nil for plain writes.
func (st *SlotState) Receive(e Entry, apply func(data []byte, t *Txn)) error {
	switch e.Kind {
	case EntryEffects:
		if len(st.Tail) > 0 {
			st.Tail = append(st.Tail, e)
			return nil
		}
		apply(e.Data, nil)
	case EntryPrepare:
		if len(st.Tail) > 0 {
			return errMissingOutcome
		}
		st.Tail = append(st.Tail, e)
	case EntryCommit, EntryAbort:
		committed := e.Kind == EntryCommit
		switch {
		case len(st.Tail) > 0 && st.Tail[0].Txn.ID == e.Txn.ID:
			st.decide(committed, apply)
		case committed || e.Undo:
			return ErrMissingPrepare
		default:
			st.setOutcome(e.Txn, false)
		}
	case EntryForget:
		st.Outcomes.byID.delete(e.Txn.ID)
	case EntryReset:
		*st = SlotState{ResetTerm: e.Term}
	}
	return nil
}

func (st *SlotState) setOutcome(t *Txn, committed bool) {
	st.Outcomes.byID.put(t.ID, Outcome{t, committed})
}

// decide records the outcome of the prepare record, and applies or discards the tail.
func (st *SlotState) decide(committed bool, apply func(data []byte, t *Txn)) {
	st.setOutcome(st.Tail[0].Txn, committed)
	if committed {
		for _, e := range st.Tail {
			apply(e.Data, e.Txn)
		}
	}
	st.Tail = emptied(st.Tail)
}

// Clone returns an independent copy.
func (st *SlotState) Clone() SlotState {
	return SlotState{st.ResetTerm, st.Outcomes.Clone(), slices.Clone(st.Tail)}
}

// Empty reports whether no transaction state remains. Only then may a slot without keys move without a full sync.
func (st *SlotState) Empty() bool { return st.Outcomes.Len() == 0 && len(st.Tail) == 0 }
