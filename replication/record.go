package replication

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// Records describe the changes of a node's slots, for a journal or a backup. They are stored, so neither their format
// nor that of the frames in them may change without a new journal.Version.
//
//	| kind | slot, two bytes | term + 1 | seq + 1 | length | frames ...
//
// Term and seq are the slot's position after the change, so that a partial position takes two zeros. They and the
// length are varints. The frames are those of a replication stream, without pre-sent values.
//
// A snapshot copies one slot after the other, in steps, between the records of new changes. Like a full sync, it needs
// no consistent view of a slot, because the loader applies those changes to the keys that it has so far.

type recordKind uint8

const (
	recordChange      recordKind = 1 + iota // frames that changed the slot; none if only its position did
	recordClear                             // the slot was emptied; a partial position starts a full sync
	recordTxn                               // the Txn frame for the changes that follow, in any slot
	recordSlotBegin                         // a snapshot of the slot begins, with its dedup and transaction state
	recordSlotKeys                          // some of its keys
	recordSlotEnd                           // it is complete
	recordSnapshotEnd                       // all slots are; a loader skips the records of later snapshots
	recordKinds
)

const maxRecordHeader = 3 + 3*binary.MaxVarintLen64

func appendRecordHeader(dst []byte, kind recordKind, slot uint16, at Position, length int) []byte {
	dst = append(dst, byte(kind), byte(slot), byte(slot>>8))
	return binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, at.Term+1), at.Seq+1), uint64(length))
}

// logRecord is a decoded record.
type logRecord struct {
	kind   recordKind
	slot   uint16
	at     Position
	frames []byte
}

// ErrRecord is wrapped by the errors for malformed records.
var ErrRecord = errors.New("malformed journal record")

func parseRecord(p []byte) (r logRecord, rest []byte, err error) {
	if len(p) < 3 {
		return r, nil, fmt.Errorf("%w: truncated header", ErrRecord)
	}
	r.kind, r.slot, rest = recordKind(p[0]), binary.LittleEndian.Uint16(p[1:]), p[3:]
	if r.at.Term, rest, err = varint(rest); err == nil {
		r.at.Seq, rest, err = varint(rest)
	}
	if err == nil {
		r.frames, rest, err = field(rest)
	}
	if err != nil || r.kind == 0 || r.kind >= recordKinds || r.slot >= ring.Slots {
		return r, nil, fmt.Errorf("%w: kind %d, slot %d", ErrRecord, r.kind, r.slot)
	}
	r.at = Position{r.at.Term - 1, r.at.Seq - 1}
	return r, rest, nil
}

// Sink stores records. Its methods are called under slot latches, and must not wait for I/O.
type Sink interface {
	// Reserve locks the sink, and returns an empty slice with space for n bytes, or nil to drop the records.
	Reserve(n int) []byte
	// Commit appends the first n bytes of that slice as a unit, and unlocks the sink.
	Commit(n int)
	// Fail reports a change that has no record, so the sink needs a new snapshot.
	Fail(why error)
}

// Recorder writes the records of a node to one [Sink]. See [Positions.AddRecorder].
type Recorder struct {
	sink      Sink
	positions *Positions

	txn struct {
		sync.Mutex // precedes the sink's lock
		last       *txn.Txn
	}
}

type recorderList struct {
	sync.Mutex // for changes
	list       atomic.Pointer[[]*Recorder]
}

// AddRecorder starts to record all changes. They can be loaded once they include a whole snapshot.
func (p *Positions) AddRecorder(sink Sink) *Recorder {
	r := &Recorder{sink: sink, positions: p}
	p.editRecorders(func(list []*Recorder) []*Recorder { return append(list, r) })
	return r
}

// Stop ends the recording. Callers that hold a latch may still write to the sink.
func (r *Recorder) Stop() {
	r.positions.editRecorders(func(list []*Recorder) []*Recorder {
		return slices.DeleteFunc(list, func(other *Recorder) bool { return other == r })
	})
}

func (p *Positions) editRecorders(edit func([]*Recorder) []*Recorder) {
	p.recorders.Lock()
	defer p.recorders.Unlock()
	if list := edit(slices.Clone(p.allRecorders())); len(list) > 0 {
		p.recorders.list.Store(&list)
	} else {
		p.recorders.list.Store(nil)
	}
}

func (p *Positions) allRecorders() []*Recorder {
	if list := p.recorders.list.Load(); list != nil {
		return *list
	}
	return nil
}

// Recording reports whether there is a recorder. It takes no lock.
func (p *Positions) Recording() bool { return p.recorders.list.Load() != nil }

// Errors for [Sink.Fail].
var (
	errUnrecorded = errors.New("a slot was promoted with changes that were never recorded")
	// ErrTooLong stands for a write beyond the limits of a frame.
	ErrTooLong = errors.New("a write was too large to record")
)

// FailRecorders calls Fail on all sinks.
func (p *Positions) FailRecorders(why error) {
	for _, r := range p.allRecorders() {
		r.sink.Fail(why)
	}
}

// FitsFrame reports whether AppendEffect can encode args.
func FitsFrame(args [][]byte) bool {
	_, fits := payloadSize(args, 0)
	return fits
}

// write records frames, followed by rest, at the slot's current position.
func (r *Recorder) write(kind recordKind, slot uint16, frames, rest []byte) {
	n := len(frames) + len(rest)
	p := r.sink.Reserve(maxRecordHeader + n)
	if p != nil {
		p = longcopy.Append(longcopy.Append(appendRecordHeader(p, kind, slot, r.positions.Get(slot), n), frames), rest)
	}
	r.sink.Commit(len(p))
}

// RecordFrames records frames that have changed a slot, such as an atomic group of effects, which may end in rest. The
// caller must hold the slot's latch, as for all methods that record, and the position must include the change.
func (p *Positions) RecordFrames(slot uint16, frames, rest []byte) {
	for _, r := range p.allRecorders() {
		r.write(recordChange, slot, frames, rest)
	}
}

// AppendChange is like RecordFrames, but appends the record to dst, for RecordRun.
func (p *Positions) AppendChange(dst []byte, slot uint16, frames, rest []byte) []byte {
	return longcopy.Append(longcopy.Append(appendRecordHeader(dst, recordChange, slot, p.Get(slot), len(frames)+len(rest)), frames), rest)
}

// RecordRun records the changes of several slots as a unit.
func (p *Positions) RecordRun(records []byte) {
	for _, r := range p.allRecorders() {
		dst := r.sink.Reserve(len(records))
		r.sink.Commit(longcopy.Copy(dst[:min(cap(dst), len(records))], records))
	}
}

func (p *Positions) recordClear(slot uint16) {
	for _, r := range p.allRecorders() {
		r.write(recordClear, slot, nil, nil)
	}
}

// RecordEntry records a transaction entry. If the protocol relies on it, disk is told to sync it, unless it is nil.
func (p *Positions) RecordEntry(slot uint16, e *txn.Entry, disk Disk) {
	if !p.Recording() {
		return
	}
	if len(e.Data) > MaxGroup {
		p.FailRecorders(ErrTooLong)
		return
	}
	for _, r := range p.allRecorders() {
		r.writeEntry(slot, e)
	}
	if disk != nil && e.Kind != txn.EntryForget {
		disk.Want()
	}
}

func (r *Recorder) writeEntry(slot uint16, e *txn.Entry) {
	r.txn.Lock()
	defer r.txn.Unlock()
	var scratch [256]byte
	var known txn.ID
	if sameDescriptor(e.Txn, r.txn.last) {
		known = e.Txn.ID
	}
	frames, _ := appendEntry(scratch[:0], slot, e, known)
	if n := FrameSize(frames); frameType(frames[4]) == frameTxn {
		r.write(recordTxn, slot, frames[:n], nil)
		frames, r.txn.last = frames[n:], e.Txn
	}
	r.write(recordChange, slot, frames, e.Data)
}

// sameDescriptor reports whether a and b, which may be nil, have the same encoding. The descriptors of a transaction
// differ only in whether they have its request and reply. A node gets a copy from each stream, and their prepare
// records interleave, so comparing pointers would repeat thousands of locks for each slot.
func sameDescriptor(a, b *txn.Txn) bool {
	if a == nil || b == nil {
		return false
	}
	return a.ID == b.ID && a.Request == b.Request && len(a.Reply) == len(b.Reply)
}

// BeginSnapshot must precede the first BeginSlot of a snapshot, and follow whatever makes the sink start anew.
func (r *Recorder) BeginSnapshot() {
	r.txn.Lock()
	defer r.txn.Unlock()
	r.txn.last = nil
}

// BeginSlot starts or restarts the snapshot of a slot. Like for SlotKeys and EndSlot, the slot must have no
// backlog, and [Positions.MatchesRecords] must hold. keys estimates those of database 0. It returns the bytes recorded.
func (r *Recorder) BeginSlot(slot uint16, keys int, dedup *DedupTable) int {
	var frames []byte
	if keys > 0 {
		frames = appendFrame(frames, frameSyncBegin, 0, slot, uint64(keys))
	}
	frames = r.positions.appendTxnState(dedup.appendRecords(frames, slot), slot, true)
	if t := r.positions.slots[slot].txnState; t != nil {
		for _, e := range t.Tail {
			if t.primary {
				e.Data = t.prepared
			}
			if e.Kind == txn.EntryPrepare {
				frames, _ = appendEntry(frames, slot, &e, txn.ID{})
			}
			frames = longcopy.Append(frames, e.Data)
		}
	}
	r.write(recordSlotBegin, slot, frames, nil)
	return len(frames)
}

// SlotKeys records a result of Source.Scan.
func (r *Recorder) SlotKeys(slot uint16, frames []byte) { r.write(recordSlotKeys, slot, frames, nil) }

// EndSlot records that the scan of a slot is done.
func (r *Recorder) EndSlot(slot uint16) { r.write(recordSlotEnd, slot, nil, nil) }

// EndSnapshot records that all slots are done. It needs no latch.
func (r *Recorder) EndSnapshot() {
	p := r.sink.Reserve(maxRecordHeader)
	if p != nil {
		p = appendRecordHeader(p, recordSnapshotEnd, 0, Position{}, 0)
	}
	r.sink.Commit(len(p))
}
