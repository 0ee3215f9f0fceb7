package replication

import (
	"fmt"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// LoaderOptions configure a Loader.
type LoaderOptions struct {
	// Target must apply effects before it returns. It is told of each slot whose records cannot be applied.
	Target    Target
	Positions *Positions // must have no recorder
	Dedup     *DedupTable
	// Wants selects the slots to load. So several loaders can share the work, if each gets all records.
	Wants func(slot uint16) bool
}

// Loader restores slots from records (record.go), which must start at or before a snapshot. It applies them as a
// replica does, so nothing expires, and a prepare record without an outcome stays in doubt.
type Loader struct {
	r        Receiver // applies the frames
	wants    func(slot uint16) bool
	slots    [ring.Slots]loadState
	complete bool // the first snapshot has ended

	txnFrame []byte // the last recordTxn
	txnStale bool   // the receiver's descriptor is not that one
}

type loadState uint8

const (
	loadSkipping loadState = iota // the slot's snapshot has not begun
	loadSnapshot
	loadFollowing
)

// NewLoader returns a loader for an empty target.
func NewLoader(opt LoaderOptions) *Loader {
	l := &Loader{wants: opt.Wants}
	l.r.opt, l.r.in = ReceiverOptions{Target: opt.Target, Positions: opt.Positions, Dedup: opt.Dedup}, &incoming{}
	return l
}

// Load applies whole records. After an error, which wraps ErrRecord, no further call may follow but Finish.
func (l *Loader) Load(records []byte) error {
	for prefetched := 0; len(records) > 0; prefetched-- {
		if prefetched == 0 {
			prefetched = l.lookAhead(records)
		}
		rec, rest, err := parseRecord(records)
		switch records = rest; {
		case err != nil:
			return err
		case rec.kind == recordTxn:
			l.txnFrame, l.txnStale = append(l.txnFrame[:0], rec.frames...), true
		case rec.kind == recordSnapshotEnd:
			l.complete = true
		case l.applies(&rec):
			l.r.opt.Target.Lock(rec.slot)
			l.apply(&rec)
			l.r.opt.Target.Unlock(rec.slot)
		}
	}
	return nil
}

// lookAhead prefetches the keys of the next changes, and returns the number of records covered, at least 1.
func (l *Loader) lookAhead(records []byte) (n int) {
	keys := l.r.keys[:0]
	for ; len(records) > 0 && len(keys) < maxLookahead; n++ {
		rec, rest, err := parseRecord(records)
		if records = rest; err != nil || rec.kind != recordChange || !l.applies(&rec) {
			continue
		}
		prefetch.Line(unsafe.Pointer(l.r.in.mu.slots.at(rec.slot)))
		l.r.opt.Positions.Prefetch(rec.slot)
		if h, body, _, ok, _ := parseFrame(rec.frames, false); ok && h.typ == frameEffect {
			if name := keyOf(h, body); name != nil {
				keys = append(keys, Key{Slot: rec.slot, DB: h.info & infoDB, Name: name})
			}
		}
	}
	l.r.opt.Target.PrefetchKeys(keys)
	clear(keys) // do not retain the caller's buffer
	return n
}

func (l *Loader) applies(rec *logRecord) bool {
	switch state := l.slots[rec.slot]; rec.kind {
	case recordSlotBegin:
		return !l.complete && l.wants(rec.slot)
	case recordSlotKeys, recordSlotEnd:
		return !l.complete && state == loadSnapshot
	default:
		return state != loadSkipping
	}
}

// apply applies a record. If that fails, the slot stays incomplete until it is emptied.
func (l *Loader) apply(rec *logRecord) {
	opt, slot := &l.r.opt, rec.slot
	state := &l.slots[slot]
	f := l.r.in.mu.slots.make(slot)
	switch rec.kind {
	case recordSlotBegin, recordClear:
		opt.Target.Clear(slot)
		opt.Dedup.Forget(slot)
		opt.Positions.dropTxnState(slot)
		if rec.kind == recordSlotBegin || rec.at.Partial() {
			opt.Positions.txn.resetTerm[slot] = 0
		}
		if f.state = followSync; rec.kind == recordSlotBegin {
			*state = loadSnapshot
		}
	case recordSlotEnd:
		*state = loadFollowing
	default:
	}
	if f.state == followDiverged {
		return
	}
	if rec.at.Partial() {
		f.state = followSync
	}
	err := l.applyFrames(rec, f)
	if err == nil && f.state == followSync && *state == loadFollowing && !rec.at.Partial() {
		f.state, err = followLive, opt.Target.FinishSync(slot)
	}
	if err != nil {
		l.r.invalidate(slot, f, err)
	}
	if f.state != followDiverged {
		opt.Positions.follow(slot, rec.at, 0)
	}
}

func (l *Loader) applyFrames(rec *logRecord, f *replicaSlot) error {
	r, slot := &l.r, rec.slot
	for p := rec.frames; len(p) > 0 && f.state != followDiverged; {
		h, body, rest, ok, err := parseFrame(p, false)
		switch {
		case err != nil:
		case !ok || h.slot != slot && h.typ != frameTxn:
			err = fmt.Errorf("%w: truncated frame, or one of another slot", ErrRecord)
		case h.typ == frameEffect && rec.kind != recordSlotKeys && r.opt.Positions.inDoubt(slot):
			err = r.bufferEffects(slot, f, p[:len(p)-len(rest)])
		case h.typ == frameEffect:
			err = r.applyEffect(h, body, f, applyNow)
		case h.typ == frameImages:
			err = r.opt.Target.Load(slot, int(h.info&infoDB), h.info&infoCounts != 0, body)
		case h.typ == frameRecord:
			id, reply, _ := writeid.Parse(body)
			r.opt.Dedup.Record(id, slot, reply)
		case h.typ == frameSyncBegin:
			r.opt.Target.Reserve(slot, int(min(number(body, 0), maxReserve)))
		case h.typ == frameTxn:
			l.txnStale, err = true, r.handleTxn(body)
		case h.typ == framePrepare, h.typ == frameOutcome, h.typ == frameReset:
			err = l.applyEntry(h, body, f, rec.kind == recordChange)
		default:
			err = fmt.Errorf("%w: %s", ErrRecord, h.typ)
		}
		if p = rest; err != nil {
			return err
		}
	}
	return nil
}

// applyEntry applies a transaction entry. shared says that its descriptor is that of the last recordTxn.
func (l *Loader) applyEntry(h header, body []byte, f *replicaSlot, shared bool) error {
	r := &l.r
	if shared && l.txnStale && len(l.txnFrame) >= headerSize {
		if err := r.handleTxn(l.txnFrame[headerSize:]); err != nil {
			return err
		}
		l.txnStale = false
	}
	e, err := r.parseEntry(h, body)
	if err == nil {
		err = r.checkEffects(h.slot, e.Data)
	}
	switch {
	case err != nil:
		return err
	case e.Kind == txn.EntryReset:
		r.opt.Positions.txn.resetTerm[h.slot] = e.Term
		return nil
	}
	e.Data = r.opt.Target.Retain(e.Data)
	return r.applyEntry(h.slot, f, e)
}

// Finish empties the selected slots that are incomplete, and gives them a partial position.
func (l *Loader) Finish() {
	opt := &l.r.opt
	for slot := range uint16(ring.Slots) {
		if f := l.r.in.mu.slots.at(slot); !l.wants(slot) || f != nil && f.state == followLive {
			continue
		}
		opt.Target.Lock(slot)
		opt.Target.Clear(slot)
		opt.Dedup.Forget(slot)
		opt.Positions.Set(slot, partial)
		opt.Target.Unlock(slot)
	}
}

// DecideAlone ends the transactions in doubt as a node without peers does after its restart: see txn/decide.go. It must
// follow Finish of a loader that has all slots.
func (l *Loader) DecideAlone() {
	opt := &l.r.opt
	committed := map[txn.ID]bool{}
	for slot := range uint16(ring.Slots) {
		if !opt.Positions.inDoubt(slot) {
			continue
		}
		t := opt.Positions.slots[slot].txnState.Tail[0].Txn
		if _, decided := committed[t.ID]; !decided {
			committed[t.ID] = l.isCommitted(t)
		}
		outcome := txn.Entry{Kind: txn.EntryAbort, Txn: t, Undo: true}
		if committed[t.ID] {
			outcome = txn.Entry{Kind: txn.EntryCommit, Txn: t}
		}
		opt.Target.Lock(slot)
		f := l.r.in.mu.slots.make(slot)
		if err := l.r.applyEntry(slot, f, outcome); err != nil {
			l.r.invalidate(slot, f, err)
		}
		opt.Target.Unlock(slot)
	}
}

// isCommitted reports whether one slot has committed t, or all have prepared it. A lost slot counts as prepared.
func (l *Loader) isCommitted(t *txn.Txn) bool {
	p, allPrepared := l.r.opt.Positions, true
	for _, lock := range t.Locks {
		state := p.slots[lock.Slot].txnState
		if state != nil && state.Outcomes.Get(t.ID).Committed {
			return true
		}
		prepared := p.inDoubt(lock.Slot) && state.Tail[0].Txn.ID == t.ID
		allPrepared = allPrepared && (prepared || p.txn.resetTerm[lock.Slot] > lock.Term)
	}
	return allPrepared
}
