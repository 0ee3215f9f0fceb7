package replication

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// slotTxnState is a slot's state of distributed transactions (package txn). It is allocated only while not empty.
//
// The primary applies a transaction's changes at once, but withholds them until it sends the prepare record. Replicas
// buffer the record until its outcome arrives. So a current or former primary with uncommitted changes matches no
// replica, whatever its position.
type slotTxnState struct {
	txn.SlotState // its ResetTerm is unused: txnTable.resetTerm has it

	bytes       int  // size of the effects in SlotState.Tail
	counted     int  // its part of txnTable.heldKB
	primary     bool // this node has applied SlotState.Tail as primary, so its entries have no data
	withholding bool // a transaction has locked the slot, and its effects are withheld
	changed     bool // at least one effect was withheld
	busy        bool // mirrors the bit in txnTable.busy

	prepared  []byte // on a primary: the effects of SlotState.Tail
	suspended bool   // they are rolled back until the outcome; see Positions.Suspend
	deposed   bool   // the slot was in doubt when this node lost it, and needs a full sync

	storage txn.StateStorage
}

var txnStatePool = sync.Pool{New: func() any {
	t := new(slotTxnState)
	t.SlotState = t.storage.State()
	return t
}}

// txnTable is the transaction state that Positions keeps across slots.
type txnTable struct {
	busy      [ring.Slots / 64]atomic.Uint64 // bitmap of slots that are locked or in doubt
	tails     atomic.Int64                   // total size of all SlotState.Tails that this node buffers as a replica
	heldKB    atomic.Int64                   // also those of which it is the primary; small ones cost no atomic write
	resetTerm [ring.Slots]uint64             // by slot: term in which it last restarted empty after data loss
}

const (
	// maxTails limits a node's buffered entries in bytes. A slot that would exceed it gets a full sync. A single
	// prepare record is always accepted.
	maxTails = MaxGroup
	// tailEntry is the approximate overhead of a buffered entry in bytes.
	tailEntry = 128
)

var errTails = errors.New("the buffer for in-doubt transactions is full")

// Withheld is returned by [Positions.Next] for an effect that must not be sent. See [Positions.Withhold].
const Withheld = math.MaxUint32

// Withhold marks a slot as locked by a transaction. Its effects are neither counted nor sent until Release, or until
// Append gets a prepare record or its outcome.
func (p *Positions) Withhold(slot uint16) {
	t := p.ensureTxnState(slot)
	t.primary, t.withholding, t.changed = true, true, false
	p.txnStateChanged(slot)
}

// Release ends Withhold after a rollback.
func (p *Positions) Release(slot uint16) {
	s := &p.slots[slot]
	s.uncounted++
	if s.txnState != nil {
		s.txnState.withholding, s.txnState.changed = false, false
		p.txnStateChanged(slot)
	}
}

// Append counts an entry that this node logs as primary. It must precede [Sender.AppendEntry]. followed is as for Next.
// applied is how many bytes of effects the entry makes a replica apply.
func (p *Positions) Append(slot uint16, term uint64, e txn.Entry) (followed uint32, applied int) {
	t := p.ensureTxnState(slot)
	t.primary = true
	// A commit or abort also ends Withhold, since a promoted replica inherits the prepare record and never appends it.
	if e.Kind == txn.EntryPrepare || e.Kind == txn.EntryCommit || e.Undo {
		t.withholding, t.changed = false, false
	}
	switch e.Kind {
	case txn.EntryPrepare:
		t.bytes, t.prepared = t.bytes+len(e.Data), e.Data
	case txn.EntryCommit:
		applied = t.bytes
	default:
	}
	e.Data = nil
	_ = t.Receive(e, func([]byte, *txn.Txn) {}) // replicas hit the same error, and report it
	if len(t.Tail) == 0 {
		t.bytes, t.prepared, t.suspended = 0, nil, false
	}
	p.txnStateChanged(slot)
	return p.advance(slot, term), applied
}

// Promote returns a slot's transaction state when this node becomes its primary. The caller must apply the tail.
// resetTerm is the new term if the slot restarts empty, and otherwise 0.
func (p *Positions) Promote(slot uint16, resetTerm uint64) txn.SlotState {
	if resetTerm != 0 {
		p.SetResetTerm(slot, resetTerm)
	}
	c := txn.SlotState{ResetTerm: p.txn.resetTerm[slot]}
	s := &p.slots[slot]
	t := s.txnState
	if t == nil {
		return c
	}
	s.uncounted++
	c.Outcomes, c.Tail = t.Outcomes.Clone(), slices.Clone(t.Tail)
	if !t.primary {
		p.txn.tails.Add(-int64(t.bytes))
	}
	t.primary, t.withholding, t.changed, t.deposed, t.Tail = true, false, false, false, nil
	for _, e := range c.Tail {
		if e.Kind != txn.EntryPrepare {
			t.prepared = longcopy.Append(t.prepared, e.Data)
			continue
		}
		t.prepared, e.Data = slices.Clip(e.Data), nil
		t.Tail = append(t.Tail, e)
	}
	p.txnStateChanged(slot)
	return c
}

// Suspend reports whether this node is the primary of a slot in doubt, and has applied its prepare record. The caller
// must then roll the keys back. Like on a replica, they match the records again, so a snapshot can copy them.
func (p *Positions) Suspend(slot uint16) bool {
	t := p.slots[slot].txnState
	if t == nil || !t.primary || len(t.Tail) == 0 || t.suspended {
		return false
	}
	// An effect that was too long for a frame could not be applied again.
	t.suspended = EachEffect(t.prepared, func(int, [][]byte, writeid.ID, []byte) error { return nil }) == nil
	p.slots[slot].uncounted++
	return t.suspended
}

// Resume ends Suspend, and returns the effects that the caller must apply again, if any.
func (p *Positions) Resume(slot uint16) []byte {
	t := p.slots[slot].txnState
	if t == nil || !t.suspended {
		return nil
	}
	t.suspended = false
	return t.prepared
}

// MatchesRecords reports whether a slot's keys have no changes that may be rolled back.
func (p *Positions) MatchesRecords(slot uint16) bool {
	return !p.hasUncommitted(slot) || p.slots[slot].txnState.suspended
}

// ResetTerm returns the term in which a slot last restarted empty, or 0.
func (p *Positions) ResetTerm(slot uint16) uint64 { return p.txn.resetTerm[slot] }

// SetResetTerm records that a slot restarted empty in a term.
func (p *Positions) SetResetTerm(slot uint16, term uint64) {
	if p.txn.resetTerm[slot] != term {
		p.txn.resetTerm[slot] = term
		p.RecordEntry(slot, &txn.Entry{Kind: txn.EntryReset, Term: term}, nil)
	}
}

// Demote records that this node is no longer the slot's primary. A suspended slot buffers its prepare record like a
// replica, so it stays a whole copy. If the keys have uncommitted changes, Demote returns the result of Invalidate.
func (p *Positions) Demote(slot uint16) (followed uint32) {
	t := p.slots[slot].txnState
	if t == nil || !t.primary || p.becomeReplica(slot) { // the slot may already follow its new primary
		return 0
	}
	if t.suspended {
		t.Tail[0].Data, t.bytes = t.prepared, len(t.prepared)+tailEntry
		p.txn.tails.Add(int64(t.bytes))
		t.primary, t.withholding, t.changed, t.suspended = false, false, false, false
		t.prepared, t.deposed = nil, true
		return 0
	}
	p.dropTxnState(slot)
	return p.Invalidate(slot)
}

// Busy reports whether the slot is locked by a transaction or in doubt. It takes no lock.
func (p *Positions) Busy(slot uint16) bool {
	return p.txn.busy[slot/64].Load()>>(slot%64)&1 == 1
}

// InDoubtBytes returns about how many bytes of effects wait for the outcome of a transaction. It takes no lock.
func (p *Positions) InDoubtBytes() int64 { return p.txn.heldKB.Load() << 10 }

// NoTxnState reports whether the slot has no transaction state, not even an outcome.
func (p *Positions) NoTxnState(slot uint16) bool { return p.slots[slot].txnState == nil }

// Uncounted returns a counter of the slot's changes that its position does not reflect.
func (p *Positions) Uncounted(slot uint16) uint32 { return p.slots[slot].uncounted }

// becomeReplica lets a slot follow another node's log. It returns false if the slot has uncommitted changes.
func (p *Positions) becomeReplica(slot uint16) bool {
	t := p.slots[slot].txnState
	switch {
	case t == nil:
		return true
	case p.hasUncommitted(slot), t.deposed:
		return false
	}
	t.primary, t.withholding = false, false
	p.txnStateChanged(slot)
	return true
}

// isUnsettled reports whether the slot has withheld effects or is in doubt.
func (p *Positions) isUnsettled(slot uint16) bool {
	t := p.slots[slot].txnState
	return t != nil && (t.changed || len(t.Tail) > 0)
}

// hasUncommitted reports whether the slot's keys have changes that may be rolled back, or are suspended.
func (p *Positions) hasUncommitted(slot uint16) bool {
	t := p.slots[slot].txnState
	return t != nil && t.primary && (t.changed || len(t.Tail) > 0)
}

func (p *Positions) ensureTxnState(slot uint16) *slotTxnState {
	s := &p.slots[slot]
	if s.txnState == nil {
		s.txnState = txnStatePool.Get().(*slotTxnState)
	}
	return s.txnState
}

// txnStateChanged updates the busy bitmap and the held bytes, and frees an empty state. Call it after each change.
func (p *Positions) txnStateChanged(slot uint16) {
	s := &p.slots[slot]
	t := s.txnState
	if busy := t.withholding || len(t.Tail) > 0; busy != t.busy {
		t.busy = busy
		if bit := uint64(1) << (slot % 64); busy {
			p.txn.busy[slot/64].Or(bit)
		} else {
			p.txn.busy[slot/64].And(^bit)
		}
	}
	held := 0
	if len(t.Tail) > 0 {
		held = t.bytes >> 10
	}
	if held != t.counted {
		p.txn.heldKB.Add(int64(held - t.counted))
		t.counted = held
	}
	if !t.busy && t.Outcomes.Len() == 0 {
		s.txnState = nil
		*t = slotTxnState{}
		t.SlotState = t.storage.State()
		txnStatePool.Put(t)
	}
}

func (p *Positions) dropTxnState(slot uint16) {
	t := p.slots[slot].txnState
	if t == nil {
		return
	}
	if !t.primary {
		p.txn.tails.Add(-int64(t.bytes))
	}
	*t = slotTxnState{busy: t.busy, counted: t.counted}
	p.txnStateChanged(slot)
}

// inDoubt reports whether the slot has an undecided prepare record, behind which a replica must buffer effects.
func (p *Positions) inDoubt(slot uint16) bool {
	t := p.slots[slot].txnState
	return t != nil && len(t.Tail) > 0
}

// receive processes an entry on a replica, and appends the entries that can now be applied to due. It retains e.Data,
// which must never change afterwards.
func (p *Positions) receive(slot uint16, e txn.Entry, due []txn.Entry) ([]txn.Entry, error) {
	t := p.ensureTxnState(slot)
	defer p.txnStateChanged(slot)
	size := 0
	if e.Kind == txn.EntryPrepare || e.Kind == txn.EntryEffects {
		size = len(e.Data) + tailEntry
		if all := p.txn.tails.Load(); all > 0 && all+int64(size) > maxTails {
			return nil, errTails
		}
	}
	before := len(t.Tail)
	err := t.Receive(e, func(data []byte, of *txn.Txn) { due = append(due, txn.Entry{Txn: of, Data: data}) })
	if err != nil {
		return nil, err
	}
	if len(t.Tail) < before {
		size = -t.bytes
		for _, e := range t.Tail {
			size += len(e.Data) + tailEntry
		}
	}
	t.bytes += size
	p.txn.tails.Add(int64(size))
	return due, nil
}
