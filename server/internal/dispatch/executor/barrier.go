package executor

import (
	"errors"
	"math"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// Replication barriers.
//
// A command runs immediately, but its reply is held until the in-sync replicas of its slots have acknowledged all
// effects up to that moment. Reads wait too, or they could return data that is lost with this node. A held reply stays
// in its connection's output (netloop.Conn.Hold) or in the barrier.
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
type need struct {
	of  replicator.Replica
	end uint64
}

// Barrier holds the replies of one batch until the replicas have acknowledged what they depend on.
type Barrier struct {
	needs   []need
	slots   []uint16     // of the held keyed commands, with duplicates
	many    ring.SlotSet // slots that held commands without a key list may have accessed
	wide    bool         // wideSlots is in use
	doomed  bool         // a command ran on a slot that this node had already lost
	m       *ring.Map    // newest map in which this node was confirmed as primary of the slots
	outputs []output
	ends    []int64 // per output: the offset up to which it is held
	places  []heldPlace
	owed    []owedReply
	bytes   []byte // backing store of replies
	lent    int    // total size of the zero-copy replies
}

// output is a client connection whose replies barriers can hold. Everything after a held reply is held too.
type output interface {
	// BarrierClosed returns the current end offset, up to which the batch's barrier holds the output.
	BarrierClosed() (end int64)
	// BarrierOpened releases the output up to end (all of it, if no barrier remains), or closes it if lost is set.
	BarrierOpened(end int64, lost error)
	// PendingReady releases the pending reply at pos, or closes the connection if lost is set.
	PlaceReady(pos uint32, lost error)
}

// joiner is a ReplySink that merges the parts of a multi-node command.
type whole interface {
	// Redo retries slots of a part on their current primaries. It returns false if retries cannot be deduplicated.
	Redo(part uint32, left *ring.SlotSet, by *ring.Map) bool
	IsOnly() bool
}

// heldPending is a local reply that waits both for replicas and behind earlier replies of its session.
type heldPlace struct {
	of  output
	pos uint32
}

// heldReply is a reply for a sink, stored in Barrier.bytes[begin:end].
type owedReply struct {
	to         request.ReplySink
	tag        uint32
	begin, end int
	lent       *longcopy.Loan // if not nil, used instead of Barrier.bytes
}

// errDeposed closes the connections of clients whose replies wait for replicas that now follow another primary.
var errDeposed = errors.New("executor: this node is no longer primary of a slot whose write had no acknowledgement yet")

// maxBarrierBuffer is the largest reply buffer that a barrier keeps for reuse, in bytes.
const maxGateBytes = 64 << 10

// errOutcomeUnknown is the reply to a request that ran here but was not acknowledged before a failover.
const errGateLost = "ERR the node that owned this key has lost it before its replicas had answered: the write may or may not have been done"

func (g *Barrier) empty() bool { return len(g.outputs) == 0 && len(g.places) == 0 && len(g.owed) == 0 }

func (g *Barrier) owedBytes() int { return len(g.bytes) + g.lent }

// require makes the barrier wait until a replica has acknowledged the offset end.
func (g *Barrier) require(of replicator.Replica, end uint64) {
	for i := range g.needs {
		if n := &g.needs[i]; n.of == of {
			n.end = max(n.end, end)
			return
		}
	}
	g.needs = append(g.needs, need{of, end})
}

// NeedsAcks reports whether the reply to a command that just ran on slot must wait for replicas. If so, it adds them to
// the current barrier.
func (l *Executor) NeedsAcks(slot uint16) bool {
	if l.view.Settings.AcksPrimary {
		return false
	}
	wait := false
	e := &l.view.Map.Slots[slot]
	for _, i := range e.Copies() {
		f := l.copies.Replicas[i]
		if f == nil || !f.Waits(slot) {
			continue
		}
		if end := f.Last(slot); end > f.Acked() || f.Dark(slot) {
			l.Gate.require(f, end)
			wait = true
		}
	}
	// The loop above may have found nothing to wait for only because a newer map took the slot away mid-batch.
	if now := l.n.Map(); now != l.view.Map && lostSlot(l.view.Map, now, l.n.Serving.Self, slot) {
		l.Gate.doomed, wait = true, true
	}
	if wait {
		l.Gate.slots = append(l.Gate.slots, slot)
	}
	return wait
}

// lostSlot reports whether node id is the primary of slot in old, and the primary or slot epoch differs in now.
func lostSlot(old, now *ring.Map, id ring.NodeID, slot uint16) bool {
	was, e := &old.Slots[slot], &now.Slots[slot]
	return old.ID(was.Primary) == id && (now.ID(e.Primary) != id || e.Epoch != was.Epoch)
}

func anyLost(old, now *ring.Map, id ring.NodeID, slots *ring.SlotSet) bool {
	for slot := range slots.All() {
		if lostSlot(old, now, id, slot) {
			return true
		}
	}
	return false
}

// needsAcksOfMany is NeedsAcks for a set of slots. nil means all slots that this node serves.
func (l *Executor) needsAcksOfMany(of *ring.SlotSet) bool {
	if l.view.Settings.AcksPrimary {
		return false
	}
	wait := false
	for _, f := range l.copies.Replicas {
		if f == nil {
			continue
		}
		if end := f.End(); end > f.Acked() || f.AnyDark() {
			l.Gate.require(f, end)
			wait = true
		}
	}
	now := l.n.Map()
	if !wait && now == l.view.Map {
		return false
	}
	if of == nil {
		of = new(ring.SlotSet)
		*of = *ring.EverySlot()
		l.view.TakeLeft(of)
	}
	if now != l.view.Map && anyLost(l.view.Map, now, l.n.Serving.Self, of) { // as in NeedsAcks
		l.Gate.doomed, wait = true, true
	}
	if wait {
		l.Gate.many.AddAll(of)
		l.Gate.wide = true
	}
	return wait
}

// needsAcksFor is NeedsAcks for slot and for all other local slots that r accessed.
func (l *Executor) needsAcksFor(r *request.Request, slot uint16) bool {
	if l.view.NoReplicas {
		return false
	}
	if r.Part {
		return l.needsAcksOfMany(&l.part.cover)
	}
	if r.Row.Route != command.ByKey || r.Row.AllSlots() {
		return l.needsAcksOfMany(nil)
	}
	wait := l.view.Copied(slot) && l.NeedsAcks(slot)
	for _, other := range r.Slots {
		if other != slot && l.view.Copied(other) {
			wait = l.NeedsAcks(other) || wait
		}
	}
	if more := l.Ctx.UndeclaredSlots(); more != nil && (r.Row.RunsScript() || r.Row.IsTransaction()) {
		for other := range more.All() {
			if l.view.Copied(other) {
				wait = l.NeedsAcks(other) || wait
			}
		}
	}
	return wait
}

func (g *Barrier) owe(to request.ReplySink, tag uint32, reply []byte) {
	begin := len(g.bytes)
	g.bytes = longcopy.Append(g.bytes, reply)
	g.owed = append(g.owed, owedReply{to, tag, begin, len(g.bytes), nil})
}

// deliverZeroCopy delivers the current command's zero-copy reply, now or when the barrier opens.
//
// A held reply can cost as much as a copy, because the next write to its key makes one. So it counts towards
// HeldReplyBytes, which throttles peers, and a local client's next command waits for it.
func (l *Executor) giveLent(to request.ReplySink, tag uint32, reply *longcopy.Loan) {
	if slot := l.Ctx.Slot; l.view.Copied(slot) && l.NeedsAcks(slot) {
		l.Gate.owed = append(l.Gate.owed, owedReply{to: to, tag: tag, lent: reply})
		l.Gate.lent += reply.Len()
		if c, ok := to.(farClient); ok {
			c.Stop()
		}
		return
	}
	request.Lend(to, tag, reply)
}

// deliver sends the reply of a command that finished asynchronously, now or when the barrier opens.
func (l *Executor) deliver(to request.ReplySink, tag uint32, reply []byte) {
	if !l.view.NoReplicas && l.needsAcksOfMany(nil) {
		l.Gate.owe(to, tag, reply)
		return
	}
	to.Complete(tag, reply)
}

// HeldReplyBytes returns the size of the replies that are stored in barriers or are being built incrementally.
func (l *Executor) OwedBytes() int { return l.gatedBytes + l.Gate.owedBytes() + l.readings.bytes() }

// CloseBarrier queues the barrier of this batch, and starts a new one.
func (l *Executor) CloseGate() {
	g := l.Gate
	if g.empty() {
		g.reset()
		return
	}
	g.m = l.view.Map
	for _, o := range g.outputs {
		g.ends = append(g.ends, o.BarrierClosed())
	}
	l.gates = append(l.gates, g)
	l.gatedBytes += g.owedBytes()
	l.gated.Store(int32(len(l.gates)))
	l.Gate = l.freeGate()
}

func (l *Executor) freeGate() *Barrier {
	if n := len(l.spareGates); n > 0 {
		g := l.spareGates[n-1]
		l.spareGates = l.spareGates[:n-1]
		return g
	}
	return &Barrier{}
}

const maxSpareGates = 16

// Barriers returns the number of queued barriers. It is safe for concurrent use.
func (l *Executor) Gates() int { return int(l.gated.Load()) }

// HoldReply copies reply, and delivers it when the current barrier opens.
func (l *Executor) Owe(to request.ReplySink, tag uint32, reply []byte) { l.Gate.owe(to, tag, reply) }

// Hold registers an output to be released when the barrier opens.
func (g *Barrier) Hold(o output) { g.outputs = append(g.outputs, o) }

// HoldPending registers the pending reply at pos to be released when the barrier opens.
func (g *Barrier) HoldPlace(o output, pos uint32) { g.places = append(g.places, heldPlace{o, pos}) }

// OpenBarriers releases the replies of queued barriers, up to the first one that must still wait.
func (l *Executor) OpenGates() {
	n := 0
	for ; n < len(l.gates); n++ {
		g := l.gates[n]
		ok, lost := l.mayOpen(g)
		if !ok {
			break
		}
		l.gatedBytes -= g.owedBytes()
		if lost {
			l.loseGate(g)
		} else {
			l.openGate(g)
		}
		g.reset()
		if len(l.spareGates) < maxSpareGates {
			l.spareGates = append(l.spareGates, g)
		}
	}
	if n > 0 {
		rest := copy(l.gates, l.gates[n:])
		clear(l.gates[rest:])
		l.gates = l.gates[:rest]
		l.gated.Store(int32(rest))
	}
}

// mayOpen reports whether b has nothing left to wait for. lost means that this node has lost one of its slots.
func (l *Executor) mayOpen(g *Barrier) (ok, lost bool) {
	ok = true
	for _, n := range g.needs {
		acked := n.of.Acked()
		if (acked < n.end || acked == math.MaxUint64 || darkIn(n.of, g)) && l.waitsFor(n.of, g) {
			ok = false
			break
		}
	}
	if g.doomed || l.deposed(g) { // checked last: the map changes before acknowledgements become meaningless
		return true, true
	}
	return ok, false
}

// anyUnverified reports whether replica f is not yet known to match this node in some slot of b.
func darkIn(f replicator.Replica, g *Barrier) bool {
	return f.AnyDark() && g.has(f.Dark)
}

// waitsFor reports whether replica f must still acknowledge some slot of b.
func (l *Executor) waitsFor(f replicator.Replica, g *Barrier) bool {
	return g.has(f.Waits)
}

func (g *Barrier) has(ok func(slot uint16) bool) bool {
	if slices.ContainsFunc(g.slots, ok) {
		return true
	}
	if g.wide {
		for slot := range g.many.All() {
			if ok(slot) {
				return true
			}
		}
	}
	return false
}

// deposed reports whether this node has lost a slot of b since the commands ran. It uses the newest cluster map rather
// than the batch's, because the replicator does.
func (l *Executor) deposed(g *Barrier) bool {
	now := l.n.Map()
	if now == g.m {
		return false
	}
	self := l.n.Serving.Self
	if g.has(func(slot uint16) bool { return lostSlot(g.m, now, self, slot) }) {
		return true
	}
	g.m = now
	return false
}

func (l *Executor) openGate(g *Barrier) {
	for i, o := range g.outputs {
		o.BarrierOpened(g.ends[i], nil)
	}
	for _, p := range g.places {
		p.of.PlaceReady(p.pos, nil)
	}
	for _, o := range g.owed {
		switch gone := o.to.Gone(); {
		case o.lent != nil && gone:
			o.lent.End()
		case o.lent != nil:
			request.Lend(o.to, o.tag, o.lent)
		case !gone:
			o.to.Complete(o.tag, g.bytes[o.begin:o.end:o.end])
		}
	}
}

// failBarrier drops the replies of b, whose outcome now depends on the new primary.
func (l *Executor) loseGate(g *Barrier) {
	l.n.Logger.Warn("closing connections with unacknowledged replies: their slots have a new primary", "clients", len(g.outputs)+len(g.places),
		"owed", len(g.owed), "slots", len(g.slots), "epoch", g.m.Epoch, "now", l.n.Map().Epoch)
	for i, o := range g.outputs {
		o.BarrierOpened(g.ends[i], errDeposed)
	}
	for _, p := range g.places {
		p.of.PlaceReady(p.pos, errDeposed)
	}
	for _, o := range g.owed {
		if o.lent != nil {
			o.lent.End()
		}
		client, isClient := o.to.(interface{ Cut(err error) })
		switch peer := request.PeerOf(o.to); {
		case o.to.Gone():
		case peer != nil:
			peer.Cut(errDeposed) // the peer retries on the new primary, with the same write IDs
		case o.lent != nil && isClient: // a read: disconnect, as for a short reply
			client.Cut(errDeposed)
		case g.redone(o.to, o.tag, l.n.Map()):
		default:
			request.Fail(o.to, o.tag, errGateLost)
		}
	}
}

// redoPart retries this node's part of a cluster-wide write on the current primaries, which deduplicate it. It reports
// whether that was possible.
func (g *Barrier) redone(to request.ReplySink, part uint32, now *ring.Map) bool {
	all, ok := to.(whole)
	if !ok {
		return false
	}
	left := g.many
	for _, slot := range g.slots {
		left.Add(slot)
	}
	return all.Redo(part, &left, now)
}

func (g *Barrier) reset() {
	clear(g.needs)
	clear(g.outputs)
	clear(g.places)
	clear(g.owed)
	g.needs, g.outputs, g.places, g.owed = g.needs[:0], g.outputs[:0], g.places[:0], g.owed[:0]
	g.slots, g.ends, g.doomed, g.m = g.slots[:0], g.ends[:0], false, nil
	if g.wide {
		g.many, g.wide = ring.SlotSet{}, false
	}
	if cap(g.bytes) > maxGateBytes {
		g.bytes = nil
	}
	g.bytes, g.lent = g.bytes[:0], 0
}

// UnackedSlots returns the slots that have a reply at a barrier.
func (l *Executor) GatedSlots() *ring.SlotSet {
	l.takeServed() // the replies of served waiters count too
	l.OpenGates()
	set := new(ring.SlotSet)
	for _, g := range append(l.gates[:len(l.gates):len(l.gates)], l.Gate) {
		set.AddAll(&g.many)
		for _, slot := range g.slots {
			set.Add(slot)
		}
	}
	return set
}
