package replication

import (
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/writeid"
)

// States of a slot on a replica.
//
//	        Attach, equal                     SyncBegin
//	(none) ---------------> live <-------.  .----------- diverged <--.
//	   |                     |     SyncEnd \ v                       |
//	   |                     |            syncing                    |
//	   |                     `--------------+------------------------' must not or cannot apply an effect
//	   `-- Attach, unequal --------------------------> diverged
//
// When a slot diverges, the replica sends a Diverged frame before any further acknowledgement, and the primary holds
// that slot's replies. So a replica with a newer map can reject one slot without breaking the stream for the others.

// attach compares the primary's position of a slot with the local one.
func (r *Receiver) attach(slot uint16, body, out []byte) ([]byte, error) {
	in := r.in
	term := number(body, 1)
	theirs, err := positionAt(body, 2)
	if err != nil {
		return out, err
	}
	f := in.mu.slots.make(slot)
	f.term, f.state = term, followDiverged
	if in.accepts(slot, term) {
		r.opt.Target.Lock(slot)
		r.recordReset(slot, term)
		if r.opt.Positions.Get(slot).same(theirs) && r.opt.Positions.becomeReplica(slot) {
			r.opt.Positions.follow(slot, theirs, in.number)
			f.state = followLive
			r.requireSync()
		} else {
			r.opt.Positions.unfollow(slot, in.number)
		}
		r.opt.Target.Unlock(slot)
	}
	if f.state == followDiverged {
		out = appendFrame(out, frameDiverged, 0, slot, in.mu.offset+headerSize+uint64(len(body)))
	}
	return out, nil
}

// recordReset stores the term if the map says that the slot restarted empty in it. The caller must hold the latch.
func (r *Receiver) recordReset(slot uint16, term uint64) {
	if r.in.mu.m.Slots[slot].Fresh {
		r.opt.Positions.SetResetTerm(slot, term)
	}
}

// detach stops following a slot, and keeps its data.
func (r *Receiver) detach(slot uint16, f *replicaSlot) {
	r.opt.Target.Lock(slot)
	r.opt.Positions.unfollow(slot, r.in.number)
	r.opt.Target.Unlock(slot)
	f.state = notFollowed
}

// diverge stops applying to a slot, and appends a Diverged frame for the offset at.
func (r *Receiver) diverge(slot uint16, f *replicaSlot, at uint64, out []byte) []byte {
	r.opt.Positions.unfollow(slot, r.in.number)
	f.state = followDiverged
	return appendFrame(out, frameDiverged, 0, slot, at)
}

// handleRecord stores a dedup record, which comes from a full sync or from a write without effects.
func (r *Receiver) handleRecord(slot uint16, f *replicaSlot, frame []byte) {
	r.opt.Target.Lock(slot)
	defer r.opt.Target.Unlock(slot)
	if f.state != followDiverged && r.in.accepts(slot, f.term) && r.opt.Positions.follows(slot, r.in.number) {
		id, reply, _ := writeid.Parse(frame[headerSize:])
		r.opt.Dedup.Record(id, slot, reply)
		r.opt.Positions.RecordFrames(slot, frame, nil)
	}
}

// maxReserve limits the number of keys that a full sync preallocates.
const maxReserve = 1 << 20

// beginSync clears the slot for a full sync. Until the sync ends, the slot's position matches no other.
func (r *Receiver) beginSync(slot uint16, f *replicaSlot, body []byte, at uint64, out []byte) []byte {
	r.opt.Target.Lock(slot)
	defer r.opt.Target.Unlock(slot)
	if !r.in.accepts(slot, f.term) {
		return r.diverge(slot, f, at, out)
	}
	r.opt.Target.Clear(slot)
	r.opt.Target.Reserve(slot, int(min(number(body, 0), maxReserve)))
	r.opt.Dedup.Forget(slot)
	r.opt.Positions.dropTxnState(slot)
	r.opt.Positions.txn.resetTerm[slot] = 0
	r.opt.Positions.follow(slot, partial, r.in.number)
	r.opt.Positions.recordClear(slot)
	r.recordReset(slot, f.term)
	f.state = followSync
	return out
}

// endSync makes the slot live, unless it diverged during the sync.
func (r *Receiver) endSync(slot uint16, f *replicaSlot, body []byte, at uint64, out []byte) ([]byte, error) {
	theirs, err := positionAt(body, 0)
	if err != nil || f.state == followDiverged {
		return out, err
	}
	if f.state != followSync {
		return out, fmt.Errorf("%w: end of a sync of slot %d that has not begun", ErrOrder, slot)
	}
	r.opt.Target.Lock(slot)
	defer r.opt.Target.Unlock(slot)
	if !r.in.accepts(slot, f.term) || !r.opt.Positions.follows(slot, r.in.number) {
		return r.diverge(slot, f, at, out), nil
	}
	if err := r.opt.Target.FinishSync(slot); err != nil {
		r.opt.Target.Diverged(slot, err)
		return r.diverge(slot, f, at, out), nil // the slot stays marked as incomplete
	}
	r.opt.Positions.follow(slot, theirs, r.in.number)
	r.opt.Positions.RecordFrames(slot, nil, nil)
	r.requireSync()
	f.state = followLive
	return out, nil
}

// handleGroup applies the atomic group of effects at the start of p, once all of it has arrived.
func (r *Receiver) handleGroup(h header, p, out []byte) (n int, outNow []byte, err error) {
	f := r.in.mu.slots.at(h.slot)
	if f == nil || f.state == notFollowed {
		return 0, out, fmt.Errorf("%w: effect on slot %d, which is not attached", ErrOrder, h.slot)
	}
	if n = headerSize + int(h.bytes); h.info&infoMore != 0 || n > MaxGroup {
		if n, err = r.scan(h.slot, p); n == 0 || err != nil {
			return 0, out, err
		}
	}
	r.scanned = 0
	if f.state == followDiverged {
		return n, out, nil
	}
	r.opt.Target.Lock(h.slot)
	defer r.opt.Target.Unlock(h.slot)
	if !r.in.accepts(h.slot, f.term) || !r.opt.Positions.follows(h.slot, r.in.number) {
		return n, r.diverge(h.slot, f, r.in.mu.offset+uint64(n), out), nil
	}
	switch {
	case r.opt.Positions.inDoubt(h.slot):
		err = r.bufferEffects(h.slot, f, p[:n])
	case h.info&infoMore != 0: // check all effects first, for atomicity
		if err = r.applyEffects(p[:n], f, onlyCheck); err == nil {
			err = r.applyEffects(p[:n], f, applyNow)
		}
	default:
		err = r.applyEffect(h, p[headerSize:n:n], f, applyNow)
	}
	if err != nil {
		return 0, out, err
	}
	if f.state == followDiverged {
		return n, r.diverge(h.slot, f, r.in.mu.offset+uint64(n), out), nil
	}
	if r.opt.Positions.Recording() {
		group, rest := r.in.splitPreSent(p[:n])
		r.opt.Positions.RecordFrames(h.slot, group, rest)
	}
	return n, out, nil
}

type applyMode uint8

const (
	onlyCheck applyMode = iota
	applyNow
	applyLate // apply buffered effects, which the position already counts
)

// applyEffects applies or checks the effects in p, and stops if the slot diverges.
func (r *Receiver) applyEffects(p []byte, f *replicaSlot, mode applyMode) error {
	for len(p) > 0 && f.state != followDiverged {
		h, body, rest, _, err := parseFrame(p, false)
		if err != nil {
			return err
		}
		if err := r.applyEffect(h, body, f, mode); err != nil {
			return err
		}
		p = rest
	}
	return nil
}

// scan returns the length of the atomic group at the start of p, or 0 if it is incomplete.
func (r *Receiver) scan(slot uint16, p []byte) (n int, err error) {
	if r.scanned > len(p) {
		r.scanned = 0
	}
	for at := r.scanned; ; {
		h, _, rest, ok, err := parseFrame(p[at:], false)
		switch {
		case err != nil:
			return 0, err
		case !ok:
			r.scanned = at
			return 0, nil
		case h.typ != frameEffect || h.slot != slot:
			return 0, fmt.Errorf("%w: %s of slot %d within an effect group of slot %d", ErrOrder, h.typ, h.slot, slot)
		}
		if at = len(p) - len(rest); at > MaxGroup {
			return 0, fmt.Errorf("%w: an effect group of more than %d bytes", ErrFrame, MaxGroup)
		}
		if h.info&infoMore == 0 {
			return at, nil
		}
	}
}

var errEffectTooLong = errors.New("a write was too large to replicate")

// applyEffect applies or checks one effect. On failure the slot diverges. The caller must hold the slot's latch.
func (r *Receiver) applyEffect(h header, body []byte, f *replicaSlot, mode applyMode) error {
	var e effect
	err := e.parse(h, body, r.args)
	if err != nil {
		return err
	}
	retained := false
	if h.info&infoPreSent != 0 && len(e.args) > 0 {
		if e.args[e.last], retained, err = r.in.preSentValue(e.preSentID, e.size); err != nil {
			return err
		}
		if mode == applyLate { // no sender does this, but ApplyLate must never get mutable memory
			e.args[e.last] = r.opt.Target.Retain(e.args[e.last])
		}
	}
	refusal := errEffectTooLong
	switch {
	case len(e.args) == 0:
	case mode == onlyCheck:
		refusal = r.opt.Target.Check(h.slot, e.args)
	case mode == applyLate && f.state != followSync:
		refusal = r.opt.Target.ApplyLate(h.slot, int(h.info&infoDB), e.args)
	case retained && f.state != followSync:
		refusal = r.applyRetained(h, e.args, e.last)
	default:
		refusal = r.opt.Target.Apply(h.slot, int(h.info&infoDB), e.args, f.state == followSync)
	}
	clear(e.args) // do not retain the caller's buffer
	if r.args = e.args[:0]; cap(r.args) > keepArgs {
		r.args = nil
	}
	switch {
	case refusal != nil:
		r.invalidate(h.slot, f, refusal)
	case mode != onlyCheck:
		if mode == applyNow {
			r.opt.Positions.applied(h.slot, f.term)
		}
		if e.id.Origin != 0 {
			r.opt.Dedup.Record(e.id, h.slot, e.reply)
		}
	}
	return nil
}

// applyRetained applies an effect so that the target may keep args[long], a retained value, without copying it.
func (r *Receiver) applyRetained(h header, args [][]byte, long int) error {
	if err := r.opt.Target.Check(h.slot, args); err != nil {
		return err
	}
	for i := range args {
		if i != long {
			args[i] = r.opt.Target.Retain(args[i])
		}
	}
	return r.opt.Target.ApplyLate(h.slot, int(h.info&infoDB), args)
}
