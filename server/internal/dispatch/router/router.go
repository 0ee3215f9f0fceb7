// Package router sends each request to the primaries of its keys, through the local executor, the proxy or the
// transaction driver. It never redirects a client, and never blocks the event loop.
//
// A request with several primaries is split into parts whose replies are merged (scatter-gather), or runs as a
// distributed transaction. A request that cannot be served is held until the cluster map, a link or the lease changes,
// and fails after --hold. Later requests for its slots wait behind it, which keeps each client's commands in order.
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

// Shared is the state common to the routers of all event loops.
type Shared struct {
	Table  *command.Table
	Memory *maxmemory.Manager // large writes may have to wait for eviction

	get   *command.Row // GET, for the parts of commands that fetch keys
	works *planner.Maker
	Apart *longscript.Maker
}

// Deps are the components of the same event loop that a Router uses.
type Rooms struct {
	Events   *netloop.Loop
	Usage    *stats.Counters
	Request  *request.Loop
	Serving  *ownership.View
	Links    *proxy.Proxy
	Owner    *executor.Executor
	Together *driver.Loop
}

// AddLoop initializes the Router of an event loop.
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

// Router routes the requests of one event loop, and holds those that cannot be served yet.
type Router struct {
	n     *Shared
	ev    *netloop.Loop
	usage *stats.Counters
	req   *request.Loop
	view  *ownership.View
	links *proxy.Proxy
	own   *executor.Executor
	txns  *driver.Loop

	held      heldQueue
	spareHeld []held                         // scratch for RetryHeld
	heldBytes [2]int                         // per proxy.SizeClass
	heldSlots map[request.Line]int           // number of held and exclusive requests
	extended  map[request.Line]time.Duration // see extend; as of the last tick
	retrying  retrying
	missed    []missedCancel
	turns     turns
	since     time.Duration // start of the outage that stopped the last request; 0 = now
	busyAt    time.Duration // monotonic: when a request last got BUSY

	shares    []share   // cache of sharesOf(nil)
	allShared bool      // every slot has a primary in sharesMap
	sharedBy  *ring.Map // the map that shares was computed from, or nil

	parts   resp.Reader  // parses this node's own part of a split command
	slots   []uint16     // scratch: the slots of the current request's keys
	pos     []int        // scratch: their positions among the arguments
	owners  []ring.Index // scratch: the node of each part
	whole   [][]byte     // scratch: the arguments of a split command
	partRaw []byte       // scratch: one part of a split command
	byPart  partKeys     // scratch
}

// LinkTo returns the link to the primary of slot. If the link is down or there is no remote primary, it returns nil and
// records when the outage began, for HoldUntil.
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

// Dispatch routes r. If it returns Finished, r.Sink is completed exactly once. Otherwise r had no effect, and the
// caller must retry it.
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
	case r.Row.Route == command.AllPrimaries:
		if c, ok := r.To.(client); ok && r.Row.Has(command.Write) {
			c.WroteAny()
		}
		return l.everywhere(r)
	case r.Row.SlotArg != nil:
		if slot, ok := r.Row.SlotArg(r.Args); ok {
			return l.toOwner(r, slot)
		}
		return l.run(r, 0)
	case r.Row.Route == command.Local:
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
	var writer client // the session tracks the slots that it writes to
	if r.Row.Has(command.Write) && !r.Row.IsReadOnly(r.Args) {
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
	// wait for eviction instead of failing with OOM
	if (!one || l.view.Map.Slots[l.slots[0]].Primary == l.view.Self) && l.mayHold(len(r.Raw)) && l.Tight(r.Row, len(r.Raw)) {
		return request.MustHold
	}
	if !one || len(pos) > 1 && l.own.NeedsParts(r.Row, r.Args, l.slots) {
		return l.split(r)
	}
	if l.own.Level() >= feature.Transactions && l.n.Table.NeedsUndeclaredKeys(r.Row, r.Args, ring.SlotOf) {
		return l.together(r)
	}
	if l.view.Map.Slots[l.slots[0]].Primary != l.view.Self {
		return l.toOwner(r, l.slots[0])
	}
	for _, slot := range l.slots {
		if !l.view.Local(slot) {
			l.LinkTo(slot) // sets downSince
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

// toPrimary runs r on the primary of slot, which has all its keys.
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
		if peer, ok := r.To.(request.Peer); ok && r.Epoch <= l.view.Map.Epoch && r.Row.MayBlock(r.Args) {
			peer.Moved(r.Tag, r.Raw) // it may block for long, during which its slot may move again
			return request.Finished
		}
		l.since = 0
		return request.MustHold // a newer cluster map is about to arrive
	}
	k := l.LinkTo(slot)
	switch {
	case r.Row.IsInternal() && l.own.Level() < feature.ForwardedMulti:
		return l.notAmongOld(r, errOldNodes)
	case r.Row.RunsScript() && l.own.Level() < feature.Scripts:
		return l.notAmongOld(r, errOldScripts)
	case k == nil:
		return request.MustHold
	case waitsForLink(r, k, len(r.Raw)):
		return request.LinkFull
	case r.Row.MayBlock(r.Args) && k.Crowded():
		request.Fail(r.To, r.Tag, command.ErrTooManyBlocked)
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

// run runs r on this node. It returns MustHold while a transaction has locked one of its slots.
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

// ResetDownSince gives the last request the full --hold, because what stopped it has only just begun.
func (l *Router) ForNow() { l.since = 0 }

const errOldNodes = "ERR transactions with keys of other nodes are possible when all nodes have this version"

// rejectUnsupported fails a request that older nodes may not understand. Without a lease it holds the request instead,
// because a starting node is sure to know the protocol level only once it has one.
func (l *Router) notAmongOld(r *request.Request, text string) request.Verdict {
	if !l.view.Leased {
		l.since = l.view.LostLease
		return request.MustHold
	}
	request.Fail(r.To, r.Tag, text)
	return request.Finished
}

// needsNewerMap reports whether a peer's request must wait before it is relayed: for a cluster map as new as the
// sender's, or after MaxHops for a newer one. That prevents forwarding loops.
func (l *Router) mayNotForward(r *request.Request) bool {
	return r.Epoch > l.view.Map.Epoch || r.Hops >= request.MaxHops && (r.Epoch == l.view.Map.Epoch || r.Hops == math.MaxUint8)
}

// rejectNoReplicas fails a multi-node write that violates min-replicas-to-write before any part runs, and reports
// whether it did. Each primary checks again.
func (l *Router) refused(r *request.Request, slots iter.Seq[uint16]) bool {
	if r.ID.Retry || !l.needsReplicas(r) || l.allGood(slots) {
		return false
	}
	request.Fail(r.To, r.Tag, resp.ErrNoReplicas)
	return true
}

// needsReplicas reports whether min-replicas-to-write must be checked before r runs.
func (l *Router) needsReplicas(r *request.Request) bool {
	return l.own.Ctx.HasMinReplicas != nil && r.Row.Has(command.Write) && !r.Row.RunsScript() && !l.n.Table.IsReadOnlyTransaction(r.Row, r.Args)
}

// haveMinReplicas reports whether all slots satisfy min-replicas-to-write. It must not take the request: its loop body
// is a closure, which would make every request escape to the heap.
func (l *Router) allGood(slots iter.Seq[uint16]) bool {
	for slot := range slots {
		if !l.own.Ctx.HasMinReplicas(slot) {
			return false
		}
	}
	return true
}

func everySlot(yield func(uint16) bool) {
	for slot := range uint16(ring.Slots) {
		if !yield(slot) {
			return
		}
	}
}

// client is the router's view of a session on this node.
type client interface {
	request.Client
	// Wrote records that the request with that tag may write to slot.
	Wrote(tag uint32, slot uint16)
	// WroteAny records that a request may write to any slot.
	WroteAny()
	// ShardScoped reports whether commands such as DBSIZE cover only this node's slots.
	OfShard() bool
	// MayBeginTxn reports whether a distributed transaction on slots can start without overtaking earlier requests.
	MaySpread(tag uint32, slots []uint16) bool
	// GroupPipeline may replace r with a pipelined group of r and the next commands on the same slots.
	TakeAlong(r *request.Request, slots []uint16, most int)
	// WakeAtReply makes the event loop retry held requests when the client's next reply arrives.
	WakeAtReply()
	// CheckHeld returns whether a held request should run (Present), wait (Unknown) or be withdrawn (Absent).
	Held(row *command.Row, args [][]byte, tag uint32) Presence
}

// Presence is whether a client that has stopped sending still reads replies.
type Presence uint8

const (
	Absent  Presence = iota // the client may have disconnected
	Awaited                 // replies are in flight, and their TCP acknowledgement will show
	Present                 // the client has received replies since it stopped sending
)
