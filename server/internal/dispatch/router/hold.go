package router

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
	"github.com/ringcache/ringcache/server/resp"
)

// MaxHeldBytes is the size of an event loop's held requests, per size class, up to which a write may wait for memory.
// It equals the in-flight limit of one link.
const MaxHeldBytes = 64 << 20

// heldLimit bounds all requests that a loop holds: those that wait in the middle of a pipeline, came over the bus, or
// have lost their link. Short and long ones count separately, and a single request may pass the limit.
//
// The backpressure comes from the senders, whose clients wait when a link is full. So the limit has capacity for
// several full links, and only protects the memory of a node that many others send to. To stop reading from the links
// instead would stall the requests and cancels of all other clients.
const heldLimit = 4 * MaxHeldBytes

// heldRequest is a request that waits for the cluster map, a link or the lease to change. It owns its bytes.
type held struct {
	command.Caller

	raw      []byte
	hops     uint8
	inVain   uint8
	part     bool
	first    bool // an Exclusive request, to be retried before those that waited for it
	drains   bool // at the last try, it had to wait for earlier requests of its client
	cover    *ring.SlotSet
	epoch    uint64
	to       request.ReplySink
	tag      uint32
	id       command.RequestID
	slots    []uint16      // of its keys; later requests for them wait behind it
	deadline time.Duration // monotonic: when it fails with CLUSTERDOWN
	since    time.Duration // monotonic: when it was first held
}

// HoldExpired reports whether the outage that stopped the last request is older than --hold, so that it fails at once.
func (l *Router) InVain() bool { return l.since > 0 && l.ev.Mono() >= l.since+l.view.Settings.Hold }

// mayHold reports whether a request of n bytes can be kept within MaxHeldBytes.
func (l *Router) mayHold(n int) bool { return l.heldBytes[proxy.KindBySize(n)]+n <= MaxHeldBytes }

// Hold implements request.Holder.
func (l *Router) Hold(r *request.Request, deadline time.Duration) {
	if l.heldBytes[proxy.KindBySize(len(r.Raw))] >= cmp.Or(l.view.Settings.MaxHeld, heldLimit) {
		text := l.notDone(r.ID, r.Raw, r.Cover)
		if text == resp.ErrSlotNotServed && l.hasPrimary(l.req.Slots(r.Raw)) {
			text = request.ErrQueueFull
		}
		l.links.Finish(r.To, r.Tag, r.ID, request.ErrorReply(text))
		return
	}
	l.usage.Count[stats.Held]++
	h := held{
		raw: longcopy.Append(nil, r.Raw), Caller: r.Caller, hops: r.Hops, part: r.Part, cover: r.Cover,
		epoch: r.Epoch, to: r.To, tag: r.Tag, id: r.ID, deadline: deadline, since: l.ev.Mono(), first: r.KeepsTurn, inVain: r.InVain,
	}
	h.slots = l.req.Slots(h.raw)
	l.keep(&h)
	l.held.push(h)
}

// track adds h to the byte and slot counts of held requests.
func (l *Router) keep(h *held) {
	l.heldBytes[proxy.KindBySize(len(h.raw))] += len(h.raw)
	l.holdSlots(h.slots, h.hops)
}

func (l *Router) release(h *held) {
	l.heldBytes[proxy.KindBySize(len(h.raw))] -= len(h.raw)
	l.releaseSlots(h.slots, h.hops)
}

func (l *Router) holdSlots(slots []uint16, hops uint8) {
	for _, slot := range slots {
		l.heldSlots[request.Line{Slot: slot, Hops: hops}]++
	}
}

func (l *Router) releaseSlots(slots []uint16, hops uint8) {
	for _, slot := range slots {
		line := request.Line{Slot: slot, Hops: hops}
		if l.heldSlots[line]--; l.heldSlots[line] == 0 {
			delete(l.heldSlots, line)
		}
	}
}

// HeldBefore reports whether an earlier request with that slot and hop count is held, or was relayed under an older
// cluster map. A new request must then wait too, or it could overtake one of the same client.
func (l *Router) HeldBefore(slot uint16, hops uint8) bool {
	if (len(l.heldSlots) == 0 || l.heldSlots[request.Line{Slot: slot, Hops: hops}] == 0) && !l.links.PassedByOldMap(slot, hops) {
		return false
	}
	l.since = 0
	return true
}

// HoldStats summarizes the held requests of an event loop.
type Holding struct {
	Requests, Bytes int
	Slots           int           // of their keys
	Until           time.Duration // monotonic: deadline of the first request
}

// HoldStats returns a summary of the held requests.
func (l *Router) Holding() Holding {
	h := Holding{Requests: l.held.len(), Bytes: l.heldBytes[0] + l.heldBytes[1], Slots: len(l.heldSlots)}
	for first := range l.held.all() {
		h.Until = first.deadline
		break
	}
	return h
}

// Held returns how many requests are held.
func (l *Router) Held() int { return l.held.len() }

// HoldUntil returns the deadline for the request that just failed to dispatch, if it is held at the time from.
func (l *Router) HoldUntil(from time.Duration) time.Duration { return l.view.HoldFor(from, l.since) }

// RetryHeld retries the held requests in arrival order. If one is split, its held parts inherit its position.
func (l *Router) RetryHeld() {
	list := l.held.drain()
	inTurn(list)
	l.heldBytes = [2]int{}
	l.retrying.begin()
	clear(l.heldSlots) // each request waits only behind earlier ones
	for _, t := range l.turns {
		l.holdSlots(t.slots, t.hops)
	}
	keep := l.spareHeld
	for i := range list {
		keep = append(keep, l.held.drain()...) // held parts of the previous request
		h := &list[i]
		if h.to = l.req.Heir(h.to, h.id, h.raw); h.to.Gone() {
			l.links.Finish(h.to, h.tag, h.id, nil)
			continue
		}
		args, ok := l.req.Parse(h.raw)
		if !ok {
			l.links.Finish(h.to, h.tag, h.id, request.ErrorReply(resp.ErrInternal))
			continue
		}
		r := request.Request{
			Row: l.req.Lookup(args), Args: args, Raw: h.raw, Caller: h.Caller, Hops: h.hops, Part: h.part,
			Cover: h.cover, Epoch: h.epoch, To: h.to, Tag: h.tag, ID: h.id, HeldAt: h.since, Deadline: h.deadline, InVain: h.inVain,
		}
		if r.Row != nil && r.Row.Has(command.Blocking) {
			r.Args, r.Raw = l.WithTimeLeft(r.Row, args, h.raw, h.since)
		}
		who := Present
		if c, ok := h.to.(client); ok {
			who = c.Held(r.Row, r.Args, h.tag)
		}
		if who == Absent && request.Insists(h.to.(client).Leaving(), h.id) { // it may have been served
			h.to, h.raw, who = h.to.(client).Leaving(), l.req.Shortest(h.raw), Present
			r.To, r.Raw = h.to, h.raw
			r.Args, _ = l.req.Parse(h.raw)
		}
		switch {
		case who == Absent:
			l.links.Finish(h.to, h.tag, h.id, nil)
			h.to.(client).Withdrawn(h.tag)
		case who == Awaited || !l.dispatchHeld(&r, h):
			l.keep(h)
			keep = append(append(keep, l.held.drain()...), *h) // an incremental read held just now precedes h
		}
	}
	clear(list)
	l.spareHeld = list[:0]
	missed := l.missed
	l.held.refill(append(keep, l.held.drain()...))
	l.retrying.on, l.missed = false, nil
	for _, c := range missed {
		l.Cancel(c.id, c.why)
	}
}

// missedCancel is a cancel that did not find its request during RetryHeld. It is repeated afterwards.
type missedCancel struct {
	id  request.ID
	why request.Ending
}

// dispatchHeld tries a held request, and reports whether it need not be held any longer. One that waits for capacity
// has no deadline meanwhile, as in a session.
func (l *Router) dispatchHeld(r *request.Request, h *held) bool {
	v := l.Dispatch(r)
	if v == request.LinkFull {
		h.deadline = max(h.deadline, l.ev.Mono()+max(l.view.Settings.Hold, afterScript))
	}
	h.drains = v == request.MustDrain
	if c, ok := r.To.(client); ok && h.drains {
		c.WakeAtReply()
	}
	return v == request.Finished
}

// DownError returns the error text for the encoded request raw after it could not be served in time.
func (l *Router) DownError(raw []byte) string { return l.downError(raw, nil) }

func (l *Router) downError(raw []byte, cover *ring.SlotSet) string {
	switch h := l.holder(raw, cover); {
	case !l.view.Leased:
		return resp.ErrClusterDown
	case h.IsBusy():
		return driver.BusyError(l.rowOf(raw), h)
	case l.reaches(slices.Values(l.req.Slots(raw))) && l.lacksRoom(raw):
		return resp.ErrOOM
	}
	return resp.ErrSlotNotServed
}

// anyLocked reports whether a transaction has locked any of slots on this node.
func (l *Router) taken(slots iter.Seq[uint16]) bool {
	ks := l.own.Ctx.KS
	if !ks.AnyTxnLocked() {
		return false
	}
	for slot := range slots {
		ks.LockSlot(slot)
		taken := ks.IsTxnLocked(slot)
		ks.UnlockSlot(slot)
		if taken {
			return true
		}
	}
	return false
}

// hasPrimary is like allServed, but also accepts slots that this node is handing off or is about to serve.
func (l *Router) hasPrimary(slots []uint16) bool {
	return !slices.ContainsFunc(slots, func(slot uint16) bool {
		return (!l.view.Leased || l.view.Map.Slots[slot].Primary != l.view.Self) && l.LinkTo(slot) == nil
	})
}

// holdError returns the error text for a request that can no longer be held.
func (l *Router) notDone(id command.RequestID, raw []byte, cover *ring.SlotSet) string {
	if id.Retry {
		return request.ErrLostWrite
	}
	return l.downError(raw, cover)
}

// Cancel cancels a blocked or held request, here or on its primary. It returns false if the request is not waiting.
func (l *Router) Cancel(id request.ID, why request.Ending) bool {
	if p := l.req.Waits.Get(id); p != nil {
		return p.Cancel(why)
	}
	return l.cancelHeld(id, why)
}

// cancelHeld cancels a request that is still waiting for its slot to be served.
func (l *Router) cancelHeld(id request.ID, why request.Ending) bool {
	h := l.held.find(id)
	if h == nil {
		if l.retrying.on { // it may be among those that RetryHeld has taken out
			l.missed = append(l.missed, missedCancel{id, why})
		}
		return false
	}
	if l.req.Heir(h.to, h.id, h.raw) != h.to {
		return false // the client is gone, but the write may be partly applied
	}
	l.release(h)
	if why == request.Superseded && l.hasPrimary(h.slots) || request.Insists(h.to, h.id) {
		h.raw = l.req.Shortest(h.raw)
		l.keep(h)
		return true
	}
	was := l.held.remove(h)
	l.links.Finish(was.to, was.tag, was.id, why.ReplyInTransit(was.to, was.Proto, was.id))
	return true
}

// withdraw removes a held request, unless it is a retry and may already have run.
func (l *Router) withdraw(id request.ID) bool {
	h := l.held.find(id)
	if h == nil || h.id.Retry {
		return false
	}
	l.release(h)
	l.links.Finish(h.to, h.tag, h.id, nil)
	l.held.remove(h)
	return true
}

// SendBack returns the blocked requests of a node that is marked down, because elements popped for them would be lost.
// If the node only hangs, it retries them later.
func (l *Router) SendBack(id ring.NodeID) {
	from := func(to request.ReplySink) request.Peer {
		if peer, ok := to.(request.Peer); ok && peer.Node() == id {
			return peer
		}
		return nil
	}
	l.own.SendBack(func(to request.ReplySink) bool { return from(to) != nil })
	for p := range l.req.Waits.All() {
		if b, ok := p.(*proxy.Wait); ok {
			if peer := from(b.ID.To); peer != nil {
				peer.Cut(proxy.ErrPeerDown) // closing the connection cancels its relayed requests
			}
		}
	}
	for h := range l.held.all() {
		peer := from(h.to)
		if peer == nil {
			continue
		}
		if args, ok := l.req.Parse(h.raw); ok && l.req.MayWait(args) {
			peer.Cut(proxy.ErrPeerDown) // redirecting would lose the ID of a request that may have been served
		}
	}
}

// WithTimeLeft subtracts the time held from a blocking command's timeout. It leaves at least a millisecond, so that the
// keys are checked once.
func (l *Router) WithTimeLeft(row *command.Row, args [][]byte, raw []byte, since time.Duration) ([][]byte, []byte) {
	if !row.ArityOK(len(args)) || !row.MayBlock(args) || !row.HasTimeout(args) {
		return args, raw
	}
	left := max(1, row.TimeoutLeft(args, (l.ev.Mono()-since).Milliseconds()))
	raw = row.AppendWithTimeout(nil, args, left)
	if again, ok := l.req.Parse(raw); ok {
		args = again
	}
	return args, raw
}
