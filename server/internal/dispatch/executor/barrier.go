package executor

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// Replication barriers.
//
// A command runs immediately, but its reply is held until the in-sync replicas of its slots have acknowledged all
// effects up to that moment. Reads wait too, or they could return data that is lost with this node. A held reply stays
// in its connection's output (netloop.Conn.Hold) or in the barrier.
//
// With appendfsync always, or while the disk lags, replies also wait for this node's journal.
//
// Each event loop batch has one barrier, and barriers open in order. So acknowledgements are checked once per batch,
// and a client's replies stay in order. In exchange, a slow replica delays unrelated replies until it leaves the
// in-sync set.
//
// A barrier opens when each replica has acknowledged or left the in-sync set, provided that this node is still the
// primary in the same slot epoch. After a failover the new primary still acknowledges our stream, but ignores writes to
// slots that it now owns, so its acknowledgements prove nothing. The held replies are then dropped: clients are
// disconnected, and so are peers, which retry on the new primary.

// ackTarget is the stream offset that a replica must acknowledge.
type ackTarget struct {
	replica replicator.Replica
	end     uint64
}

// Barrier holds the replies of one batch until the replicas have acknowledged what they depend on.
type Barrier struct {
	targets       []ackTarget
	journal       uint64        // offset that the journal must release, or 0
	slots         []uint16      // slots of the keyed commands whose replies are held, with duplicates
	wideSlots     ring.SlotSet  // slots that held commands without a key list may have accessed
	wide          bool          // wideSlots is in use
	deposed       bool          // a command ran on a slot that this node had already lost
	m             *ring.Map     // newest map in which this node was confirmed as primary of the slots
	stalledAt     time.Duration // monotonic: when it was first found to depend on the leader, or 0
	expired       bool          // see ExpireBarriers
	outputs       []output
	ends          []int64 // per output: the offset up to which it is held
	pending       []heldPending
	replies       []heldReply
	bytes         []byte // backing store of replies, from the loop's pool
	zeroCopyBytes int    // total size of the zero-copy replies
}

// output is a client connection whose replies barriers can hold. Everything after a held reply is held too.
type output interface {
	// BarrierClosed returns the current end offset, up to which the batch's barrier holds the output.
	BarrierClosed() (end int64)
	// BarrierOpened releases the output up to end (all of it, if no barrier remains), or closes it if lost is set.
	BarrierOpened(end int64, lost error)
	// PendingReady releases the pending reply at pos, or closes the connection if lost is set.
	PendingReady(pos uint32, lost error)
}

// joiner is a ReplySink that merges the parts of a multi-node command.
type joiner interface {
	// Redo retries the slots in left on their current primaries. It returns false if retries cannot be deduplicated.
	Redo(part uint32, left *ring.SlotSet, by *ring.Map) bool
	HasOnePart() bool
}

// heldPending is a local reply that waits both for replicas and behind earlier replies of its session.
type heldPending struct {
	out output
	pos uint32
}

// heldReply is a reply for a sink, stored in Barrier.bytes[begin:end].
type heldReply struct {
	sink       request.ReplySink
	tag        uint32
	begin, end int
	zeroCopy   *longcopy.Borrowed // if not nil, used instead of Barrier.bytes
}

// errDeposed closes the connections of clients whose replies wait for replicas that now follow another primary.
var errDeposed = errors.New("the slot's primary changed before a write was acknowledged")

// errOutcomeUnknown is the reply to a request that ran here but was not acknowledged before a failover.
// The Go client matches "may or may not have been done".
const errOutcomeUnknown = "ERR the key's primary changed before its replicas acknowledged: the write may or may not have been done"

func (b *Barrier) empty() bool {
	return len(b.outputs) == 0 && len(b.pending) == 0 && len(b.replies) == 0
}

func (b *Barrier) replyBytes() int { return len(b.bytes) + b.zeroCopyBytes }

// require makes the barrier wait until a replica has acknowledged the offset end.
func (b *Barrier) require(of replicator.Replica, end uint64) {
	for i := range b.targets {
		if n := &b.targets[i]; n.replica == of {
			n.end = max(n.end, end)
			return
		}
	}
	b.targets = append(b.targets, ackTarget{of, end})
}

// HoldReply copies reply, and delivers it when the current barrier opens.
func (e *Executor) HoldReply(sink request.ReplySink, tag uint32, reply []byte) {
	b := e.Barrier
	b.replies = append(b.replies, heldReply{})
	r := &b.replies[len(b.replies)-1] // filled in place, which is faster than copying a literal
	r.sink, r.tag, r.begin, r.end = sink, tag, len(b.bytes), len(b.bytes)+len(reply)
	b.bytes = e.req.Buffers.Append(b.bytes, reply)
}

// deliverZeroCopy delivers the current command's zero-copy reply, now or when the barrier opens.
//
// A held reply can cost as much as a copy, because the next write to its key makes one. So it counts towards
// HeldReplyBytes, which throttles peers, and a local client's next command waits for it.
func (e *Executor) deliverZeroCopy(sink request.ReplySink, tag uint32, reply *longcopy.Borrowed) {
	if slot := e.Ctx.Slot; e.view.Replicated(slot) && e.NeedsAcks(slot) {
		e.Barrier.replies = append(e.Barrier.replies, heldReply{sink: sink, tag: tag, zeroCopy: reply})
		e.Barrier.zeroCopyBytes += reply.Len()
		if c, ok := sink.(localClient); ok {
			c.Serialize()
		}
		return
	}
	request.CompleteZeroCopy(sink, tag, reply)
}

// deliver sends the reply of a command that finished asynchronously, now or when the barrier opens.
func (e *Executor) deliver(sink request.ReplySink, tag uint32, reply []byte) {
	if e.needsAcksOfMany(nil) {
		e.HoldReply(sink, tag, reply)
		return
	}
	sink.Complete(tag, reply)
}

// HeldReplyBytes returns the size of the replies that are stored in barriers or are being built incrementally.
func (e *Executor) HeldReplyBytes() int {
	return e.barrierBytes + e.Barrier.replyBytes() + e.reads.bytes()
}

// CloseBarrier queues the barrier of this batch, and starts a new one.
func (e *Executor) CloseBarrier() {
	b := e.Barrier
	if b.empty() {
		b.reset()
		return
	}
	b.m = e.view.Map
	for _, o := range b.outputs {
		b.ends = append(b.ends, o.BarrierClosed())
	}
	e.barriers = append(e.barriers, b)
	e.barrierBytes += b.replyBytes()
	e.barrierCount.Store(int32(len(e.barriers)))
	e.Barrier = e.spareBarriers.get()
}

type barrierPool []*Barrier

func (p *barrierPool) put(b *Barrier) {
	if b.reset(); len(*p) < maxSpareBarriers {
		*p = append(*p, b)
	}
}

func (p *barrierPool) get() *Barrier {
	if n := len(*p); n > 0 {
		b := (*p)[n-1]
		*p = (*p)[:n-1]
		return b
	}
	return &Barrier{}
}

const maxSpareBarriers = 16

// Barriers returns the number of queued barriers. It is safe for concurrent use.
func (e *Executor) Barriers() int { return int(e.barrierCount.Load()) }

// Hold registers an output to be released when the barrier opens.
func (b *Barrier) Hold(o output) { b.outputs = append(b.outputs, o) }

// HoldPending registers the pending reply at pos to be released when the barrier opens.
func (b *Barrier) HoldPending(o output, pos uint32) {
	b.pending = append(b.pending, heldPending{o, pos})
}

// OpenBarriers releases the replies of queued barriers, up to the first one that must still wait.
func (e *Executor) OpenBarriers() {
	n := 0
	for ; n < len(e.barriers); n++ {
		b := e.barriers[n]
		ok, lost := e.mayOpen(b)
		if !ok {
			break
		}
		e.barrierBytes -= b.replyBytes()
		if lost {
			e.failBarrier(b)
		} else {
			e.openBarrier(b)
		}
		e.req.Buffers.Put(b.bytes)
		e.spareBarriers.put(b)
	}
	if n > 0 {
		e.barriers = slices.Delete(e.barriers, 0, n)
		e.barrierCount.Store(int32(len(e.barriers)))
	}
}

// mayOpen reports whether b has nothing left to wait for. lost means that this node has lost one of its slots,
// or its journal, or that b has timed out.
func (e *Executor) mayOpen(b *Barrier) (ok, lost bool) {
	ok = true
	if j := e.shared.Ownership.Replicator.Journal(); b.journal != 0 && j.Released() < b.journal {
		if ok = false; j.State() == journal.Failed {
			return true, true
		}
	}
	for _, n := range b.targets {
		acked := n.replica.Acked()
		unconfirmed := acked < n.end || acked == math.MaxUint64 || anyUnverified(n.replica, b)
		if unconfirmed && b.anySlot(n.replica.Waits) {
			ok = false
			break
		}
	}
	if b.deposed || e.deposed(b) { // checked last: the map changes before acknowledgements become meaningless
		return true, true
	}
	return ok || b.expired, !ok && b.expired
}

// anyUnverified reports whether replica f is not yet known to match this node in some slot of b.
func anyUnverified(f replicator.Replica, b *Barrier) bool {
	return f.AnyUnverified() && b.anySlot(f.Unverified)
}

func (b *Barrier) anySlot(ok func(slot uint16) bool) bool {
	if slices.ContainsFunc(b.slots, ok) {
		return true
	}
	if b.wide {
		for slot := range b.wideSlots.All() {
			if ok(slot) {
				return true
			}
		}
	}
	return false
}

// deposed reports whether this node has lost a slot of b since the commands ran. It uses the newest cluster map rather
// than the batch's, because the replicator does.
func (e *Executor) deposed(b *Barrier) bool {
	now := e.shared.Map()
	if now == b.m {
		return false
	}
	self := e.shared.Ownership.Self
	if b.anySlot(func(slot uint16) bool { return lostSlot(b.m, now, self, slot) }) {
		return true
	}
	b.m = now
	return false
}

func (e *Executor) openBarrier(b *Barrier) {
	for i, o := range b.outputs {
		o.BarrierOpened(b.ends[i], nil)
	}
	for _, p := range b.pending {
		p.out.PendingReady(p.pos, nil)
	}
	for _, o := range b.replies {
		switch gone := o.sink.Gone(); {
		case o.zeroCopy != nil && gone:
			o.zeroCopy.Release()
		case o.zeroCopy != nil:
			request.CompleteZeroCopy(o.sink, o.tag, o.zeroCopy)
		case !gone:
			o.sink.Complete(o.tag, b.bytes[o.begin:o.end:o.end])
		}
	}
}

// failBarrier drops the replies of b, whose outcome is unknown.
func (e *Executor) failBarrier(b *Barrier) {
	cause, text := errAckTimeout, errNotAcknowledged
	if !b.expired { // ExpireBarriers logs once for many barriers
		cause, text = errDeposed, errOutcomeUnknown
		e.shared.Logger.Warn("closing connections with unacknowledged replies: their slots have a new primary, or the disk has failed", "clients", len(b.outputs)+len(b.pending),
			"owed", len(b.replies), "slots", len(b.slots), "epoch", b.m.Epoch, "now", e.shared.Map().Epoch)
	}
	for i, o := range b.outputs {
		o.BarrierOpened(b.ends[i], cause)
	}
	for _, p := range b.pending {
		p.out.PendingReady(p.pos, cause)
	}
	for _, o := range b.replies {
		if o.zeroCopy != nil {
			o.zeroCopy.Release()
		}
		client, isClient := o.sink.(interface{ Disconnect(err error) })
		switch peer := request.PeerOf(o.sink); {
		case o.sink.Gone():
		case peer != nil:
			peer.Disconnect(cause) // the peer retries on the new primary, with the same write IDs
		case o.zeroCopy != nil && isClient: // a read: disconnect, as for a short reply
			client.Disconnect(cause)
		case !b.expired && b.redoPart(o.sink, o.tag, e.shared.Map()):
		default:
			request.Fail(o.sink, o.tag, text)
		}
	}
}

// redoPart retries this node's part of a cluster-wide write on the current primaries, which deduplicate it. It reports
// whether that was possible.
func (b *Barrier) redoPart(sink request.ReplySink, part uint32, now *ring.Map) bool {
	all, ok := sink.(joiner)
	return ok && all.Redo(part, b.allSlots(), now)
}

func (b *Barrier) allSlots() *ring.SlotSet {
	set := b.wideSlots
	for _, slot := range b.slots {
		set.Add(slot)
	}
	return &set
}

func (b *Barrier) reset() {
	clear(b.targets)
	clear(b.outputs)
	clear(b.pending)
	clear(b.replies)
	b.targets, b.outputs, b.pending, b.replies = b.targets[:0], b.outputs[:0], b.pending[:0], b.replies[:0]
	b.slots, b.ends, b.deposed, b.m, b.journal = b.slots[:0], b.ends[:0], false, nil, 0
	if b.wide {
		b.wideSlots, b.wide = ring.SlotSet{}, false
	}
	b.bytes, b.zeroCopyBytes, b.stalledAt, b.expired = nil, 0, 0, false
}

// UnackedSlots returns the slots that have a reply at a barrier.
func (e *Executor) UnackedSlots() *ring.SlotSet {
	e.takeServed() // the replies of served waiters count too
	e.OpenBarriers()
	set := e.Barrier.allSlots()
	for _, b := range e.barriers {
		set.AddAll(b.allSlots())
	}
	return set
}
