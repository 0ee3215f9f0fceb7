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

// MaxHeldBytes bounds the held requests of a loop when a write is to wait for memory: the short ones, and the long ones
// again. It is as much as one link has in flight.
const MaxHeldBytes = 64 << 20

// heldLimit bounds all requests that a loop holds: those that wait in the middle of a pipeline, came over the bus, or
// have lost their link. Short and long ones count separately, and a single request may pass the limit.
//
// The backpressure comes from the senders, whose clients wait when a link is full. So the limit has capacity for
// several full links, and only protects the memory of a node that many others send to. To stop reading from the links
// instead would stall the requests and cancels of all other clients.
const heldLimit = 4 * MaxHeldBytes

// held is a request that waits for the map, a link or the lease to change. It owns its bytes.
type held struct {
	command.Caller

	raw      []byte
	hops     uint8
	inVain   uint8
	part     bool
	first    bool // it has come back, and others may have been held because of it
	drains   bool // at the last try, it had to wait for earlier requests of its client
	cover    *ring.SlotSet
	epoch    uint64
	to       request.ReplySink
	tag      uint32
	id       command.RequestID
	slots    []uint16      // of its keys: what comes later for one of them waits behind it
	deadline time.Duration // monotonic; then it is answered with CLUSTERDOWN
	since    time.Duration // monotonic: when it was held first
}

// InVain reports whether the cause for which the last request could not be served began so long ago that nothing is held for it any more. Such commands are refused at once, be it a whole pipeline.
func (l *Router) InVain() bool { return l.since > 0 && l.ev.Mono() >= l.since+l.view.Settings.Hold }

// mayHold reports whether a request of n bytes can be kept within MaxHeldBytes.
func (l *Router) mayHold(n int) bool { return l.heldBytes[proxy.KindBySize(n)]+n <= MaxHeldBytes }

// Hold implements request.Later.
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

// keep counts a held request, and release no longer does.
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

// HeldBefore reports whether a request for slot is held, so that a later one with as many hops has to wait as well: else it could overtake one of the
// same client in the batch in which the slot is served again. It also waits for those that this node has passed on by an older map.
func (l *Router) HeldBefore(slot uint16, hops uint8) bool {
	if (len(l.heldSlots) == 0 || l.heldSlots[request.Line{Slot: slot, Hops: hops}] == 0) && !l.links.PassedByOldMap(slot, hops) {
		return false
	}
	l.since = 0
	return true
}

// Holding is what a loop holds.
type Holding struct {
	Requests, Bytes int
	Slots           int           // of their keys
	Until           time.Duration // monotonic: when the first one is given up
}

// Holding says what is held.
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

// HoldUntil answers until when a request is held, from a time on, that could not be served just now.
func (l *Router) HoldUntil(from time.Duration) time.Duration { return l.view.HoldFor(from, l.since) }

// RetryHeld tries the held requests again in the order they came. One may be cut into parts, which are held in their turn. These take its place in the order.
func (l *Router) RetryHeld() {
	list := l.held.drain()
	inTurn(list)
	l.heldBytes = [2]int{}
	l.retrying.begin()
	clear(l.heldSlots) // each waits only behind those before it
	for _, t := range l.turns {
		l.holdSlots(t.slots, t.hops)
	}
	keep := l.spareHeld
	for i := range list {
		keep = append(keep, l.held.drain()...) // the parts of the request before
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
		case who == Absent: // the client has gone meanwhile
			l.links.Finish(h.to, h.tag, h.id, nil)
			h.to.(client).Withdrawn(h.tag)
		case who == Awaited || !l.dispatchHeld(&r, h):
			l.keep(h)
			keep = append(append(keep, l.held.drain()...), *h) // a read that it has found unfinished may have been held, and came before it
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

// missedCancel is a cancel that has not found its request while the held ones were tried again. It is repeated afterwards.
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

// DownError is what a client is told of a request, as RESP, whose slot nobody serves, or that there is no room for.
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

// taken reports whether a transaction has one of the slots, here.
func (l *Router) taken(slots iter.Seq[uint16]) bool {
	ks := l.own.Ctx.KS
	if !ks.AnyTaken() {
		return false
	}
	for slot := range slots {
		ks.LockSlot(slot)
		taken := ks.IsTaken(slot)
		ks.UnlockSlot(slot)
		if taken {
			return true
		}
	}
	return false
}

// hasPrimary is reaches, but also true while this node hands one of the slots over or is about to serve it.
func (l *Router) hasPrimary(slots []uint16) bool {
	return !slices.ContainsFunc(slots, func(slot uint16) bool {
		return (!l.view.Leased || l.view.Map.Slots[slot].Primary != l.view.Self) && l.LinkTo(slot) == nil
	})
}

// notDone is what a client is told of a request that has been held in vain.
func (l *Router) notDone(id command.RequestID, raw []byte, cover *ring.SlotSet) string {
	if id.Repeat {
		return request.ErrLostWrite
	}
	return l.downError(raw, cover)
}

// Cancel ends the waiting of a request, here or at the owner that it was sent to. It answers false where it does not wait, or no
// longer: its reply then is what it is.
func (l *Router) Cancel(id request.ID, why request.Ending) bool {
	if p := l.req.Waits.Get(id); p != nil {
		return p.Cancel(why)
	}
	return l.cancelHeld(id, why)
}

// cancelHeld is cancel for a request that is held: it waits for its slot to be served, and would wait for its key then.
func (l *Router) cancelHeld(id request.ID, why request.Ending) bool {
	h := l.held.find(id)
	if h == nil {
		if l.retrying.on { // it may be among those that RetryHeld has taken out
			l.missed = append(l.missed, missedCancel{id, why})
		}
		return false
	}
	if l.req.Heir(h.to, h.id, h.raw) != h.to {
		return false // its client has gone, but it may be half done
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

// withdraw takes back a request that is held, unless it has been sent before and may have been done.
func (l *Router) withdraw(id request.ID) bool {
	h := l.held.find(id)
	if h == nil || h.id.Repeat {
		return false
	}
	l.release(h)
	l.links.Finish(h.to, h.tag, h.id, nil)
	l.held.remove(h)
	return true
}

// SendBack gives a node back what waits here for its clients. It is down for the cluster: what they got would be lost. Where it only hangs, it asks again later.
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
				peer.Cut(proxy.ErrPeerDown) // what was passed on for it is withdrawn with its link
			}
		}
	}
	for h := range l.held.all() {
		peer := from(h.to)
		if peer == nil {
			continue
		}
		if args, ok := l.req.Parse(h.raw); ok && l.req.MayWait(args) {
			peer.Cut(proxy.ErrPeerDown) // so is what would wait here once its slot is served: sent back, it would lose its id, and may have been served elsewhere
		}
	}
}

// WithTimeLeft has a command that waits for a key do so for what is left of its time-out after it was held since then: one millisecond at least, as
// the key may be there.
func (l *Router) WithTimeLeft(row *command.Row, args [][]byte, raw []byte, since time.Duration) ([][]byte, []byte) {
	if !row.ArityOK(len(args)) || !row.Waits(args) || !row.TimesOut(args) {
		return args, raw
	}
	left := max(1, row.TimeoutLeft(args, (l.ev.Mono()-since).Milliseconds()))
	raw = row.AppendWithTimeout(nil, args, left)
	if again, ok := l.req.Parse(raw); ok {
		args = again
	}
	return args, raw
}
