package driver

import (
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// start begins a request's transaction, or queues it. Duplicates of a request share one transaction.
func (n *Driver) start(b *begun, now time.Duration) {
	if b.since = now; b.work == nil {
		n.lanes.waiting = append(n.lanes.waiting, b)
		return
	}
	if n.anyComing && n.coming.Has(b.work.Slots()[0]) {
		n.early = append(n.early, b)
		return
	}
	if b.id = b.r.ID.ID; b.id.Origin == 0 {
		b.id = n.ownID()
	}
	if w, ok := b.work.(Named); ok {
		w.Name(b.id)
	}
	n.begun[b.id.Number] = append(n.begun[b.id.Number], b)
	if !n.txn.Begin(b.id, b.work) {
		n.answer(b.id, nil, false) // not all nodes support transactions
	}
}

// newLocalID returns an ID for a transaction whose request has none.
func (n *Driver) ownID() writeid.ID {
	n.number++
	return writeid.ID{Origin: n.origin, Number: n.number, Low: n.number}
}

// complete finishes all requests with an ID. If ok is false, their event loops retry them.
func (n *Driver) answer(id writeid.ID, reply []byte, ok bool) {
	if b := n.batchOf(id); b != nil {
		n.endBatch(b, ok)
		return
	}
	list := n.begun[id.Number]
	rest := list[:0:0]
	for _, b := range list {
		if b.id.Origin != id.Origin {
			rest = append(rest, b)
			continue
		}
		b.reply, b.done = reply, ok
		if w, ok := b.work.(Ended); ok {
			w.End()
		}
		b.l.out = append(b.l.out, b)
	}
	if n.begun[id.Number] = rest; len(rest) == 0 {
		delete(n.begun, id.Number)
	}
}

// sendBack returns requests to their event loops for a retry.
func (n *Driver) sendBack(list []*begun) {
	for _, b := range list {
		if w, ok := b.work.(Ended); ok {
			w.End()
		}
		b.l.out = append(b.l.out, b)
	}
}

func (n *Driver) sendBackEarly() {
	n.sendBack(n.early)
	n.early = nil
}

// failTimedOut fails the requests that have waited for slot locks longer than --hold.
func (n *Driver) giveUp(now time.Duration) {
	hold := n.opt.Hold()
	for _, list := range n.begun {
		for _, b := range list {
			if now-max(b.since, n.AtWork()) > hold && n.txn.GiveUp(b.id) {
				w := resp.Writer{}
				w.Error(n.inVain(b.id))
				n.answer(b.id, w.B, true)
				break
			}
		}
	}
}

// timeoutError returns the error for a timed-out request. For a retry, an earlier attempt may still be in doubt.
func (n *Driver) inVain(id writeid.ID) string {
	for _, b := range n.begun[id.Number] {
		if b.id.Origin == id.Origin && b.r.ID.Retry {
			return request.ErrLostWrite
		}
	}
	return resp.ErrSlotNotServed
}

// panicked replies to the command that is crashing this node, so that no retry crashes the next primary too.
func (n *Driver) panicked() {
	out := resp.Writer{}
	out.Error(n.opt.ErrPanicked)
	var by request.ID
	if id, here := n.txn.Fail(out.B); here {
		for _, b := range n.begun[id.Number] {
			if b.id.Origin == id.Origin {
				by = request.ID{Sink: b.r.Sink, Tag: b.r.Tag}
			}
		}
	}
	for _, p := range n.peers {
		p.flush(true)
	}
	n.opt.Panicked(&n.keys.ctx, by)
}

// cancelTimedOut returns timed-out requests to their event loops, which fail them, while the node has no lease.
func (n *Driver) handBack(now time.Duration) {
	hold := n.opt.Hold()
	for _, list := range n.begun {
		for _, b := range list {
			if now-b.since > hold {
				n.txn.Forsake(b.id)
				n.answer(b.id, nil, false)
				break
			}
		}
	}
}

// requestTurns queues plain commands for the slots that are locked.
func (n *Driver) knock(slots []uint16) {
	for _, slot := range slots {
		if !n.txn.Free(slot) {
			n.txn.Knock(slot)
		}
	}
}

// startTurn leaves a slot to the event loops until each has retried its held commands.
func (n *Driver) open(slot uint16) {
	o := &opening{slot: slot}
	o.left.Store(int32(len(n.loops))) //nolint:gosec // a few
	n.opening[slot] = o
	n.opened = append(n.opened, o)
}

func (n *Driver) closeOpenings(tried []*opening) {
	for _, o := range tried {
		if n.opening[o.slot] == o {
			delete(n.opening, o.slot)
			n.txn.Opened(o.slot)
		}
	}
}

// unlockSlots releases the keyspace locks of finished transactions, and wakes the commands held for them.
func (n *Driver) giveBack() {
	if n.adopted != n.m {
		return // the state machine does not know yet which slots are in doubt
	}
	awaited := false
	for _, slot := range n.keys.ended {
		if !n.keys.taken.Has(slot) || !n.txn.Quiet(slot) || n.coming.Has(slot) {
			continue
		}
		n.keys.taken.Delete(slot)
		n.keys.under(slot, func() { awaited = n.opt.Keyspace.TxnUnlock(slot) || awaited })
	}
	n.keys.ended = n.keys.ended[:0]
	if len(n.opened) > 0 {
		for _, l := range n.loops {
			l.tell(func() { l.box.mu.opened = append(l.box.mu.opened, n.opened...) })
		}
		clear(n.opened)
		n.opened = n.opened[:0]
	} else if awaited {
		n.opt.WakeAll()
	}
	if n.keys.ctx.Waiters.HasReady() { // a transaction has changed keys of blocked commands
		n.loops[0].post(func() {})
	}
}

// ackWait is a log index whose replication a transaction waits for.
type waited struct {
	end  uint64
	safe uint64 // the replicated index at the last poll
}

// pollAcks passes replication progress to the state machine. Only urgentAcks makes acknowledgements wake the driver.
func (n *Driver) lookAtAcked() {
	n.lookAt(&n.unsafe)
	n.lookAt(&n.calm)
	n.keys.waits.Store(n.unsafe.Len() > 0 || n.anyComing)
}

// pollAckList polls one table. The state machine may add to it meanwhile, but never removes from it.
func (n *Driver) lookAt(list *slots.Table[waited]) {
	for i := list.Len() - 1; i >= 0; i-- {
		slot, w := list.At(i)
		safe := n.keys.Safe(slot)
		switch {
		case safe == w.safe:
			continue
		case safe >= w.end:
			list.Delete(slot)
		default:
			list.Put(slot, waited{w.end, safe})
		}
		n.txn.Acked(slot)
	}
}
