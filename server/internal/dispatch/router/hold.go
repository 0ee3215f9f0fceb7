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
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
	"github.com/ringcache/ringcache/server/resp"
)

// MaxHeldBytes is the size of an event loop's held requests, per size class, up to which a write may wait for memory.
// It equals the in-flight limit of one link.
const MaxHeldBytes = 64 << 20

// heldLimit bounds the bytes of all requests that an event loop holds: those that wait in the middle of a pipeline,
// came from a peer, or have lost their link. Each size class counts separately, and one request may exceed the limit.
//
// Backpressure comes from the senders, whose clients wait when a link is full. So the limit allows for several full
// links, and only protects the memory of a node that many others send to. Pausing reads from the links instead would
// stall the requests and cancels of all other clients.
const heldLimit = 4 * MaxHeldBytes

// heldRequest is a request that waits for the cluster map, a link or the lease to change. It owns its bytes.
type heldRequest struct {
	wait.Entry
	r      request.Request // only the fields that a retry needs
	drains bool            // at the last try, it had to wait for earlier requests of its client
	slots  []uint16        // the keys' slots; later requests for these slots wait behind this one
}

// HoldExpired reports whether the outage that stops a request is older than --hold, so that it fails at once.
func (rt *Router) HoldExpired(downSince time.Duration) bool {
	return downSince > 0 && rt.loop.Mono() >= downSince+rt.view.Settings.Hold
}

// heldSize returns the bytes of r that count toward the limits. The staged value of a local client does not: that
// client waits, and the ledger charges it.
func heldSize(r *request.Request) int {
	if r.Hops == 0 {
		return len(r.Raw)
	}
	return r.Size()
}

// mayHold reports whether a request of n bytes can be kept within MaxHeldBytes.
func (rt *Router) mayHold(n int) bool { return rt.heldBytes[proxy.SizeClass(n)]+n <= MaxHeldBytes }

// Hold implements request.Holder. A request that returns after its deadline fails here: if its link reconnects within
// a tick each time, ExpireHeld never sees it.
func (rt *Router) Hold(r *request.Request, deadline time.Duration) {
	if rt.loop.Mono() > deadline {
		rt.timeOut(r)
		return
	}
	if rt.heldBytes[proxy.SizeClass(heldSize(r))] >= cmp.Or(rt.view.Settings.MaxHeld, heldLimit) {
		text := rt.holdError(r)
		unserved := text == resp.ErrSlotNotServed || text == resp.ErrLoading && rt.view.Leased
		if unserved && rt.hasPrimary(rt.req.Slots(r.Raw)) {
			text = request.ErrQueueFull
		}
		rt.drop(r, request.ErrorReply(text))
		return
	}
	rt.counters.Count[stats.Held]++
	h := &heldRequest{Entry: wait.Entry{Since: rt.loop.Mono(), Deadline: deadline}, r: request.Request{
		Raw: r.Raw, Staged: r.Staged, Caller: r.Caller, Hops: r.Hops, Part: r.Part, Cover: r.Cover,
		Epoch: r.Epoch, Sink: r.Sink, Tag: r.Tag, ID: r.ID, Contended: r.Contended,
	}}
	if h.r.OwnsRaw = ownsLongRaw(r) && !r.Row.Has(command.Blocking); !h.r.OwnsRaw { // a retry rewrites the timeout
		h.r.Raw = longcopy.Append(nil, r.Raw)
	}
	h.slots = rt.orderedSlots(h.r.Raw)
	if r.Exclusive {
		rt.enqueue(h, wait.Resent)
	} else {
		rt.enqueue(h, wait.Held)
	}
}

// drop finishes a request that will not run. reply may be nil.
func (rt *Router) drop(r *request.Request, reply []byte) {
	r.DiscardStaged()
	rt.proxy.Finish(r.Sink, r.Tag, r.ID, reply)
}

// orderedSlots returns the slots whose later requests wait behind a held request. A batch has none, because its client
// sends nothing on its slots until it is answered, and it must not delay other clients of so many slots.
func (rt *Router) orderedSlots(raw []byte) []uint16 {
	if row, args := rt.req.Command(raw); row != nil && !row.IsBatch() {
		return rt.req.AppendSlots(nil, row, args)
	}
	return nil
}

// DispatchOrHold routes a request that no session can park.
func (rt *Router) DispatchOrHold(r request.Request) {
	if v, _ := rt.Dispatch(&r); v != request.Finished {
		rt.Hold(&r, rt.view.HoldDeadline())
	}
}

// held returns the held requests in the order in which they are retried.
func (rt *Router) held() []*heldRequest {
	return wait.Owners[*heldRequest](&rt.req.Queue, wait.Resent, wait.Held)
}

// enqueue puts h into the wait queue, and makes later requests for its slots wait behind it.
func (rt *Router) enqueue(h *heldRequest, why wait.Reason) {
	rt.req.Queue.Put(&h.Entry, h, why)
	rt.heldByID[request.ID{Sink: h.r.Sink, Tag: h.r.Tag}] = h
	rt.heldBytes[proxy.SizeClass(heldSize(&h.r))] += heldSize(&h.r)
	rt.stagedBytes += heldSize(&h.r) - len(h.r.Raw)
	rt.holdSlots(h.slots, h.r.Hops)
}

func (rt *Router) dequeue(h *heldRequest) {
	rt.req.Queue.Remove(&h.Entry)
	if id := (request.ID{Sink: h.r.Sink, Tag: h.r.Tag}); rt.heldByID[id] == h { // a peer may reuse a tag
		delete(rt.heldByID, id)
	}
	rt.heldBytes[proxy.SizeClass(heldSize(&h.r))] -= heldSize(&h.r)
	rt.stagedBytes -= heldSize(&h.r) - len(h.r.Raw)
	rt.releaseSlots(h.slots, h.r.Hops)
}

func (rt *Router) holdSlots(slots []uint16, hops uint8) {
	for _, slot := range slots {
		rt.heldSlots[request.OrderKey{Slot: slot, Hops: hops}]++
	}
}

func (rt *Router) releaseSlots(slots []uint16, hops uint8) {
	for _, slot := range slots {
		key := request.OrderKey{Slot: slot, Hops: hops}
		if rt.heldSlots[key]--; rt.heldSlots[key] == 0 {
			delete(rt.heldSlots, key)
		}
	}
}

// HeldBefore reports whether an earlier request with that slot and hop count is held, or is in flight on another
// path. A new request must then wait too, or it could overtake one of the same client.
func (rt *Router) HeldBefore(slot uint16, hops uint8) bool {
	return len(rt.heldSlots) > 0 && rt.heldSlots[request.OrderKey{Slot: slot, Hops: hops}] != 0 || rt.proxy.MayOvertakeRelayed(slot, hops)
}

// HoldStats summarizes the held requests of an event loop.
type HoldStats struct {
	Requests, Bytes int
	Slots           int           // distinct (slot, hop count) pairs for which new requests must wait
	Until           time.Duration // monotonic: deadline of the first request
}

// HoldStats returns a summary of the held requests.
func (rt *Router) HoldStats() HoldStats {
	h := HoldStats{Requests: rt.Held(), Bytes: rt.heldBytes[0] + rt.heldBytes[1], Slots: len(rt.heldSlots)}
	if h.Requests > 0 {
		h.Until = rt.held()[0].Deadline
	}
	return h
}

// Held returns how many requests are held.
func (rt *Router) Held() int { return rt.req.Queue.Len(wait.Resent, wait.Held) }

// HoldUntil returns the deadline for a request that could not be dispatched: --hold after its outage began. So a
// cluster that has been down for long fails requests immediately.
func (rt *Router) HoldUntil(downSince time.Duration) time.Duration {
	now := rt.loop.Mono()
	return min(now, cmp.Or(downSince, now)) + rt.view.Settings.Hold
}

// RetryHeld retries the held requests in arrival order. If one is split, its held parts inherit its position.
func (rt *Router) RetryHeld() {
	list := rt.held()
	for _, h := range list {
		rt.dequeue(h) // each request waits only behind earlier ones
	}
	rt.retrying = true
	for _, h := range list {
		if h.r.Sink = rt.req.RetrySink(h.r.Sink, h.r.ID, h.r.Raw); h.r.Sink.Gone() {
			rt.drop(&h.r, nil)
			continue
		}
		args, ok := rt.req.Parse(h.r.Raw)
		if !ok {
			rt.drop(&h.r, request.ErrorReply(resp.ErrInternal))
			continue
		}
		r := h.r
		r.Row, r.Args, r.HeldAt, r.Deadline = rt.req.Lookup(args), args, h.Since, h.Deadline
		if r.Row != nil && r.Row.Has(command.Blocking) {
			r.Args, r.Raw = rt.WithTimeLeft(r.Row, args, h.r.Raw, h.Since)
		}
		presence := Present
		if c, ok := h.r.Sink.(client); ok {
			presence = c.CheckHeld(r.Row, r.Args, h.r.Tag)
		}
		// The client has hung up, but an earlier primary may have served the request. Retry it to find out.
		if presence == Absent && request.NeedsOutcome(h.r.Sink.(client).WithdrawalSink(), h.r.ID) {
			h.r.Sink, h.r.Raw, presence = h.r.Sink.(client).WithdrawalSink(), rt.req.WithMinTimeout(h.r.Raw), Present
			r.Sink, r.Raw = h.r.Sink, h.r.Raw
			r.Args, _ = rt.req.Parse(h.r.Raw)
		}
		switch {
		case presence == Absent:
			rt.drop(&h.r, nil)
			h.r.Sink.(client).Withdrawn(h.r.Tag)
		case presence == Unknown || !rt.dispatchHeld(&r, h):
			rt.enqueue(h, wait.Held)
		}
	}
	missed := rt.missed
	rt.retrying, rt.missed = false, nil
	for _, c := range missed {
		rt.Cancel(c.id, c.why)
	}
}

// missedCancel is a cancel that did not find its request during RetryHeld. It is repeated afterwards.
type missedCancel struct {
	id  request.ID
	why request.CancelReason
}

// dispatchHeld retries a held request, and reports whether it can leave the queue. Waiting for capacity extends its
// deadline, so that backpressure never times it out.
func (rt *Router) dispatchHeld(r *request.Request, h *heldRequest) bool {
	if rt.rejectRevoked(r) {
		r.DiscardStaged()
		return true
	}
	v, _ := rt.Dispatch(r)
	if h.r.Staged != nil && r.Staged == nil { // the value may have moved into r.Raw
		h.r.Raw, h.r.Staged = r.Raw, nil
	}
	if v == request.LinkFull {
		h.Deadline = max(h.Deadline, rt.loop.Mono()+max(rt.view.Settings.Hold, scriptGrace))
	}
	h.drains = v == request.MustDrain
	if c, ok := r.Sink.(client); ok && h.drains {
		c.WakeAtReply()
	}
	return v == request.Finished
}

// DownError returns the error text for the encoded request raw after it could not be served in time.
func (rt *Router) DownError(raw []byte, cover *ring.SlotSet) string {
	return rt.downError(raw, cover, len(raw))
}

func (rt *Router) downError(raw []byte, cover *ring.SlotSet, size int) string {
	switch h := rt.lockHolder(raw, cover); {
	case !rt.view.Leased:
		return rt.loadingOr(resp.ErrClusterDown)
	case h.IsBusy():
		row, _ := rt.req.Command(raw)
		return driver.BusyError(row, h)
	case rt.allServed(slices.Values(rt.req.Slots(raw))) && rt.lacksMemory(raw, size):
		return resp.ErrOOM
	}
	return rt.loadingOr(resp.ErrSlotNotServed)
}

// Loading reports whether slots are being restored from disk.
func (rt *Router) Loading() bool { return rt.shared.Loading != nil && rt.shared.Loading() }

// loadingOr returns Redis's LOADING error while slots are being restored from disk, and otherwise text.
func (rt *Router) loadingOr(text string) string {
	if rt.Loading() {
		return resp.ErrLoading
	}
	return text
}

// anyLocked reports whether a transaction has locked any of slots on this node.
func (rt *Router) anyLocked(slots iter.Seq[uint16]) bool {
	ks := rt.exec.Ctx.KS
	if !ks.AnyTxnLocked() {
		return false
	}
	for slot := range slots {
		ks.LockSlot(slot)
		locked := ks.IsTxnLocked(slot)
		ks.UnlockSlot(slot)
		if locked {
			return true
		}
	}
	return false
}

// hasPrimary is like allServed, but also accepts slots that this node is handing off or is about to serve.
func (rt *Router) hasPrimary(slots []uint16) bool {
	return !slices.ContainsFunc(slots, func(slot uint16) bool {
		return (!rt.view.Leased || rt.view.Map.Slots[slot].Primary != rt.view.Self) && !rt.hasLink(slot)
	})
}

// holdError returns the error text for a request that can no longer be held.
func (rt *Router) holdError(r *request.Request) string {
	if r.ID.Retry {
		return request.ErrLostWrite
	}
	return rt.downError(r.Raw, r.Cover, r.Size())
}

// Cancel cancels a blocked or held request, here or on its primary. It returns false if the request is not waiting.
func (rt *Router) Cancel(id request.ID, why request.CancelReason) bool {
	if p := rt.req.Waits.Get(id); p != nil {
		return p.Cancel(why)
	}
	h := rt.heldByID[id]
	if h == nil {
		if rt.retrying { // it may be among those that RetryHeld has taken out
			rt.missed = append(rt.missed, missedCancel{id, why})
		}
		return false
	}
	if rt.req.RetrySink(h.r.Sink, h.r.ID, h.r.Raw) != h.r.Sink {
		return false // the client is gone, but the write may be partly applied
	}
	if why == request.Superseded && rt.hasPrimary(h.slots) || request.NeedsOutcome(h.r.Sink, h.r.ID) {
		rt.heldBytes[proxy.SizeClass(heldSize(&h.r))] -= heldSize(&h.r)
		h.r.Raw = rt.req.WithMinTimeout(h.r.Raw)
		rt.heldBytes[proxy.SizeClass(heldSize(&h.r))] += heldSize(&h.r)
		return true
	}
	rt.dequeue(h)
	rt.drop(&h.r, why.ReplyInTransit(h.r.Sink, h.r.Proto, h.r.ID))
	return true
}

// withdraw removes a held request, unless it is a retry and may already have run.
func (rt *Router) withdraw(id request.ID) bool {
	h := rt.heldByID[id]
	if h == nil || h.r.ID.Retry {
		return false
	}
	rt.dequeue(h)
	rt.drop(&h.r, nil)
	return true
}

// SendBack hands blocked requests back to their sender, a node that is marked down, because elements popped for them
// would be lost. If the node only hangs, it retries them later.
func (rt *Router) SendBack(id ring.NodeID) {
	from := func(to request.ReplySink) request.Peer {
		if peer, ok := to.(request.Peer); ok && peer.Node() == id {
			return peer
		}
		return nil
	}
	rt.exec.SendBack(func(to request.ReplySink) bool { return from(to) != nil })
	for p := range rt.req.Waits.All() {
		if b, ok := p.(*proxy.Wait); ok {
			if peer := from(b.ID.Sink); peer != nil {
				peer.Disconnect(proxy.ErrPeerDown) // closing the connection cancels its relayed requests
			}
		}
	}
	for _, h := range rt.held() {
		if peer := from(h.r.Sink); peer != nil && rt.req.Has(h.r.Raw, command.Blocking) {
			peer.Disconnect(proxy.ErrPeerDown) // redirecting would lose the ID of a request that may have been served
		}
	}
}

// WithTimeLeft subtracts the time held from a blocking command's timeout. It leaves at least a millisecond, so that the
// keys are checked once.
func (rt *Router) WithTimeLeft(row *command.Row, args [][]byte, raw []byte, since time.Duration) ([][]byte, []byte) {
	if !row.ArityOK(len(args)) || !row.MayBlock(args) || !row.HasTimeout(args) {
		return args, raw
	}
	left := max(1, row.TimeoutLeft(args, (rt.loop.Mono()-since).Milliseconds()))
	raw = row.AppendWithTimeout(nil, args, left)
	if again, ok := rt.req.Parse(raw); ok {
		args = again
	}
	return args, raw
}
