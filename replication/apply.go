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
	f.term, f.state = term, followNot
	if in.leads(slot, term) {
		r.opt.Target.Lock(slot)
		r.began(slot, term)
		if r.opt.Positions.Get(slot).same(theirs) && r.opt.Positions.yield(slot) {
			r.opt.Positions.follow(slot, theirs, in.number)
			f.state = followLive
		} else {
			r.opt.Positions.leave(slot, in.number)
		}
		r.opt.Target.Unlock(slot)
	}
	if f.state == followNot {
		out = appendFrame(out, frameUnequal, 0, slot, in.mu.offset+headerSize+uint64(len(body)))
	}
	return out, nil
}

// recordReset stores the term if the map says that the slot restarted empty in it. The caller must hold the latch.
func (r *Receiver) began(slot uint16, term uint64) {
	if r.in.mu.m.Slots[slot].Fresh {
		r.opt.Positions.txn.born[slot] = term
	}
}

// detach stops following a slot, and keeps its data.
func (r *Receiver) leave(slot uint16, f *followed) {
	r.opt.Target.Lock(slot)
	r.opt.Positions.leave(slot, r.in.number)
	r.opt.Target.Unlock(slot)
	f.state = notFollowed
}

// diverge stops applying to a slot, and appends a Diverged frame for the offset at.
func (r *Receiver) lose(slot uint16, f *followed, at uint64, out []byte) []byte {
	r.opt.Positions.leave(slot, r.in.number)
	f.state = followNot
	return appendFrame(out, frameUnequal, 0, slot, at)
}

// handleRecord stores a dedup record, which comes from a full sync or from a write without effects.
func (r *Receiver) record(slot uint16, f *followed, body []byte) {
	r.opt.Target.Lock(slot)
	defer r.opt.Target.Unlock(slot)
	if f.state != followNot && r.in.leads(slot, f.term) && r.opt.Positions.follows(slot, r.in.number) {
		id, reply, _ := writeid.Parse(body)
		r.opt.Requests.Done(id, slot, reply)
	}
}

// maxReserve limits the number of keys that a full sync preallocates.
const maxReserve = 1 << 20

// beginSync clears the slot. Its position is partial until the sync ends.
func (r *Receiver) beginSync(slot uint16, f *followed, body []byte, at uint64, out []byte) []byte {
	r.opt.Target.Lock(slot)
	defer r.opt.Target.Unlock(slot)
	if !r.in.leads(slot, f.term) {
		return r.lose(slot, f, at, out)
	}
	r.opt.Target.Clear(slot)
	r.opt.Target.Reserve(slot, int(min(number(body, 0), maxReserve)))
	r.opt.Requests.Forget(slot)
	r.opt.Positions.drop(slot)
	r.opt.Positions.txn.born[slot] = 0
	r.began(slot, f.term)
	r.opt.Positions.follow(slot, partial, r.in.number)
	f.state = followSync
	return out
}

// endSync makes the slot live, unless it diverged during the sync.
func (r *Receiver) endSync(slot uint16, f *followed, body []byte, at uint64, out []byte) ([]byte, error) {
	theirs, err := positionAt(body, 0)
	if err != nil || f.state == followNot {
		return out, err
	}
	if f.state != followSync {
		return out, fmt.Errorf("%w: end of a sync of slot %d that has not begun", ErrOrder, slot)
	}
	r.opt.Target.Lock(slot)
	defer r.opt.Target.Unlock(slot)
	if !r.in.leads(slot, f.term) || !r.opt.Positions.follows(slot, r.in.number) {
		return r.lose(slot, f, at, out), nil
	}
	if err := r.opt.Target.Filled(slot); err != nil {
		r.opt.Target.Lost(slot, err)
		return r.lose(slot, f, at, out), nil // the position stays partial
	}
	r.opt.Positions.follow(slot, theirs, r.in.number)
	f.state = followLive
	return out, nil
}

// handleGroup applies the atomic group of effects at the start of p, once all of it has arrived.
func (r *Receiver) run(h header, p, out []byte) (n int, outNow []byte, err error) {
	f := r.in.mu.slots.at(h.slot)
	if f == nil || f.state == notFollowed {
		return 0, out, fmt.Errorf("%w: effect on slot %d, which is not attached", ErrOrder, h.slot)
	}
	n, err = r.scan(h.slot, p)
	if n == 0 || err != nil {
		return 0, out, err
	}
	r.scanned = 0
	if f.state == followNot {
		return n, out, nil
	}
	r.opt.Target.Lock(h.slot)
	defer r.opt.Target.Unlock(h.slot)
	if !r.in.leads(h.slot, f.term) || !r.opt.Positions.follows(h.slot, r.in.number) {
		return n, r.lose(h.slot, f, r.in.mu.offset+uint64(n), out), nil
	}
	switch {
	case r.opt.Positions.waits(h.slot):
		err = r.keep(h.slot, f, p[:n])
	case h.info&infoMore != 0: // check all effects first, for atomicity
		if err = r.effects(p[:n], f, onlyCheck); err != nil || f.state == followNot {
			break
		}
		fallthrough
	default:
		err = r.effects(p[:n], f, applyNow)
	}
	if err != nil {
		return 0, out, err
	}
	if f.state == followNot {
		out = r.lose(h.slot, f, r.in.mu.offset+uint64(n), out)
	}
	return n, out, nil
}

type way uint8

const (
	onlyCheck way = iota
	applyNow
	applyLate // apply buffered effects, which the position already counts
)

// applyEffects applies or checks the effects in p, and stops if the slot diverges.
func (r *Receiver) effects(p []byte, f *followed, how way) error {
	for len(p) > 0 && f.state != followNot {
		h, body, rest, _, err := cut(p, false)
		if err != nil {
			return err
		}
		if err := r.effect(h, body, f, how); err != nil {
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
		h, _, rest, ok, err := cut(p[at:], false)
		switch {
		case err != nil:
			return 0, err
		case !ok:
			r.scanned = at
			return 0, nil
		case h.typ != frameEffect || h.slot != slot:
			return 0, fmt.Errorf("%w: %s of slot %d within an effect group of slot %d", ErrOrder, h.typ, h.slot, slot)
		}
		if at = len(p) - len(rest); at > MaxRun {
			return 0, fmt.Errorf("%w: an effect group of more than %d bytes", ErrFrame, MaxRun)
		}
		if h.info&infoMore == 0 {
			return at, nil
		}
	}
}

var errNotCarried = errors.New("replication: an effect was too long to be sent")

// applyEffect applies or checks one effect. On failure the slot diverges. The caller must hold the slot's latch.
func (r *Receiver) effect(h header, body []byte, f *followed, how way) error {
	e, err := parseEffect(h, body, r.args)
	if err != nil {
		return err
	}
	if h.info&infoParcel != 0 && len(e.args) > 0 {
		if e.args[len(e.args)-1], err = r.in.parcel(e.parcel, e.size); err != nil {
			return err
		}
		if how == applyLate { // no sender does this, but ApplyLate must never get mutable memory
			e.args[len(e.args)-1] = r.opt.Target.Keep(e.args[len(e.args)-1])
		}
	}
	refusal := errNotCarried
	switch {
	case len(e.args) == 0:
	case how == onlyCheck:
		refusal = r.opt.Target.Check(h.slot, e.args)
	case how == applyLate && f.state != followSync:
		refusal = r.opt.Target.ApplyLate(h.slot, int(h.info&infoDB), e.args)
	default:
		refusal = r.opt.Target.Apply(h.slot, int(h.info&infoDB), e.args, f.state == followSync)
	}
	clear(e.args) // do not retain the caller's buffer
	if r.args = e.args[:0]; cap(r.args) > keepArgs {
		r.args = nil
	}
	switch {
	case refusal != nil:
		r.refuse(h.slot, f, refusal)
	case how != onlyCheck:
		if how == applyNow {
			r.opt.Positions.applied(h.slot, f.term)
		}
		if e.id.Origin != 0 {
			r.opt.Requests.Done(e.id, h.slot, e.reply)
		}
	}
	return nil
}
