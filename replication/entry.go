package replication

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// A transaction descriptor may list thousands of slots. So a stream sends it once, in a Txn frame, and the prepare
// records that follow refer to it.

const (
	// minTxn and maxTxn bound an encoded descriptor, in bytes.
	minTxn = 3 + minLockSize + writeid.Size + 1
	maxTxn = 64 + ring.Slots*maxLockSize + writeid.Size + MaxReply
	// A txn.SlotLock is encoded as three varints.
	minLockSize, maxLockSize = 3, 3 + 10 + 10

	infoPrepared = 0x10 // flag of an Outcome frame: the aborted transaction had a prepare record
)

// appendEntry encodes an entry without its effects, which must follow. lastTxn is the last descriptor in the stream.
func appendEntry(dst []byte, slot uint16, e *txn.Entry, lastTxn txn.ID) (out []byte, now txn.ID) {
	if e.Txn != nil && e.Txn.ID != lastTxn && (e.Kind == txn.EntryPrepare || e.Kind == txn.EntryAbort && !e.Undo) {
		dst, lastTxn = appendTxnFrame(dst, e.Txn), e.Txn.ID
	}
	switch e.Kind {
	case txn.EntryPrepare:
		dst = appendHeader(dst, uint32(len(e.Data)), framePrepare, 0, slot)
	case txn.EntryReset:
		dst = appendFrame(dst, frameReset, 0, slot, e.Term)
	default:
		info := uint8(e.Kind)
		if e.Undo {
			info |= infoPrepared
		}
		dst = appendFrame(dst, frameOutcome, info, slot, e.Txn.ID.Origin, e.Txn.ID.Number)
	}
	return dst, lastTxn
}

// appendTxnFrame encodes a descriptor, omitting a reply longer than MaxReply.
func appendTxnFrame(dst []byte, t *txn.Txn) []byte {
	if len(t.Reply) > MaxReply {
		short := *t
		short.Reply = nil
		t = &short
	}
	start := len(dst)
	dst = txn.AppendTxn(appendHeader(dst, 0, frameTxn, 0, 0), t)
	return setSize(dst, start)
}

// AppendEntry sends a transaction entry if the slot is attached. The caller must hold the slot's latch, and pass
// applied from Positions.Append. e.Data must never change afterwards.
func (s *Sender) AppendEntry(slot uint16, e *txn.Entry, applied int) {
	c := s.slots.at(slot)
	if c == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.state.attached() {
		return
	}
	at := s.opt.Positions.Get(slot)
	var scratch [256]byte
	head, lastTxn := appendEntry(scratch[:0], slot, e, s.mu.lastTxn)
	effects := e.Data
	if len(effects) > MaxGroup || at.Partial() || !s.sendsTransactions() {
		head, effects, lastTxn = appendResyncMarker(nil, slot), nil, s.mu.lastTxn
	}
	size := len(effects)
	if id := s.usePreSent(effects); id != 0 { // only a prepare record has effects, and its header ends head
		head, effects = appendFrame(head[:len(head)-headerSize], framePrepare, infoPreSent, slot, id, uint64(size)), nil
	}
	if !s.admit(len(head) + len(effects)) {
		s.overflow()
		return
	}
	if at.Term != c.sentTerm && !at.Partial() {
		s.sendTerm(slot, c, at.Term)
	}
	s.mu.buf.append(head)
	s.appendZeroCopy(effects)
	s.mu.lastTxn = lastTxn
	s.mu.buf.markGroup(max(size, applied))
	c.last.Store(s.markWritten())
}

// appendTxnState encodes a slot's transaction state for a full sync, if the replica supports it. The slot must not be
// in doubt.
func (p *Positions) appendTxnState(dst []byte, slot uint16, supported bool) []byte {
	if !supported {
		return dst
	}
	if resetTerm := p.txn.resetTerm[slot]; resetTerm != 0 {
		dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.EntryReset, Term: resetTerm}, txn.ID{})
	}
	t := p.slots[slot].txnState
	if t == nil {
		return dst
	}
	for o := range t.Outcomes.All() {
		name := &txn.Txn{ID: o.Txn.ID, Locks: o.Txn.Locks} // omit the reply, which a full sync sends as a dedup record
		if !o.Committed {
			dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.EntryAbort, Txn: name}, txn.ID{})
			continue
		}
		dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.EntryPrepare, Txn: name}, txn.ID{})
		dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.EntryCommit, Txn: name}, txn.ID{})
	}
	return dst
}

func (r *Receiver) handleTxn(body []byte) error {
	t, rest, err := txn.ParseTxn(body)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrFrame, err)
	case len(rest) > 0 || len(t.Reply) > MaxReply:
		return fmt.Errorf("%w: transaction descriptor with %d bytes of reply, and %d more", ErrFrame, len(t.Reply), len(rest))
	}
	r.in.mu.txn = t
	r.in.mu.wide.intern(t)
	return nil
}

// wideTxns interns the lock lists of recent large transactions, which a full sync repeats for each of their slots.
type wideTxns struct {
	locks [8][]txn.SlotLock
	next  int
}

// wideSlots is the length from which a lock list is interned.
const wideSlots = 256

func (w *wideTxns) intern(t *txn.Txn) {
	if len(t.Locks) < wideSlots {
		return
	}
	for _, locks := range w.locks {
		if slices.Equal(locks, t.Locks) {
			t.Locks = locks
			return
		}
	}
	w.locks[w.next], w.next = t.Locks, (w.next+1)%len(w.locks)
}

// parseEntry decodes a transaction entry, whose Data aliases the frame.
func (r *Receiver) parseEntry(h header, body []byte) (e txn.Entry, err error) {
	lastTxn := r.in.mu.txn
	switch {
	case h.typ == frameOutcome:
	case h.info != 0:
		return e, fmt.Errorf("%w: flags %#x of %s", ErrFrame, h.info, h.typ)
	case h.typ == frameReset:
		return txn.Entry{Kind: txn.EntryReset, Term: number(body, 0)}, nil
	case lastTxn == nil || !lastTxn.Has(h.slot):
		return e, fmt.Errorf("%w: prepare record in slot %d of an unknown transaction", ErrOrder, h.slot)
	default:
		return txn.Entry{Kind: txn.EntryPrepare, Txn: lastTxn, Data: body}, nil
	}
	e = txn.Entry{
		Kind: txn.EntryKind(h.info &^ infoPrepared), Undo: h.info&infoPrepared != 0,
		Txn: &r.decided,
	}
	r.decided.ID = txn.ID{Origin: number(body, 0), Number: number(body, 1)}
	if e.Kind == txn.EntryAbort { // the slot retains this Txn, so it must not be scratch memory
		e.Txn = &txn.Txn{ID: r.decided.ID}
	}
	switch {
	case e.Kind == txn.EntryCommit && !e.Undo, e.Kind == txn.EntryForget && !e.Undo, e.Kind == txn.EntryAbort && e.Undo:
	case e.Kind != txn.EntryAbort:
		return e, fmt.Errorf("%w: flags %#x of %s", ErrFrame, h.info, h.typ)
	case lastTxn == nil || lastTxn.ID != e.Txn.ID || !lastTxn.Has(h.slot):
		return e, fmt.Errorf("%w: outcome in slot %d of an unknown transaction", ErrOrder, h.slot)
	default:
		e.Txn = lastTxn
	}
	return e, nil
}

// handleEntry processes a transaction entry that ends at the offset at.
func (r *Receiver) handleEntry(h header, body []byte, f *replicaSlot, at uint64, out []byte) (_ []byte, err error) {
	retained := false
	if h.typ == framePrepare && h.info == infoPreSent && len(body) == preSendHeader {
		if body, retained, err = r.in.preSentValue(number(body, 0), number(body, 1)); err != nil {
			return out, err
		}
		h.info = 0
	}
	e, err := r.parseEntry(h, body)
	if err != nil || f.state == followDiverged {
		return out, err
	}
	r.opt.Target.Lock(h.slot)
	defer r.opt.Target.Unlock(h.slot)
	if !r.in.accepts(h.slot, f.term) || !r.opt.Positions.follows(h.slot, r.in.number) {
		return r.diverge(h.slot, f, at, out), nil
	}
	if e.Kind == txn.EntryReset {
		r.opt.Positions.SetResetTerm(h.slot, e.Term)
		return out, nil
	}
	if err = r.checkEffects(h.slot, e.Data); err != nil {
		return out, err
	}
	// Check first: the replica must not acknowledge effects that it cannot apply.
	if err = r.checkRecord(e.Data, f); err == nil && f.state != followDiverged {
		r.opt.Positions.applied(h.slot, f.term)
		if len(e.Data) == 0 {
			e.Data = nil // even an empty slice would pin the read buffer
		} else if !retained {
			e.Data = r.opt.Target.Retain(e.Data)
		}
		err = r.applyEntry(h.slot, f, e)
	}
	if f.state == followDiverged {
		out = r.diverge(h.slot, f, at, out)
	} else if err == nil {
		r.opt.Positions.RecordEntry(h.slot, &e, r.opt.Disk)
	}
	return out, err
}

// checkRecord checks the effects of a prepare record. Decoding millions of arguments would stall the stream, so in a
// long record it skips an effect that has the same command, key and large number of arguments as the one before.
func (r *Receiver) checkRecord(p []byte, f *replicaSlot) (err error) {
	const longRecord, manyArgs = 1 << 20, 256
	if len(p) < longRecord {
		return r.applyEffects(p, f, onlyCheck)
	}
	for last := []byte(nil); len(p) > 0 && err == nil; p = p[FrameSize(p):] {
		frame := p[:FrameSize(p)]
		n, rest, _ := varint(frame[headerSize:])
		_, rest, _ = field(rest)
		_, rest, _ = field(rest)
		if head := frame[4 : len(frame)-len(rest)]; n < manyArgs || !bytes.Equal(head, last) { // 4 skips the length
			last, err = head, r.applyEffects(frame, f, onlyCheck)
		}
	}
	return err
}

// checkEffects verifies that p consists of complete effects on the slot.
func (r *Receiver) checkEffects(slot uint16, p []byte) error {
	for len(p) > 0 {
		h, _, rest, ok, err := parseFrame(p, false)
		switch {
		case err != nil:
			return err
		case !ok:
			return fmt.Errorf("%w: truncated prepare record", ErrFrame)
		case h.typ != frameEffect || h.slot != slot:
			return fmt.Errorf("%w: %s of slot %d within a prepare record of slot %d", ErrOrder, h.typ, h.slot, slot)
		}
		p = rest
	}
	return nil
}

// applyEntry adds an entry to the slot's state, and applies the effects that become due. On failure the slot diverges.
func (r *Receiver) applyEntry(slot uint16, f *replicaSlot, e txn.Entry) error {
	var scratch [2]txn.Entry
	due, refusal := r.opt.Positions.receive(slot, e, scratch[:0])
	if refusal != nil {
		r.invalidate(slot, f, refusal)
	}
	for _, d := range due {
		if q, ok := r.opt.Target.(RecordQueuer); ok && d.Txn != nil && f.state == followLive && q.QueueRecord(slot, d.Data) {
			d.Data = nil
		}
		if err := r.applyEffects(d.Data, f, applyLate); err != nil || f.state == followDiverged {
			return err
		}
		if d.Txn != nil {
			d.Txn.Replies(slot, r.opt.Dedup.Record)
		}
	}
	return nil
}

// bufferEffects queues a group of effects behind the slot's in-doubt prepare record.
func (r *Receiver) bufferEffects(slot uint16, f *replicaSlot, p []byte) error {
	if err := r.applyEffects(p, f, onlyCheck); err != nil || f.state == followDiverged {
		return err
	}
	for left := p; len(left) > 0; left = left[FrameSize(left):] {
		r.opt.Positions.applied(slot, f.term)
	}
	data, value := r.in.splitPreSent(p)
	if value == nil {
		data = r.opt.Target.Retain(p)
	} else {
		data = longcopy.Append(data, value)
	}
	return r.applyEntry(slot, f, txn.Entry{Kind: txn.EntryEffects, Data: data})
}

// invalidate marks the slot as diverged, because this node cannot apply the stream to it.
func (r *Receiver) invalidate(slot uint16, f *replicaSlot, why error) {
	r.opt.Positions.dropTxnState(slot) // frees the buffered in-doubt effects, which may be large
	r.opt.Positions.follow(slot, partial, r.in.number)
	f.state = followDiverged
	r.opt.Target.Diverged(slot, why)
}

// EachEffect calls fn for each effect in the Data of a [txn.Entry], until the first error. The arguments alias data.
func EachEffect(data []byte, fn func(db int, args [][]byte, id writeid.ID, reply []byte) error) error {
	var scratch [][]byte
	for len(data) > 0 {
		h, body, rest, ok, err := parseFrame(data, false)
		if err != nil || !ok || h.typ != frameEffect {
			return fmt.Errorf("%w: expected an effect", ErrFrame)
		}
		var e effect
		err = e.parse(h, body, scratch)
		if err == nil && len(e.args) == 0 {
			err = errEffectTooLong
		}
		if err == nil {
			err = fn(int(h.info&infoDB), e.args, e.id, e.reply)
		}
		if err != nil {
			return err
		}
		data, scratch = rest, e.args[:0]
	}
	return nil
}
