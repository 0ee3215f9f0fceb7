package replication

import (
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/writeid"
)

// How a replica follows a slot.
//
//	          Attach, equal                     SyncBegin
//	  (none) ---------------> live <-------.  .----------- not live <--.
//	     |                     |     SyncEnd \ v                       |
//	     |                     |            syncing                    |
//	     |                     `--------------+------------------------' it must not, or cannot, apply an effect
//	     `-- Attach, unequal --------------------------> not live
//
// Whenever a slot is not live although the primary may think so, the replica says so (Unequal) before it acknowledges
// anything that follows. The primary then holds back everything that waits for the slot. So the replica need not break the
// connection, which carries other slots, if it has a newer map than the primary and is itself the primary by now, or no
// replica any more.

// attach compares the primary's position with this copy's.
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

// began notes in which term a slot has begun anew, empty, if it is the one that the map speaks of. The caller holds the slot's lock.
func (r *Receiver) began(slot uint16, term uint64) {
	if r.in.mu.m.Slots[slot].Fresh {
		r.opt.Positions.txn.born[slot] = term
	}
}

// leave stops following a slot. The copy stays as it is.
func (r *Receiver) leave(slot uint16, f *followed) {
	r.opt.Target.Lock(slot)
	r.opt.Positions.leave(slot, r.in.number)
	r.opt.Target.Unlock(slot)
	f.state = notFollowed
}

// lose notes that the slot is not live, nor being synced, from the offset `at` on.
func (r *Receiver) lose(slot uint16, f *followed, at uint64, out []byte) []byte {
	r.opt.Positions.leave(slot, r.in.number)
	f.state = followNot
	return appendFrame(out, frameUnequal, 0, slot, at)
}

// record notes what was answered to a write of another node. The record comes with the sync of the slot, or belongs to a
// write that has just been done without any effect.
func (r *Receiver) record(slot uint16, f *followed, body []byte) {
	r.opt.Target.Lock(slot)
	defer r.opt.Target.Unlock(slot)
	if f.state != followNot && r.in.leads(slot, f.term) && r.opt.Positions.follows(slot, r.in.number) {
		id, reply, _ := writeid.Parse(body)
		r.opt.Requests.Done(id, slot, reply)
	}
}

// maxReserve limits the number of keys for which a replica makes room before they arrive.
const maxReserve = 1 << 20

// beginSync empties the slot. From here on its position equals nobody's, until the sync ends.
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

// endSync makes the slot live, unless it has been lost on the way.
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
		return r.lose(slot, f, at, out), nil // its position is that of a partial copy still
	}
	r.opt.Positions.follow(slot, theirs, r.in.number)
	f.state = followLive
	return out, nil
}

// run applies the effects of one run, which are at the start of p, when all of them have arrived.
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
	case h.info&infoMore != 0: // all of them, or none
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

// way says what is done with effects.
type way uint8

const (
	onlyCheck way = iota // it is only tested whether they could be applied
	applyNow
	applyLate // they are applied, and the position of the copy has them already
)

// effects does something with the effects in p until one of them loses the slot.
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

// scan returns the length of the run of effects at the start of p, or 0 if not all of it has arrived.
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
			return 0, fmt.Errorf("%w: %s of slot %d within a run of slot %d", ErrOrder, h.typ, h.slot, slot)
		}
		if at = len(p) - len(rest); at > MaxRun {
			return 0, fmt.Errorf("%w: a run of more than %d bytes", ErrFrame, MaxRun)
		}
		if h.info&infoMore == 0 {
			return at, nil
		}
	}
}

// errNotCarried says that a copy is lost because an effect was too long for a frame.
var errNotCarried = errors.New("replication: an effect was too long to be sent")

// effect applies or checks one effect, under the slot's lock. If this node can't apply it, its copy of the slot is lost.
func (r *Receiver) effect(h header, body []byte, f *followed, how way) error {
	e, err := parseEffect(h, body, r.args)
	if err != nil {
		return err
	}
	if h.info&infoParcel != 0 && len(e.args) > 0 {
		if e.args[len(e.args)-1], err = r.in.parcel(e.parcel, e.size); err != nil {
			return err
		}
		if how == applyLate { // no sender names a parcel here, but ApplyLate must never get memory that changes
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
	clear(e.args) // the bytes are the caller's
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
