package driver

import (
	"slices"
	"sync/atomic"
)

// turn is a pause between a slot's transactions, in which each event loop retries its held commands. If the transaction
// has woken blocked commands, they first get a turn of their own, during which the slot stays locked for all others.
type turn struct {
	slot        uint16
	waitersOnly bool
	left        atomic.Int32 // event loops that have not retried their commands yet
}

func (d *Driver) isOver(o *turn) bool { return d.turns[o.slot] != o }

func (d *Driver) isWaitersTurn(slot uint16) bool {
	o := d.turns[slot]
	return o != nil && o.waitersOnly
}

// requestTurns queues, on each locked slot, a pause between transactions in which the waiting commands can run.
func (d *Driver) requestTurns(slots []uint16) {
	for _, slot := range slots {
		if !d.txn.Free(slot) || d.isWaitersTurn(slot) {
			d.txn.RequestTurn(slot)
		}
	}
}

// GiveTurn leaves a slot to the event loops until each has retried its held commands.
func (s *txnStore) GiveTurn(slot uint16) (done bool) {
	s.driver.beginTurn(&turn{slot: slot})
	return false
}

func (d *Driver) beginTurn(o *turn) {
	o.left.Store(int32(len(d.loops)))
	d.turns[o.slot] = o
	d.newTurns = append(d.newTurns, o)
}

// leaveTurn records that an event loop has retried its commands, and reports whether the turn is over. That of blocked
// commands is over once they have run, so that an unrelated busy loop does not keep the slot locked.
func (d *Driver) leaveTurn(o *turn) (over bool) {
	if over = o.left.Add(-1) == 0; !over && o.waitersOnly {
		d.store.withLatch(o.slot, func() { over = !d.store.ctx.Waiters.HasWoken(o.slot) })
	}
	return over
}

func (d *Driver) endTurns(tried []*turn) {
	for _, o := range tried {
		if !d.isOver(o) {
			d.store.ended = append(d.store.ended, o.slot)
			delete(d.turns, o.slot)
			d.txn.EndTurn(o.slot)
		}
	}
}

// unlockSlots releases the keyspace locks of finished transactions, and wakes the commands held for them.
func (d *Driver) unlockSlots() {
	if d.adopted != d.m {
		return // the state machine does not know yet which slots are in doubt
	}
	awaited := d.store.mustWake
	d.store.mustWake = false
	for _, slot := range d.store.ended {
		keysFree := d.txn.Quiescent(slot) || d.store.channels.Has(slot)
		if !d.store.locked.Has(slot) || !keysFree || d.promoting.Has(slot) {
			continue
		}
		if d.isWaitersTurn(slot) {
			d.store.withLatch(slot, func() { d.store.ctx.Waiters.Admit(slot) })
			continue
		}
		d.store.locked.Delete(slot)
		d.store.withLatch(slot, func() { awaited = d.opt.Keyspace.TxnUnlock(slot) || awaited || d.store.ctx.Waiters.HasWoken(slot) })
	}
	d.store.ended = d.store.ended[:0]
	if len(d.newTurns) > 0 {
		for _, l := range d.loops {
			l.notify(func() { // a busy loop keeps at most one turn per slot
				l.mailbox.mu.newTurns = append(slices.DeleteFunc(l.mailbox.mu.newTurns, d.isOver), d.newTurns...)
			})
		}
		clear(d.newTurns)
		d.newTurns = d.newTurns[:0]
	} else if awaited {
		d.opt.WakeAll()
	}
	if d.store.ctx.Waiters.HasReady() { // a transaction has changed keys of blocked commands
		d.loops[0].ev.Post(func() {})
	}
}
