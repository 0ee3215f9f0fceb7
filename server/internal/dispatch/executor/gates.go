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

// Replies that wait for replicas.
//
// A reply leaves when every replica that the command's slots wait for has acknowledged the last effect of each at the time the command
// ran; reads wait too, for else one could see what is lost with this node. The command itself waits for nothing: it has run, and
// its reply lies in the output of its connection, held (front.Conn.Hold), or in the gate of its batch.
//
// A batch has one gate, for all its replies that wait, and gates open in the order of batches. So acknowledgements cost something
// once a batch, and replies of one client cannot overtake each other. It also means that one replica that is slow delays replies that
// wait for another; not for long, since then it leaves the in-sync set.
//
// A gate opens when what it needs is acknowledged, or is not waited for any more since the map has that replica out of sync. Both count only
// while this node is still primary of the slots, in the same term. Who was deposed knows nothing of what the new primary has, though that goes on
// acknowledging the stream: it passes over what it is sent of slots that are its own by then. Held replies of the deposed are never given: its clients are
// disconnected, and so are peers, which ask the new primary.

// need is what a gate waits for of one replica.
type need struct {
	of  replicator.Replica
	end uint64
}

// Barrier holds the replies of one batch.
type Barrier struct {
	needs   []need
	slots   []uint16     // of all commands with keys whose replies it holds, with repetitions
	many    ring.SlotSet // of the commands about many slots, those that they may have seen or changed
	wide    bool         // there are some
	doomed  bool         // this node had lost a slot already when a command ran there
	m       *ring.Map    // the newest by which this node was found to be primary still; first that by which the commands ran
	outputs []output
	ends    []int64 // by output: the offset up to which the gate holds it
	places  []heldPlace
	owed    []owedReply
	bytes   []byte // of owed replies
	lent    int    // bytes of those that lie in the keyspace
}

// output is a connection whose replies gates hold. While any gate does, nothing leaves that was written behind what it holds.
type output interface {
	// BarrierClosed answers where the output ends now: up to there the gate of the batch holds it.
	BarrierClosed() (end int64)
	// BarrierOpened gives the output up to end, or all if no other gate holds it. With an error it closes the connection.
	BarrierOpened(end int64, lost error)
	// PlaceReady gives a reply that waited behind those of other nodes as well. With an error it closes the connection.
	PlaceReady(pos uint32, lost error)
}

// whole joins the parts of a command that several nodes run.
type whole interface {
	// Redo has slots of a part done again by who is primary of them by a map, where each can be done once only. Else it answers false.
	Redo(part uint32, left *ring.SlotSet, by *ring.Map) bool
	// IsOnly reports whether there is but one part.
	IsOnly() bool
}

// heldPlace is a local reply that waits behind replies of other nodes, and for replicas.
type heldPlace struct {
	of  output
	pos uint32
}

// owedReply is a reply in gate.bytes for a taker.
type owedReply struct {
	to         request.ReplySink
	tag        uint32
	begin, end int
	lent       *longcopy.Loan // the reply, if it is not there
}

// errDeposed closes the connections of clients whose replies wait for replicas that now follow another primary.
var errDeposed = errors.New("owner: this node is no longer primary of a slot whose write had no acknowledgement yet")

// maxGateBytes is the size up to which a gate keeps its buffer for the next batch.
const maxGateBytes = 64 << 10

// errGateLost is what a request gets that was run here, and whose outcome the new primary decides.
const errGateLost = "ERR the node that owned this key has lost it before its replicas had answered: the write may or may not have been done"

func (g *Barrier) empty() bool { return len(g.outputs) == 0 && len(g.places) == 0 && len(g.owed) == 0 }

// owedBytes is how long its owed replies are together.
func (g *Barrier) owedBytes() int { return len(g.bytes) + g.lent }

// require adds what a reply needs of one replica.
func (g *Barrier) require(of replicator.Replica, end uint64) {
	for i := range g.needs {
		if n := &g.needs[i]; n.of == of {
			n.end = max(n.end, end)
			return
		}
	}
	g.needs = append(g.needs, need{of, end})
}

// NeedsAcks reports whether the reply of a command that has just run on slot must wait for a replica, and has this batch's gate do so.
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
	// A map that came while the batch was under way may have ended the waiting, since the slot is not this node's any more.
	if now := l.n.Map(); now != l.view.Map && lostSlot(l.view.Map, now, l.n.Serving.Self, slot) {
		l.Gate.doomed, wait = true, true
	}
	if wait {
		l.Gate.slots = append(l.Gate.slots, slot)
	}
	return wait
}

// lostSlot reports whether a node was primary of slot by the map old, and is not by now, or of another term.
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

// needsAcksOfMany is NeedsAcks for a command that may have touched many slots, those of the set; nil = any that this node serves.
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

// needsAcksFor is NeedsAcks for all keys of a request that has run here, as far as they are this node's, and for slot.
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
	if more := l.Ctx.More(); more != nil && (r.Row.RunsScript() || r.Row.IsTransaction()) {
		for other := range more.All() {
			if l.view.Copied(other) {
				wait = l.NeedsAcks(other) || wait
			}
		}
	}
	return wait
}

// owe keeps a reply for a taker.
func (g *Barrier) owe(to request.ReplySink, tag uint32, reply []byte) {
	begin := len(g.bytes)
	g.bytes = longcopy.Append(g.bytes, reply)
	g.owed = append(g.owed, owedReply{to, tag, begin, len(g.bytes), nil})
}

// giveLent completes with the reply that the run in l.Ctx has lent: at once, or when the gate opens.
//
// A reply that waits costs as much as a copy, because the next write to its key makes one. So it counts as owed, which limits what other nodes ask for. A client of this node
// asks for nothing more until it has the reply.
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

// deliver completes with the reply to a command that has run beside the loop, or on another: at once, or when the gate opens.
func (l *Executor) deliver(to request.ReplySink, tag uint32, reply []byte) {
	if !l.view.NoReplicas && l.needsAcksOfMany(nil) {
		l.Gate.owe(to, tag, reply)
		return
	}
	to.Complete(tag, reply)
}

// OwedBytes is how many bytes of replies to peers, and other takers, wait for replicas, or are being written in steps.
func (l *Executor) OwedBytes() int { return l.gatedBytes + l.Gate.owedBytes() + l.readings.bytes() }

// CloseGate ends the gate of this batch: it waits in line from now on.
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

// maxSpareGates is how many gates a loop keeps for later batches.
const maxSpareGates = 16

// Gates is how many batches of this loop have replies that wait for replicas. Any goroutine may ask.
func (l *Executor) Gates() int { return int(l.gated.Load()) }

// Owe has the gate of this batch hold a reply.
func (l *Executor) Owe(to request.ReplySink, tag uint32, reply []byte) { l.Gate.owe(to, tag, reply) }

// Hold has the gate hold an output from where it ends now.
func (g *Barrier) Hold(o output) { g.outputs = append(g.outputs, o) }

// HoldPlace has the gate hold a reply that waits for others of its output as well.
func (g *Barrier) HoldPlace(o output, pos uint32) { g.places = append(g.places, heldPlace{o, pos}) }

// OpenGates gives the replies whose gates may open.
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

// mayOpen reports whether a gate waits for nothing more; lost: since this node has been deposed.
func (l *Executor) mayOpen(g *Barrier) (ok, lost bool) {
	ok = true
	for _, n := range g.needs {
		acked := n.of.Acked()
		if (acked < n.end || acked == math.MaxUint64 || darkIn(n.of, g)) && l.waitsFor(n.of, g) {
			ok = false
			break
		}
	}
	if g.doomed || l.deposed(g) { // after the acknowledgements: that they may say nothing the map tells first
		return true, true
	}
	return ok, false
}

// darkIn reports whether a slot of the gate is dark at a replica.
func darkIn(f replicator.Replica, g *Barrier) bool {
	return f.AnyDark() && g.has(f.Dark)
}

// waitsFor reports whether a replica is still waited for in a slot of the gate.
func (l *Executor) waitsFor(f replicator.Replica, g *Barrier) bool {
	return g.has(f.Waits)
}

// has reports whether ok holds for a slot of the gate.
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

// deposed reports whether this node is no more the primary, of the same term, that it was when the gate's commands ran. It asks the
// newest map: what replicas are waited for follows that, and not this batch's.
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

// openGate gives the replies of a gate.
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

// loseGate ends what a gate holds whose outcome is another node's to decide.
func (l *Executor) loseGate(g *Barrier) {
	l.n.Logger.Warn("closing connections whose replies waited for replicas when slots went to another node", "clients", len(g.outputs)+len(g.places),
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
			peer.Cut(errDeposed) // the peer asks the new primary, with the ids of its requests
		case o.lent != nil && isClient: // it is a read, and ends as one with a short reply does
			client.Cut(errDeposed)
		case g.redone(o.to, o.tag, l.n.Map()):
		default:
			request.Fail(o.to, o.tag, errGateLost)
		}
	}
}

// redone has a cluster-wide write go on whose part of this node has waited for replicas when slots went to another node: it is asked of the slots' primaries as
// a repeat, so that each is done once.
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

// GatedSlots answers the slots of whose commands a reply waits for replicas.
func (l *Executor) GatedSlots() *ring.SlotSet {
	l.takeServed() // theirs are replies, too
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
