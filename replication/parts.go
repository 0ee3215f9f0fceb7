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

// Transactions over several nodes: see replication/txn.
//
// What a transaction does in a slot is its part. The primary has it in its keys at once, and keeps it from the replicas until it is complete. They get it as one entry, and keep it in a
// tail, unapplied, until an entry says what has become of the transaction. Entries count in the position of a copy as one effect each. So copies at equal positions have equal tails.
// While the keys of a primary, or of a node that was one, have what the log does not say yet, its copy equals no other.

// parts is what a slot's copy has of transactions besides its keys. It is there only while there is something.
type parts struct {
	txn.Copy // but for Born, which is in Positions

	bytes   int  // what the effects in the tail take
	own     bool // this node has them in its keys, as the slot's primary: the tail only names them
	held    bool // a transaction has the slot for itself, and effects are kept from replicas
	changed bool // there has been such an effect
	busy    bool // it counts in partsOf.busy

	room txn.Room
}

// unusedParts keeps the memory of those that nothing is left of.
var unusedParts = sync.Pool{New: func() any {
	t := new(parts)
	t.Copy = t.room.Copy()
	return t
}}

// partsOf is what Positions knows of transactions in all slots.
type partsOf struct {
	busy  [ring.Slots / 64]atomic.Uint64 // slots that a transaction has, or had, and whose outcome is not known
	tails atomic.Int64                   // bytes in the tails of replicas
	born  [ring.Slots]uint64             // see txn.Copy.Born
}

const (
	// maxTails bounds the tails of a node, in bytes. A copy whose tail would pass it is given up, and made anew. One part may always be kept, however long it is.
	maxTails = MaxRun
	// tailEntry is how many bytes an entry of a tail takes besides its effects, about.
	tailEntry = 128
)

var errTails = errors.New("replication: there is no room to keep what follows an undecided transaction")

// Kept is what [Positions.Next] answers of an effect that must not be sent: see Hold.
const Kept = math.MaxUint32

// Hold says that a transaction has a slot for itself from now on. What changes there is not counted, and nobody may send it, until Append is called with a part or the outcome of one, or Release.
func (p *Positions) Hold(slot uint16) {
	t := p.made(slot)
	t.own, t.held, t.changed = true, true, false
	p.settle(slot)
}

// Release ends what Hold began. What has changed since has been undone.
func (p *Positions) Release(slot uint16) {
	s := &p.slots[slot]
	s.uncounted++
	if s.parts != nil {
		s.parts.held, s.parts.changed = false, false
		p.settle(slot)
	}
}

// Append notes an entry that this node gives to the log of a slot as its primary. It must come before [Sender.AppendEntry]. followed is what Next answers. applied is how many bytes of effects
// a replica applies because of it.
func (p *Positions) Append(slot uint16, term uint64, e txn.Entry) (followed uint32, applied int) {
	t := p.made(slot)
	t.own = true
	if e.Kind == txn.Part || e.Kind == txn.Exists || e.Undo { // the end of a part also ends the Hold of a new primary that has found it in its tail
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
	_ = t.Receive(e, func([]byte, *txn.Txn) {}) // what makes no sense to it makes none to replicas: they say so
	if len(t.Tail) == 0 {
		t.bytes = 0
	}
	p.settle(slot)
	return p.count(slot, term), applied
}

// Begin answers what a slot's copy has of transactions when this node has become its primary. The caller applies what is in the tail. born is the term if the slot begins anew in it, empty, else 0.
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

// End says that this node is not the slot's primary any more. If its keys have what may never have been, its copy equals no other. followed is what Stray answers.
func (p *Positions) End(slot uint16) (followed uint32) {
	t := p.slots[slot].parts
	if t == nil || !t.own || p.yield(slot) { // it may follow its new primary already
		return 0
	}
	p.drop(slot)
	return p.Stray(slot)
}

// Busy reports whether a transaction has a slot for itself, or one has a part in it whose outcome is not known. It takes no lock.
func (p *Positions) Busy(slot uint16) bool {
	return p.txn.busy[slot/64].Load()>>(slot%64)&1 == 1
}

// Plain reports whether nothing is left of transactions in a slot.
func (p *Positions) Plain(slot uint16) bool { return p.slots[slot].parts == nil }

// Uncounted counts changes of a slot that its position does not tell.
func (p *Positions) Uncounted(slot uint16) uint32 { return p.slots[slot].uncounted }

// yield lets a copy follow another node's log, if its keys are as its own log says.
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

// isUnsettled reports whether a slot's copy has a part whose outcome is not known, or will have one.
func (p *Positions) isUnsettled(slot uint16) bool {
	t := p.slots[slot].parts
	return t != nil && (t.changed || len(t.Tail) > 0)
}

// isAhead reports whether the keys of a copy have what its position does not tell, or what may be undone.
func (p *Positions) isAhead(slot uint16) bool {
	t := p.slots[slot].parts
	return t != nil && t.own && (t.changed || len(t.Tail) > 0)
}

// made is the parts of a slot, which are there afterwards.
func (p *Positions) made(slot uint16) *parts {
	s := &p.slots[slot]
	if s.parts == nil {
		s.parts = unusedParts.Get().(*parts)
	}
	return s.parts
}

// settle must follow each change of a slot's parts.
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

// drop forgets what a copy has of transactions.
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

// waits reports whether effects that come for a replica must wait in its tail.
func (p *Positions) waits(slot uint16) bool {
	t := p.slots[slot].parts
	return t != nil && len(t.Tail) > 0
}

// receive has a replica follow the log by an entry. It answers the effects whose turn has come. Those of a part name its transaction. They are appended to due.
// The tail keeps the data of the entry, so nobody may change it afterwards.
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
