package txn

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// ID names one attempt at a transaction. An attempt that is undone is followed by one with another id.
type ID struct {
	Origin uint64 // a number that no other start of any node has
	Number uint64 // the origin counts its attempts
}

func (id ID) compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Origin, other.Origin), cmp.Compare(id.Number, other.Number))
}

// Place is a slot of a transaction, as it was reserved.
type Place struct {
	Slot  uint16
	Term  uint64 // of the slot's primary at that time
	Grant uint64 // the primary counts its reservations: who comes with an old one has nothing
}

// Txn is what every part says of its transaction. It never changes, so parts and messages share it.
type Txn struct {
	ID      ID
	Places  []Place    // all slots, also those that were only read; the first is the home's, and the others ascend
	Request writeid.ID // of the client's request; may be zero
	Reply   []byte     // or a list of requests and their replies: see Replies
}

// newTxn is a transaction with so many places, which are zero. Most have two, and are made in one allocation.
func newTxn(id ID, places int) *Txn {
	if places != 2 {
		return &Txn{ID: id, Places: make([]Place, places)}
	}
	t := &struct {
		Txn
		room [2]Place
	}{}
	t.ID, t.Places = id, t.room[:]
	return &t.Txn
}

func (t *Txn) home() Place { return t.Places[0] }

// index is the place of a slot, or -1.
func (t *Txn) index(slot uint16) int {
	if t.Places[0].Slot == slot {
		return 0
	}
	if len(t.Places) > 1 && t.Places[1].Slot == slot {
		return 1
	}
	i, found := slices.BinarySearchFunc(t.Places[1:], slot, func(p Place, slot uint16) int { return int(p.Slot) - int(slot) })
	if !found {
		return -1
	}
	return i + 1
}

// Has reports whether a slot has a part in the transaction.
func (t *Txn) Has(slot uint16) bool { return t.index(slot) >= 0 }

// EntryKind says what an [Entry] is.
type EntryKind uint8

// The kinds of entries.
const (
	Effects EntryKind = iota // what a command outside of transactions has done
	Part                     // what a transaction has done in the slot
	Exists                   // the transaction exists: its part counts
	Never                    // it never will: its part is dropped, with all that followed it
	Forget                   // nobody will ask for the outcome any more
	Begun                    // the slot has begun anew, empty, since its data were lost
)

// Entry is one entry of a slot's log: of what its primary sends to its replicas. Each counts in the position of the copy.
type Entry struct {
	Kind EntryKind
	Txn  *Txn   // none in Effects and Begun. Of Exists and Forget, only the ID is needed
	Term uint64 // of Begun
	Undo bool   // of Never: the log has a part of the transaction
	Data []byte // of Effects and Part
}

// MessageKind says what a [Message] is.
type MessageKind uint8

// The kinds of messages. Home and owner are roles: a node sends such messages to itself as well.
const (
	Reserve  MessageKind = iota // home to owner: keep Slot for ID
	Granted                     // the answer: it is reserved, as Place says
	Taken                       // ... another one has it
	Moved                       // ... this node does not serve the slot
	Answered                    // ... the request has been done already, with this Reply
	Run                         // home to owner: run Command, which needs Slots
	Result                      // the answer
	Hold                        // home to owner: the transaction goes on, in Slot and in Slots
	Drop                        // home to owner: give the slot back as it was
	Gone                        // owner to home: nothing is reserved here for ID
	Check                       // home to owner: only reads were done; give Place back
	Fine                        // the answer: it was reserved until now, and what was read is safe
	Save                        // home to owner: the transaction is over; send its part to the replicas
	Ask                         // slot to slot: how does Txn stand with you? Stand is what the asker knows
	Answer                      // the answer; a part that is safe tells the home's slot so without being asked
)

// Message goes from node to node. Any of them may be lost, late, or come twice.
type Message struct {
	Kind     MessageKind
	From, To ring.NodeID
	Epoch    uint64 // of the map of the sender
	ID       ID
	Slot     uint16 // that the receiver is asked about, or told about
	By       Place  // the slot that asks or answers; in Reserve the home's
	Place    Place  // of Granted and Check; of Result: the reservation under which the command has run
	Txn      *Txn   // of Save, and of Ask unless that says Everyone
	Stand    Stand  // of Ask and Answer
	Wait     bool   // of Reserve: until the slot is free. Of Granted: it was not. Of Run: the slots may not be reserved yet
	Request  writeid.ID
	Reply    []byte // of Answered
	Slots    []uint16
	Step     int // number of a command; of Check and Save: of the last one that needed the slot; of Hold and Taken: a Holder
	Command  []byte
	Result   []byte
}

func (m *Message) makesSense() bool {
	switch m.Kind {
	case Run:
		return len(m.Slots) > 0
	case Save:
		return m.Txn != nil && m.Txn.index(m.Slot) >= 0
	case Ask, Answer:
		if m.Txn == nil {
			return m.Kind == Answer || m.Stand == Everyone
		}
		return m.Txn.index(m.Slot) >= 0 && m.Txn.index(m.By.Slot) >= 0
	default:
		return true
	}
}

// Stand is how a transaction stands in a slot.
type Stand uint8

// What is known of a transaction.
const (
	Unknown  Stand = iota
	HasPart        // the part is safe: whoever becomes primary of the slot has it
	DoesNot        // the slot has no part of it, and never will: so it never exists
	DoesSo         // the transaction exists
	Settled        // the outcome is known wherever the slot has a copy that is in sync
	Everyone       // of Ask: all slots are settled, and the outcome need not be kept
)
