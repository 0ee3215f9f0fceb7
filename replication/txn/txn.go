package txn

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// ID identifies one attempt at a transaction. Each retry gets a new ID.
type ID struct {
	Origin uint64 // unique per node process
	Number uint64 // sequence number within the process
}

func (id ID) compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Origin, other.Origin), cmp.Compare(id.Number, other.Number))
}

// SlotLock identifies one grant of a slot's lock.
type SlotLock struct {
	Slot  uint16
	Term  uint64 // the slot's term at the time of the grant
	Grant uint64 // fencing token: the primary's sequence number of the grant
}

// Txn is the transaction descriptor in every prepare record. It is immutable, so records and messages share it.
type Txn struct {
	ID      ID
	Locks   []SlotLock // all slots, even if only read: first the coordinator's, then the others in ascending order
	Request writeid.ID // the client's write ID, for deduplication; may be zero
	Reply   []byte     // the client's reply, or all replies of a group commit; see Replies

	replies *replyIndex // set if Reply is the reply list of many slots
}

// newTxn returns a descriptor with zeroed locks. The common case of two slots takes one allocation.
func newTxn(id ID, locks int) *Txn {
	if locks != 2 {
		return &Txn{ID: id, Locks: make([]SlotLock, locks)}
	}
	t := &struct {
		Txn
		inline [2]SlotLock
	}{}
	t.ID, t.Locks = id, t.inline[:]
	return &t.Txn
}

func (t *Txn) coordLock() SlotLock { return t.Locks[0] }

// index returns the index of a slot in t.Locks, or -1.
func (t *Txn) index(slot uint16) int {
	if t.Locks[0].Slot == slot {
		return 0
	}
	if len(t.Locks) > 1 && t.Locks[1].Slot == slot {
		return 1
	}
	i, found := slices.BinarySearchFunc(t.Locks[1:], slot, func(p SlotLock, slot uint16) int { return int(p.Slot) - int(slot) })
	if !found {
		return -1
	}
	return i + 1
}

// Has reports whether the transaction includes the slot.
func (t *Txn) Has(slot uint16) bool { return t.index(slot) >= 0 }

// EntryKind is the type of an [Entry].
type EntryKind uint8

// The kinds of entries.
const (
	EntryEffects EntryKind = iota // effects of a command outside transactions
	EntryPrepare                  // prepare record: a transaction's effects in the slot
	EntryCommit                   // apply the prepare record
	EntryAbort                    // discard the prepare record and all later effects
	EntryForget                   // discard the outcome, which no slot will query again
	EntryReset                    // the slot has restarted empty after data loss
)

// Entry is an entry in a slot's replicated log. Each kind but EntryReset advances the slot's position.
type Entry struct {
	Kind EntryKind
	Txn  *Txn   // nil for EntryEffects and EntryReset; EntryCommit and EntryForget need only the ID
	Term uint64 // EntryReset: the new term
	Undo bool   // EntryAbort: the log has the transaction's prepare record
	Data []byte // EntryEffects, EntryPrepare: encoded effects
}

// MessageKind is the type of a [Message].
type MessageKind uint8

// The kinds of messages. Coordinator and participant are roles, so a node also sends messages to itself.
const (
	MsgLock      MessageKind = iota // to participant: lock Slot for ID
	MsgGranted                      // to coordinator: Lock was granted
	MsgConflict                     // to coordinator: another transaction holds the lock
	MsgMoved                        // to coordinator: this node does not serve the slot
	MsgDuplicate                    // to coordinator: the request has already run, with Reply
	MsgRun                          // to participant: execute Command on Slots
	MsgResult                       // to coordinator: the result of MsgRun
	MsgKeepalive                    // to participant: renew the locks of Slot and Slots
	MsgUnlock                       // to participant: roll back and unlock
	MsgNotLocked                    // to coordinator: ID does not hold the lock
	MsgValidate                     // to participant: check and release a read-only transaction's Lock
	MsgValidated                    // to coordinator: the lock was held, and the data read is replicated
	MsgPrepare                      // to participant: replicate the prepare record
	MsgQuery                        // between participants: asks for the status of Txn, and carries the sender's
	MsgStatus                       // answers MsgQuery; also the vote after MsgPrepare
	MsgReserve                      // to participant: Request waits for Slot and Slots; see reservation.go
)

// Message is a protocol message. It may be lost, delayed or duplicated.
type Message struct {
	Kind     MessageKind
	From, To ring.NodeID
	Epoch    uint64 // epoch of the sender's cluster map
	ID       ID
	Slot     uint16   // the slot that the message is about
	Source   SlotLock // the sending slot; in MsgLock, the coordinator's
	Lock     SlotLock // the granted lock, in MsgGranted, MsgValidate and MsgResult
	Txn      *Txn     // in MsgPrepare, in a MsgRun that prepares, and in MsgQuery unless it announces an outcome
	Status   Status   // the sender's status of the transaction, in MsgQuery, MsgStatus and MsgResult
	Wait     bool     // MsgLock: may queue; MsgGranted: was queued; MsgRun: the locks may be pending
	Channels bool     // MsgLock, MsgRun: the locks are for a [ChannelWork]
	Request  writeid.ID
	Reply    []byte // the recorded reply, in MsgDuplicate
	Slots    []uint16
	// Step is a step number: the slot's last in MsgValidate and MsgPrepare. In MsgKeepalive and MsgConflict it is a
	// Holder.
	Step int
	// Sequence, if not 0, makes a MsgRun lock its Slots first. It rises with each such message of a process. In
	// MsgResult it says that all these locks are implicit grants.
	Sequence uint64
	// Time, in Unix milliseconds, is the attempt's time in MsgRun, and the expiry horizon of newly locked slots in
	// MsgGranted and MsgResult. Age is how long before sending a MsgRun the coordinator picked that time.
	Time, Age int64
	Command   []byte
	Result    []byte
}

func (m *Message) valid() bool {
	switch m.Kind {
	case MsgRun:
		return len(m.Slots) > 0 && (m.Txn == nil || m.Txn.ID == m.ID)
	case MsgPrepare:
		return m.Txn != nil && m.Txn.index(m.Slot) >= 0
	case MsgQuery, MsgStatus:
		if m.Txn == nil {
			return m.Kind == MsgStatus || m.Status == AllSettled || m.Status == Committed
		}
		return m.Txn.index(m.Slot) >= 0 && m.Txn.index(m.Source.Slot) >= 0
	default:
		return m.Txn == nil
	}
}

// Status is the state of a transaction in one slot.
type Status uint8

// The statuses.
const (
	Unknown    Status = iota
	Prepared          // the prepare record is replicated, so it survives a failover
	Aborted           // a participant has not prepared, and never will
	Committed         // all participants have prepared
	Settled           // the slot and its in-sync replicas know the outcome
	AllSettled        // in MsgQuery: all slots are settled, so the outcome can be forgotten
)
