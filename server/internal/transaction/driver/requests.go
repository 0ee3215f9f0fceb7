package driver

import (
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// requestKey is a write ID without Low, which may differ in a retry.
type requestKey struct{ origin, number uint64 }

func keyOf(id writeid.ID) requestKey { return requestKey{id.Origin, id.Number} }

// start begins a request's transaction, or queues it. Duplicates of a request share one transaction.
func (d *Driver) start(b *pendingRequest, now time.Duration) {
	if b.since = now; d.anyPromoting && d.promoting.Has(b.declared()[0]) {
		d.early = append(d.early, b)
		return
	}
	if b.id = b.r.ID.ID; b.id.Origin == 0 {
		b.id = d.newLocalID()
	}
	setID(b.work, b.id)
	if first := d.requests[keyOf(b.id)]; first != nil {
		first.duplicates = append(first.duplicates, b)
		return
	}
	d.requests[keyOf(b.id)] = b
	switch {
	case b.slots != nil && !d.txn.InProgress(b.id): // a cancelled duplicate may still complete the request
		d.groups.waiting = append(d.groups.waiting, b)
	case b.mayRunAlone():
		d.begin(b.id, b.work)
	default:
		d.complete(b.id, nil, false)
	}
}

func (d *Driver) begin(id writeid.ID, work txn.Work) {
	if !d.txn.Begin(id, work) {
		d.complete(id, nil, false) // not all nodes support transactions
	}
}

// newLocalID returns an ID for a transaction whose request has none.
func (d *Driver) newLocalID() writeid.ID {
	d.number++
	return writeid.ID{Origin: d.origin, Number: d.number, Low: d.low}
}

// advanceLow updates the watermark of local IDs. Other nodes record them like any write ID, and refuse those below it.
func (d *Driver) advanceLow() {
	d.low = d.number + 1
	for key := range d.requests {
		if key.origin == d.origin {
			d.low = min(d.low, key.number)
		}
	}
	for number := range d.groups.running {
		d.low = min(d.low, number)
	}
}

// complete finishes all requests with an ID. If ok is false, their event loops retry them.
func (d *Driver) complete(id writeid.ID, reply []byte, ok bool) {
	if b := d.groupByID(id); b != nil {
		d.endGroup(b, ok)
		return
	}
	first := d.requests[keyOf(id)]
	if first == nil {
		return
	}
	delete(d.requests, keyOf(id))
	if first.group != nil {
		d.groups.end(first.group, nil)
	}
	first.finish(reply, ok)
	for _, b := range first.duplicates {
		b.finish(reply, ok)
	}
}

// finish returns a request to its event loop, which retries it unless done is set.
func (b *pendingRequest) finish(reply []byte, done bool) {
	b.reply, b.done = reply, done
	if w, ok := b.work.(Ender); ok {
		w.End()
	}
	b.l.out = append(b.l.out, b)
}

// sendBack returns requests to their event loops for a retry.
func (d *Driver) sendBack(list []*pendingRequest) {
	for _, b := range list {
		b.finish(nil, false)
	}
}

func (d *Driver) sendBackEarly() {
	d.sendBack(d.early)
	d.early = nil
}

// failTimedOut fails the requests that have waited for slot locks longer than --hold.
func (d *Driver) failTimedOut(now time.Duration) {
	hold := d.opt.Hold()
	for _, b := range d.requests {
		if now-max(b.since, d.LastActivity()) > hold && d.txn.GiveUp(b.id) {
			d.complete(b.id, request.ErrorReply(b.timeoutError()), true)
		}
	}
}

// timeoutError returns the error for a timed-out request. For a retry, an earlier attempt may still be in doubt.
func (b *pendingRequest) timeoutError() string {
	if b.r.ID.Retry || len(b.duplicates) > 0 {
		return request.ErrLostWrite
	}
	return resp.ErrSlotNotServed
}

// panicked replies to the command that is crashing this node, so that no retry crashes the next primary too.
func (d *Driver) panicked(c *command.Ctx) {
	var by request.ID
	id, here := d.txn.Fail(request.ErrorReply(d.opt.ErrPanicked))
	if b := d.requests[keyOf(id)]; here && b != nil {
		if n := len(b.duplicates); n > 0 { // the client waits for the latest retry
			b = b.duplicates[n-1]
		}
		by = request.ID{Sink: b.r.Sink, Tag: b.r.Tag}
	}
	for _, p := range d.peers {
		p.flush(true)
	}
	d.opt.Panicked(d.runner.loop, c, by)
}

// cancelTimedOut returns timed-out requests to their event loops, which fail them, while the node has no lease.
func (d *Driver) cancelTimedOut(now time.Duration) {
	hold := d.opt.Hold()
	d.cancelGroups(now, hold)
	for _, b := range d.requests {
		if now-b.since > hold {
			d.txn.Cancel(b.id)
			d.complete(b.id, nil, false)
		}
	}
}

// ackWait is a log index whose replication a transaction waits for.
type ackWait struct {
	end  uint64
	safe uint64 // the replicated index at the last poll
}

// lazyPollBatch is how many slots join lazyAcks before it is polled ahead of the next tick.
const lazyPollBatch = 32

// pollAcks passes replication progress to the state machine. Only urgentAcks makes acknowledgements wake the driver.
func (d *Driver) pollAcks() {
	d.pollAckList(&d.urgentAcks)
	if d.tick || d.lazyAcks.Len() >= d.lazyPollAt {
		d.pollAckList(&d.lazyAcks)
		d.lazyPollAt = d.lazyAcks.Len() + lazyPollBatch
	}
	d.store.waits.Store(d.urgentAcks.Len() > 0 || d.anyPromoting)
}

// pollAckList polls one table. The state machine may add to it meanwhile, but never removes from it.
func (d *Driver) pollAckList(list *slots.Table[ackWait]) {
	for i := list.Len() - 1; i >= 0; i-- {
		slot, w := list.At(i)
		safe := d.store.ReplicatedIndex(slot)
		switch {
		case safe == w.safe:
			continue
		case safe >= w.end:
			list.Delete(slot)
		default:
			list.Put(slot, ackWait{w.end, safe})
		}
		d.txn.Acked(slot)
	}
}
