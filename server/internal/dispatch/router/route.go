// Package router sends each request to the node or nodes that have its keys.
//
// A request whose keys have several owners is cut into parts, and a gather makes one reply of theirs. What nobody can serve now is held, until the map, a link or the
// lease has changed; it is given up after --hold. Later requests for the same slots wait behind it, so that those of one client stay in their order.
package router

import (
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
	"github.com/ringcache/ringcache/server/internal/transaction/longscript"
	"github.com/ringcache/ringcache/server/internal/transaction/planner"
	"github.com/ringcache/ringcache/server/resp"
)

// Shared is what the loops of a node have in common that send requests on their way.
type Shared struct {
	Table  *command.Table
	Memory *maxmemory.Keeper // for which large writes may have to wait

	get   *command.Row // GET, for the parts of commands that fetch keys
	works *planner.Maker
	Apart *longscript.Maker // makes the works of scripts
}

// Rooms are the parts of an event loop that its router uses.
type Rooms struct {
	Events   *netloop.Loop
	Usage    *stats.Counters
	Request  *request.Loop
	Serving  *ownership.View
	Links    *proxy.Proxy
	Owner    *executor.Executor
	Together *driver.Loop
}

// AddLoop has an event loop send requests on their way.
func (n *Shared) AddLoop(l *Router, r Rooms) {
	if n.get == nil {
		n.get = n.Table.Lookup([][]byte{nameGet})
		n.works = &planner.Maker{Table: n.Table, Like: r.Owner.Ctx.KS, Stats: r.Together.Stats()}
		if n.Apart != nil {
			n.Apart.Works = n.works
			n.works.Go, n.works.GoOn = n.Apart.Go, n.Apart.GoOn
		}
	}
	l.n, l.ev, l.usage, l.req, l.view, l.links, l.own = n, r.Events, r.Usage, r.Request, r.Serving, r.Links, r.Owner
	l.txns = r.Together
	l.heldSlots, l.turns = map[request.Line]int{}, turns{}
	l.parts.SetLimits(request.BusLimits)
}

// Router sends the requests of a loop to the nodes that have their keys, and holds those that nobody can serve now.
type Router struct {
	n     *Shared
	ev    *netloop.Loop
	usage *stats.Counters
	req   *request.Loop
	view  *ownership.View
	links *proxy.Proxy
	own   *executor.Executor
	txns  *driver.Loop

	held      heldQueue                      // requests that wait, their place in the order kept by their taker
	spareHeld []held                         // empty: room for those that RetryHeld keeps
	heldBytes [2]int                         // by link.KindBySize
	heldSlots map[request.Line]int           // how many of them, and of the turns, have a key in the slot
	extended  map[request.Line]time.Duration // see extend; as of the last tick
	retrying  retrying
	missed    []missedCancel // meanwhile
	turns     turns
	since     time.Duration // when the cause began for which the last request could not be served; 0 = now
	busyAt    time.Duration // monotonic: when a request last got BUSY

	shares    []share   // of all slots, by the map sharedBy
	allShared bool      // by it each has a primary
	sharedBy  *ring.Map // nil = none yet

	parts   resp.Reader  // parses this node's own part of a split command
	slots   []uint16     // scratch: keys' slots
	pos     []int        // scratch: keys' positions
	owners  []ring.Index // scratch: the owners of a split command's keys
	whole   [][]byte     // scratch: the arguments of a split command
	partRaw []byte       // scratch: one part of a split command
	byPart  partKeys     // scratch: whose keys are which
}

// LinkTo answers the link to the primary of slot, or nil, with the cause's beginning in since, where requests for slot have
// to be held: nobody serves it, or this node itself does but must not now.
func (l *Router) LinkTo(slot uint16) *proxy.Link {
	l.since = 0
	to := l.view.Elsewhere(slot)
	if to < 0 {
		if !l.view.Leased {
			l.since = l.view.LostLease
		}
		return nil
	}
	k := l.links.At(ring.Index(to))
	if k.Down() {
		l.since = k.DownSince()
		return nil
	}
	return k
}

// Dispatch finds the node or nodes that run r and sees to it that r.To is completed exactly once, unless it answers that r
// must be tried again later; then nothing has been done.
func (l *Router) Dispatch(r *request.Request) request.Verdict {
	v := l.dispatch(r)
	if v == request.Finished && !r.Sent { // it was answered here, so it is never sent again
		l.links.Finish(r.To, r.Tag, r.ID, nil)
	}
	return v
}

func (l *Router) dispatch(r *request.Request) request.Verdict {
	r.Slots = nil
	l.own.ReadBefore(r)
	switch {
	case r.Row == nil || !r.Row.ArityOK(len(r.Args)):
		request.Fail(r.To, r.Tag, l.n.Table.CheckError(r.Args))
		return request.Finished
	case r.Part:
		return l.runPart(r)
	case r.Row.Route == command.Everywhere:
		if c, ok := r.To.(client); ok && r.Row.Has(command.Write) {
			c.WroteAny()
		}
		return l.everywhere(r)
	case r.Row.SlotArg != nil:
		if slot, ok := r.Row.SlotArg(r.Args); ok {
			return l.toOwner(r, slot)
		}
		return l.run(r, 0)
	case r.Row.Route == command.Here:
		return l.own.RunSlow(r, false, 0)
	}
	pos, err := r.Row.KeyPositions(r.Args, l.pos[:0])
	l.pos = pos
	if err != nil {
		request.Fail(r.To, r.Tag, err.Error())
		return request.Finished
	}
	if r.Row.AllSlots() {
		return l.withAllSlots(r)
	}
	if len(pos) == 0 {
		if !l.ready(r) {
			return request.MustHold
		}
		return l.run(r, 0)
	}
	var writer client // whose node has to know where it writes to
	if r.Row.Has(command.Write) && !r.Row.Reads(r.Args) {
		writer, _ = r.To.(client)
	}
	l.slots = l.slots[:0]
	one := true
	for _, i := range pos {
		slot := ring.SlotOf(r.Args[i])
		if l.HeldBefore(slot, r.Hops) {
			return request.MustHold
		}
		l.slots = append(l.slots, slot)
		if writer != nil {
			writer.Wrote(r.Tag, slot)
		}
		one = one && l.view.Map.Slots[slot].Primary == l.view.Map.Slots[l.slots[0]].Primary
	}
	r.Slots = l.slots
	if (!one || l.view.Map.Slots[l.slots[0]].Primary == l.view.Self) && l.mayHold(len(r.Raw)) && l.Tight(r.Row, len(r.Raw)) { // else it would be refused
		return request.MustHold
	}
	if !one || len(pos) > 1 && l.own.NeedsParts(r.Row, r.Args, l.slots) {
		return l.split(r)
	}
	if l.own.Level() >= feature.Transactions && l.n.Table.NeedsOthers(r.Row, r.Args, ring.SlotOf) {
		return l.together(r)
	}
	if l.view.Map.Slots[l.slots[0]].Primary != l.view.Self {
		return l.toOwner(r, l.slots[0])
	}
	for _, slot := range l.slots {
		if !l.view.Local(slot) {
			l.LinkTo(slot) // for the cause
			return request.MustHold
		}
	}
	if knownBySlot(r) && len(l.slots) > 1 && !l.isSlotPart(r) {
		if !l.refused(r, slices.Values(l.slots)) {
			l.bySlot(r)
		}
		return request.Finished
	}
	return l.toOwner(r, l.slots[0])
}

// toOwner runs r, whose keys all live at the primary of slot, there.
func (l *Router) toOwner(r *request.Request, slot uint16) request.Verdict {
	if l.view.Local(slot) {
		if r.Row.IsSlow(r.Args) {
			return l.own.RunSlow(r, false, slot)
		}
		if !l.ready(r) {
			return request.MustHold
		}
		return l.run(r, slot)
	}
	if l.mayNotForward(r) {
		if peer, ok := r.To.(request.Peer); ok && r.Epoch <= l.view.Map.Epoch && r.Row.Waits(r.Args) {
			peer.Moved(r.Tag, r.Raw) // it may wait for long, and its keys move on meanwhile
			return request.Finished
		}
		l.since = 0
		return request.MustHold // a newer map than ours is on its way
	}
	k := l.LinkTo(slot)
	switch {
	case r.Row.IsInner() && l.own.Level() < feature.ForwardedMulti:
		return l.notAmongOld(r, errOldNodes)
	case r.Row.RunsScript() && l.own.Level() < feature.Scripts:
		return l.notAmongOld(r, errOldScripts)
	case k == nil:
		return request.MustHold
	case waitsForLink(r, k, len(r.Raw)):
		return request.LinkFull
	case r.Row.Waits(r.Args) && k.Crowded():
		request.Fail(r.To, r.Tag, command.ErrTooManyWait)
		return request.Finished
	}
	if r.Row.Has(command.MovableKeys) {
		l.learn(r)
	}
	k.Send(r, slot)
	return request.Finished
}

// waitsForLink reports whether a request, or a part of so many bytes, must wait until a link has drained.
//
// A request of another node never does: it occupies that node's link, whose bound also limits what is forwarded here.
// If it waited, two nodes that swap slots could each fill the link that the other one's requests need, and deadlock.
func waitsForLink(r *request.Request, k *proxy.Link, size int) bool {
	return r.Hops == 0 && k.Full(size)
}

// run has this node run r. While a transaction over several nodes has a slot of its keys, it has to be held.
func (l *Router) run(r *request.Request, slot uint16) request.Verdict {
	v := l.own.RunNow(r, slot)
	if v == request.MustRunApart {
		return l.runApart(r)
	}
	if v != request.Finished {
		l.since = 0
	}
	return v
}

// ForNow says that the last request could not be served for a cause that has just begun.
func (l *Router) ForNow() { l.since = 0 }

const errOldNodes = "ERR transactions with keys of other nodes are possible when all nodes have this version"

// notAmongOld refuses what older nodes may not understand. A node that has just started does not know yet of which version the others are. It hears of that
// before it has a lease, so until then the request waits.
func (l *Router) notAmongOld(r *request.Request, text string) request.Verdict {
	if !l.view.Leased {
		l.since = l.view.LostLease
		return request.MustHold
	}
	request.Fail(r.To, r.Tag, text)
	return request.Finished
}

// mayNotForward reports whether a request of another node has to wait for a map: for one as new as its sender's, and, when it has come a long
// way, for a newer one. Each further step then goes by a newer map than the one before, so that it comes to an end.
func (l *Router) mayNotForward(r *request.Request) bool {
	return r.Epoch > l.view.Map.Epoch || r.Hops >= request.MaxHops && (r.Epoch == l.view.Map.Epoch || r.Hops == math.MaxUint8)
}

// refused reports whether a command that writes, and is for several owners, is refused before any of them has done a part of it. They look
// again by their own maps and settings.
func (l *Router) refused(r *request.Request, slots iter.Seq[uint16]) bool {
	if r.ID.Repeat || !l.needsReplicas(r) || l.allGood(slots) {
		return false
	}
	request.Fail(r.To, r.Tag, resp.ErrNoReplicas)
	return true
}

// needsReplicas reports whether min-replicas-to-write is set, and counts for r before it runs.
func (l *Router) needsReplicas(r *request.Request) bool {
	return l.own.Ctx.Good != nil && r.Row.Has(command.Write) && !r.Row.RunsScript() && !l.n.Table.OnlyLooks(r.Row, r.Args)
}

// allGood reports whether all slots have the replicas that writes ask for. It must not see the request: the body of its loop is a closure, which would move every request to the heap.
func (l *Router) allGood(slots iter.Seq[uint16]) bool {
	for slot := range slots {
		if !l.own.Ctx.Good(slot) {
			return false
		}
	}
	return true
}

// everySlot are all slots.
func everySlot(yield func(uint16) bool) {
	for slot := range uint16(ring.Slots) {
		if !yield(slot) {
			return
		}
	}
}

// client is the session of one of this node's clients, as the router knows it.
type client interface {
	request.Client
	// Wrote notes that the request of that tag may write to a slot.
	Wrote(tag uint32, slot uint16)
	// WroteAny notes that a request may write to any.
	WroteAny()
	// OfShard reports whether it asks for this node's own slots only, where a command is about a whole node.
	OfShard() bool
	// MaySpread reports whether the request of the tag, with keys in these slots, may begin on several nodes: else it could overtake what the client has asked before.
	MaySpread(tag uint32, slots []uint16) bool
	// TakeAlong may make a convoy of a request, of so many bytes at most, with the next ones that have the same slots.
	TakeAlong(r *request.Request, slots []uint16, most int)
	// WakeAtReply has the loop try what it holds when the client's next reply has come.
	WakeAtReply()
	// Held asks whether a request that was held is still to be run.
	Held(row *command.Row, args [][]byte, tag uint32) Presence
}

// Presence is what is known of a client that sends no more.
type Presence uint8

const (
	Absent  Presence = iota // it may have gone
	Awaited                 // replies are on their way to it, and what becomes of them will tell
	Present                 // it has taken replies since
)
