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
// With appendfsync always, or while the disk lags, replies also wait until this node's journal is synced. While a slot
// of this node has no in-sync replica, they wait until it is written.
//
// Each event loop batch has one barrier per replica set, so acknowledgements are checked once per batch, and a slow
// replica delays only the replies that depend on it (barrier_queue.go). Sessions keep their own replies in order.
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

// barrier holds replies of one batch until the replicas have acknowledged what they depend on.
type barrier struct {
	dependencies
	m          *ring.Map     // newest map in which this node was confirmed as primary of the slots
	stalledAt  time.Duration // monotonic: when it was first found to depend on the leader, or 0
	expired    bool          // see ExpireBarriers
	outputs    []heldOutput
	pending    []heldPending
	replies    []heldReply
	bytes      []byte // backing store of replies, from the loop's pool
	replyBytes int    // total size of replies, including the zero-copy ones
	charged    int    // bytes of the long replies that HoldLongReply has charged to the ledger
}

// output is a client connection whose replies barriers can hold. Its barriers may open in any order.
type output interface {
	// BarrierOpened ends one hold on the output from that offset on, or closes the connection if lost is set.
	BarrierOpened(from int64, lost error)
	// PendingReady ends one hold on the pending reply at pos, or closes the connection if lost is set.
	PendingReady(pos uint32, lost error)
}

// heldOutput is a connection's output from an offset on.
type heldOutput struct {
	out  output
	from int64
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

// heldReply is a reply for a sink, stored in barrier.bytes[begin:end].
type heldReply struct {
	sink       request.ReplySink
	tag        uint32
	begin, end int
	zeroCopy   *longcopy.Borrowed // if not nil, used instead of barrier.bytes
}

// errDeposed closes the connections of clients whose replies wait for replicas that now follow another primary.
var errDeposed = errors.New("the slot's primary changed before a write was acknowledged")

// errOutcomeUnknown is the reply to a request that ran here but was not acknowledged before a failover.
// The Go client matches "may or may not have been done".
const errOutcomeUnknown = "ERR the key's primary changed before its replicas acknowledged: the write may or may not have been done"

// HoldOutput makes o wait, from that offset on, for what NeedsAcks has found. It reports whether that is a new hold,
// which a call of BarrierOpened will end.
func (e *Executor) HoldOutput(o output, from int64) bool {
	b := e.takeBarrier()
	if n := len(b.outputs); n > 0 && b.outputs[n-1] == (heldOutput{o, from}) {
		return false
	}
	b.outputs = append(b.outputs, heldOutput{o, from})
	return true
}

// HoldPending is like HoldOutput for the pending reply at pos. PendingReady ends the hold.
func (e *Executor) HoldPending(o output, pos uint32) bool {
	b := e.takeBarrier()
	if n := len(b.pending); n > 0 && b.pending[n-1] == (heldPending{o, pos}) {
		return false
	}
	b.pending = append(b.pending, heldPending{o, pos})
	return true
}

// HoldNothing forgets what NeedsAcks has found, for a reply that is dropped.
func (e *Executor) HoldNothing() { e.needs.reset() }

// barrierFor is takeBarrier for a reply of that size to a sink.
//
// The replies to relayed requests share one queue. A relaying node does not remember answered writes, so it could
// retry a read whose reply a later write has overtaken.
func (e *Executor) barrierFor(sink request.ReplySink, tag uint32, size int) *barrier {
	if e.requester.hops > 1 && e.requester.ID == (request.ID{Sink: sink, Tag: tag}) {
		e.needs.replicas = anyReplicas
	}
	b := e.takeBarrier()
	b.replyBytes += size
	e.barriers.bytes += size
	return b
}

// HoldReply copies reply, and delivers it when what NeedsAcks has found is acknowledged.
func (e *Executor) HoldReply(sink request.ReplySink, tag uint32, reply []byte) {
	b := e.barrierFor(sink, tag, len(reply))
	b.replies = append(b.replies, heldReply{})
	r := &b.replies[len(b.replies)-1] // filled in place, which is faster than copying a literal
	r.sink, r.tag, r.begin, r.end = sink, tag, len(b.bytes), len(b.bytes)+len(reply)
	b.bytes = e.req.Buffers.Append(b.bytes, reply)
	e.barriers.copied += len(reply)
}

// deliverZeroCopy delivers the current command's zero-copy reply, now or when the barrier opens.
//
// A held reply can cost as much as a copy, because the next write to its key makes one. So it counts towards
// HeldReplyBytes, which throttles peers, and a local client's next command waits for it.
func (e *Executor) deliverZeroCopy(sink request.ReplySink, tag uint32, reply *longcopy.Borrowed) {
	if slot := e.Ctx.Slot; e.view.Replicated(slot) && e.NeedsAcks(slot) {
		b := e.barrierFor(sink, tag, reply.Len())
		b.replies = append(b.replies, heldReply{sink: sink, tag: tag, zeroCopy: reply})
		if c, ok := sink.(localClient); ok {
			c.Serialize()
		}
		return
	}
	request.CompleteZeroCopy(sink, tag, reply)
}

// deliver sends the reply of a command that finished asynchronously, now or when the barrier opens.
func (e *Executor) deliver(sink request.ReplySink, tag uint32, reply []byte) {
	e.handOver(sink, tag, reply, e.needsAcksOfMany(nil))
}

// HeldReplyBytes returns the size of the replies that are stored in barriers.
func (e *Executor) HeldReplyBytes() int { return e.barriers.bytes }

// BarrierBytes returns the size of the replies that barriers have copied.
func (e *Executor) BarrierBytes() int { return e.barriers.copied }

// mayOpen reports whether b has nothing left to wait for. lost means that this node has lost one of its slots,
// or its journal, or that b has timed out.
func (e *Executor) mayOpen(b *barrier) (ok, lost bool) {
	ok = true
	if j := e.shared.Ownership.Replicator.Journal(); b.journal != 0 && j.ReplyReleased() < b.journal {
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
func anyUnverified(f replicator.Replica, b *barrier) bool {
	return f.AnyUnverified() && b.anySlot(f.Unverified)
}

func (b *barrier) anySlot(ok func(slot uint16) bool) bool {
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
func (e *Executor) deposed(b *barrier) bool {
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

func (e *Executor) openBarrier(b *barrier) {
	for _, o := range b.outputs {
		o.out.BarrierOpened(o.from, nil)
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
func (e *Executor) failBarrier(b *barrier) {
	cause, text := errAckTimeout, errNotAcknowledged
	if !b.expired { // ExpireBarriers logs once for many barriers
		cause, text = errDeposed, errOutcomeUnknown
		e.shared.Logger.Warn("closing connections with unacknowledged replies: their slots have a new primary, or the disk has failed", "clients", len(b.outputs)+len(b.pending),
			"owed", len(b.replies), "slots", len(b.slots), "epoch", b.m.Epoch, "now", e.shared.Map().Epoch)
	}
	for _, o := range b.outputs {
		o.out.BarrierOpened(o.from, cause)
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
func (b *barrier) redoPart(sink request.ReplySink, part uint32, now *ring.Map) bool {
	all, ok := sink.(joiner)
	return ok && all.Redo(part, b.allSlots(), now)
}

func (b *barrier) allSlots() *ring.SlotSet {
	set := b.wideSlots
	for _, slot := range b.slots {
		set.Add(slot)
	}
	return &set
}

func (b *barrier) reset() {
	b.dependencies.reset()
	clear(b.outputs)
	clear(b.pending)
	clear(b.replies)
	b.outputs, b.pending, b.replies = b.outputs[:0], b.pending[:0], b.replies[:0]
	b.m, b.bytes, b.replyBytes, b.charged, b.stalledAt, b.expired = nil, nil, 0, 0, 0, false
}
