package replication

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// slotTxnState is a slot's state of distributed transactions (package txn). It is allocated only while not empty.
//
// The primary applies a transaction's changes at once, but withholds them until it sends the prepare record. Replicas
// buffer the record until its outcome arrives. So a current or former primary with uncommitted changes matches no
// replica, whatever its position.
type parts struct {
	txn.Copy // its ResetTerm is unused; see txnTable

	bytes   int  // size of the effects in the tail
	own     bool // this node has applied the tail as primary, so the entries have no data
	held    bool // a transaction has locked the slot, and its effects are withheld
	changed bool // at least one effect was withheld
	busy    bool // mirrors the bit in txnTable.busy

	room txn.Room
}

var unusedParts = sync.Pool{New: func() any {
	t := new(parts)
	t.Copy = t.room.Copy()
	return t
}}

// txnTable is the transaction state that Positions keeps across slots.
type partsOf struct {
	busy  [ring.Slots / 64]atomic.Uint64 // bitmap of slots that are locked or in doubt
	tails atomic.Int64                   // total bytes buffered as a replica
	born  [ring.Slots]uint64             // see txn.SlotState.ResetTerm
}

const (
	// maxTails limits a node's buffered entries in bytes. A slot that would exceed it gets a full sync. A single
	// prepare record is always accepted.
	maxTails = MaxRun
	// tailEntry is the approximate overhead of a buffered entry in bytes.
	tailEntry = 128
)

var errTails = errors.New("replication: the buffer for in-doubt transactions is full")

// Withheld is returned by [Positions.Next] for an effect that must not be sent. See [Positions.Withhold].
const Kept = math.MaxUint32

// Withhold marks a slot as locked by a transaction. Its effects are neither counted nor sent until Release, or until
// Append gets a prepare record or its outcome.
func (p *Positions) Hold(slot uint16) {
	t := p.made(slot)
	t.own, t.held, t.changed = true, true, false
	p.settle(slot)
}

// Release ends Withhold after a rollback.
func (p *Positions) Release(slot uint16) {
	s := &p.slots[slot]
	s.uncounted++
	if s.parts != nil {
		s.parts.held, s.parts.changed = false, false
		p.settle(slot)
	}
}

// Append counts an entry that this node logs as primary. It must precede [Sender.AppendEntry]. followed is as for Next.
// applied is how many bytes of effects the entry makes a replica apply.
func (p *Positions) Append(slot uint16, term uint64, e txn.Entry) (followed uint32, applied int) {
	t := p.made(slot)
	t.own = true
	// An outcome ends Withhold on a promoted replica that found the prepare record in its tail.
	if e.Kind == txn.Part || e.Kind == txn.Exists || e.Undo {
		t.held, t.changed = false, false
	}
	switch e.Kind {
	case txn.Part:
		t.bytes += len(e.Data)
	case txn.Exists:
		applied = t.bytes
	default:
	}
	e.Data = nil
	_ = t.Receive(e, func([]byte, *txn.Txn) {}) // replicas hit the same error, and report it
	if len(t.Tail) == 0 {
		t.bytes = 0
	}
	p.settle(slot)
	return p.count(slot, term), applied
}

// Promote returns a slot's transaction state when this node becomes its primary. The caller must apply the tail.
// resetTerm is the new term if the slot restarts empty, and otherwise 0.
func (p *Positions) Begin(slot uint16, born uint64) txn.Copy {
	if born != 0 {
		p.txn.born[slot] = born
	}
	c := txn.Copy{Born: p.txn.born[slot]}
	s := &p.slots[slot]
	t := s.parts
	if t == nil {
		return c
	}
	s.uncounted++
	c.Outcomes, c.Tail = t.Outcomes.Clone(), slices.Clone(t.Tail)
	if !t.own {
		p.txn.tails.Add(-int64(t.bytes))
	}
	t.own, t.held, t.changed, t.Tail = true, false, false, nil
	for _, e := range c.Tail {
		if e.Kind == txn.Part {
			e.Data = nil
			t.Tail = append(t.Tail, e)
		}
	}
	p.settle(slot)
	return c
}

// Demote records that this node is no longer the slot's primary. If the slot has uncommitted changes, Demote returns
// the result of Invalidate.
func (p *Positions) End(slot uint16) (followed uint32) {
	t := p.slots[slot].parts
	if t == nil || !t.own || p.yield(slot) { // the slot may already follow its new primary
		return 0
	}
	p.drop(slot)
	return p.Stray(slot)
}

// Busy reports whether the slot is locked by a transaction or in doubt. It takes no lock.
func (p *Positions) Busy(slot uint16) bool {
	return p.txn.busy[slot/64].Load()>>(slot%64)&1 == 1
}

// NoTxnState reports whether the slot has no transaction state, not even an outcome.
func (p *Positions) Plain(slot uint16) bool { return p.slots[slot].parts == nil }

// Uncounted returns a counter of the slot's changes that its position does not reflect.
func (p *Positions) Uncounted(slot uint16) uint32 { return p.slots[slot].uncounted }

// becomeReplica lets a slot follow another node's log. It returns false if the slot has uncommitted changes.
func (p *Positions) yield(slot uint16) bool {
	t := p.slots[slot].parts
	switch {
	case t == nil:
		return true
	case p.isAhead(slot):
		return false
	}
	t.own, t.held = false, false
	p.settle(slot)
	return true
}

// isUnsettled reports whether the slot has withheld effects or is in doubt.
func (p *Positions) isUnsettled(slot uint16) bool {
	t := p.slots[slot].parts
	return t != nil && (t.changed || len(t.Tail) > 0)
}

// hasUncommitted reports whether the slot's keys have changes that may be rolled back.
func (p *Positions) isAhead(slot uint16) bool {
	t := p.slots[slot].parts
	return t != nil && t.own && (t.changed || len(t.Tail) > 0)
}

func (p *Positions) made(slot uint16) *parts {
	s := &p.slots[slot]
	if s.parts == nil {
		s.parts = unusedParts.Get().(*parts)
	}
	return s.parts
}

// txnStateChanged updates the busy bitmap, and frees an empty state. Call it after each change.
func (p *Positions) settle(slot uint16) {
	s := &p.slots[slot]
	t := s.parts
	if busy := t.held || len(t.Tail) > 0; busy != t.busy {
		t.busy = busy
		if bit := uint64(1) << (slot % 64); busy {
			p.txn.busy[slot/64].Or(bit)
		} else {
			p.txn.busy[slot/64].And(^bit)
		}
	}
	if !t.busy && t.Outcomes.Len() == 0 {
		s.parts = nil
		*t = parts{}
		t.Copy = t.room.Copy()
		unusedParts.Put(t)
	}
}

func (p *Positions) drop(slot uint16) {
	t := p.slots[slot].parts
	if t == nil {
		return
	}
	if !t.own {
		p.txn.tails.Add(-int64(t.bytes))
	}
	*t = parts{busy: t.busy}
	p.settle(slot)
}

// inDoubt reports whether the slot has an undecided prepare record, behind which a replica must buffer effects.
func (p *Positions) waits(slot uint16) bool {
	t := p.slots[slot].parts
	return t != nil && len(t.Tail) > 0
}

// receive processes an entry on a replica, and appends the entries that can now be applied to due. It retains e.Data,
// which must never change afterwards.
func (p *Positions) receive(slot uint16, e txn.Entry, due []txn.Entry) ([]txn.Entry, error) {
	t := p.made(slot)
	defer p.settle(slot)
	size := 0
	if e.Kind == txn.Part || e.Kind == txn.Effects {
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
