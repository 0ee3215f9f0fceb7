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
)

// Shared is the state common to the routers of all event loops.
type Shared struct {
	Table  *command.Table
	Memory *maxmemory.Manager // large writes may have to wait for eviction
	// Loading reports whether slots are being restored from disk, which changes the error of requests that time out.
	Loading func() bool

	planner     *planner.Planner
	LongScripts *longscript.Runner
	wideSenders senders
}

// Deps are the components of the same event loop that a Router uses.
type Deps struct {
	Loop     *netloop.Loop
	Counters *stats.Counters
	Request  *request.Loop
	View     *ownership.View
	Proxy    *proxy.Proxy
	Executor *executor.Executor
	Driver   *driver.Loop
}

// Close releases the planner's memory. Call it after the event loops, the driver and all workers have stopped.
func (sh *Shared) Close() {
	if sh.planner != nil {
		sh.planner.Close()
	}
}

// AddLoop initializes the Router of an event loop.
func (sh *Shared) AddLoop(rt *Router, deps Deps) {
	if sh.planner == nil {
		sh.planner = &planner.Planner{Table: sh.Table, Keyspace: deps.Executor.Ctx.KS, Stats: deps.Driver.Stats()}
		sh.planner.LargestReply = deps.Executor.Ctx.LargestReply
		sh.planner.Go, sh.planner.Resume = sh.LongScripts.Go, sh.LongScripts.Resume
		sh.LongScripts.Planner = sh.planner
	}
	rt.shared, rt.loop, rt.counters, rt.req, rt.view, rt.proxy, rt.exec = sh, deps.Loop, deps.Counters, deps.Request, deps.View, deps.Proxy, deps.Executor
	rt.txns = deps.Driver
	rt.heldByID, rt.heldSlots, rt.exclusive = map[request.ID]*heldRequest{}, map[request.OrderKey]int{}, exclusiveSet{}
}

// Router routes the requests of one event loop, and holds those that cannot be served yet.
type Router struct {
	shared   *Shared
	loop     *netloop.Loop
	counters *stats.Counters
	req      *request.Loop
	view     *ownership.View
	proxy    *proxy.Proxy
	exec     *executor.Executor
	txns     *driver.Loop

	heldByID    map[request.ID]*heldRequest        // lets a cancel find its request in constant time
	heldBytes   [2]int                             // size of the held requests, per proxy.SizeClass
	stagedBytes int                                // the part of heldBytes that is in the keyspace
	heldSlots   map[request.OrderKey]int           // number of held and exclusive requests
	extended    map[request.OrderKey]time.Duration // extended deadlines that later requests inherit; rebuilt each tick
	retrying    bool                               // RetryHeld is running
	missed      []missedCancel
	exclusive   exclusiveSet
	busyAt      time.Duration // monotonic: when a request last got BUSY

	journalFullAt time.Duration // monotonic: when a write last had to wait for the disk

	shares    []share   // cache of sharesOf(nil)
	sharesMap *ring.Map // the map that shares was computed from, or nil

	charged     map[*gather]struct{} // those with parts in the ledger
	spareGather *gather              // one that finished at once, so that no queue ever referred to it; may be nil

	parts   splitScratch
	slotBuf []uint16 // backs Request.Slots until the next dispatch
	posBuf  []int    // likewise, for the indexes of the keys in Request.Args

	recent    recentSlots
	publisher publisher
}

// LinkTo returns the link to the primary of slot. If it is unusable or there is no remote primary, it returns nil and
// the start of the outage, as Dispatch does.
func (rt *Router) LinkTo(slot uint16) (_ *proxy.Link, downSince time.Duration) {
	switch to := rt.view.RemotePrimary(slot); {
	case to >= 0:
		return rt.usableLink(ring.Index(to))
	case !rt.view.Leased:
		return nil, rt.view.LeaseLostAt
	}
	return nil, 0
}

// hasLink reports whether requests for slot can be forwarded.
func (rt *Router) hasLink(slot uint16) bool {
	k, _ := rt.LinkTo(slot)
	return k != nil
}

// outageStart returns since when a slot that this node does not serve has been unreachable, or 0 for now.
func (rt *Router) outageStart(slot uint16) time.Duration {
	_, downSince := rt.LinkTo(slot)
	return downSince
}

// memberLostLease reports whether this node lacks a lease although it is neither starting nor removed.
func (rt *Router) memberLostLease() bool {
	return !rt.view.Leased && rt.view.LeaseLostAt > 0 && rt.view.Self != ring.None
}

// usableLink returns the link to node i if requests may be forwarded on it. Otherwise it returns nil and the start of
// the outage.
//
// A member that has lost its lease forwards nothing: only a leader declares a hung peer down, so a write could end with
// an unknown outcome. A starting or removed node still forwards, because its lack of a lease is no sign of a lost
// quorum, unless its users may be out of date.
func (rt *Router) usableLink(i ring.Index) (_ *proxy.Link, downSince time.Duration) {
	if v := rt.view; !v.Leased && (rt.memberLostLease() || v.Settings.ClusterUsers) {
		return nil, v.LeaseLostAt
	}
	k := rt.proxy.At(i)
	if k.Down() {
		return nil, k.DownSince()
	}
	return k, 0
}

// Dispatch routes r. If it returns Finished, r.Sink is completed exactly once. Otherwise r had no effect, and the
// caller must retry it.
//
// With MustHold, downSince is the monotonic time at which the outage that stops r began, for HoldUntil and HoldExpired.
// It is 0 if the obstacle counts as new, as a slot lock does, so that r may wait for the full --hold.
func (rt *Router) Dispatch(r *request.Request) (_ request.Verdict, downSince time.Duration) {
	v, downSince := rt.dispatch(r)
	if v == request.Finished && !r.Sent { // no other component took over the write ID, so release it
		rt.proxy.Finish(r.Sink, r.Tag, r.ID, nil)
	}
	if v == request.Finished {
		r.DiscardStaged()
	}
	return v, downSince
}

func (rt *Router) dispatch(r *request.Request) (_ request.Verdict, downSince time.Duration) {
	r.Slots = nil
	switch {
	case r.Row == nil || !r.Row.ArityOK(len(r.Args)):
		request.Fail(r.Sink, r.Tag, rt.shared.Table.CheckError(r.Args))
		return request.Finished, 0
	case !rt.view.Leased && rt.waitsForUsers(r):
		return request.MustHold, rt.view.LeaseLostAt
	case r.Staged != nil:
		return rt.dispatchStaged(r)
	case r.Row.AtomicVariant() != nil && !rt.chooseAtomic(r):
		return request.MustHold, rt.view.LeaseLostAt
	case r.Part:
		return rt.runPart(r)
	case r.Row.IsLongRead(r.Args) && rt.StartLongRead(r):
		return request.Finished, 0
	case r.Row.Route == command.AllPrimaries:
		if c, ok := r.Sink.(client); ok && r.Row.Has(command.Write) {
			c.WroteAny()
		}
		return rt.fanOut(r)
	case r.Row.SlotArg != nil:
		if slot, ok := r.Row.SlotArg(r.Args); ok {
			return rt.toPrimary(r, slot)
		}
		return rt.run(r, 0)
	case r.Row.Route == command.Local:
		return rt.exec.RunSlow(r, 0), 0
	}
	pos, err := r.Row.KeyPositions(r.Args, rt.posBuf[:0])
	rt.posBuf = pos
	if err != nil {
		request.Fail(r.Sink, r.Tag, err.Error())
		return request.Finished, 0
	}
	if r.Row.IsBatch() || r.Row.IsLegacyBatch() {
		return rt.routeBatch(r, pos)
	}
	routed := pos
	if r.Row.AllSlots() {
		routed = nil // its keys do not say where it runs
	}
	var writer client // the session tracks the slots that it writes to
	if r.Row.Has(command.Write) && !r.Row.IsReadOnly(r.Args) {
		writer, _ = r.Sink.(client)
	}
	slots, one := rt.slotBuf[:0], true
	for n, i := range routed {
		slot := rt.exec.SlotOf(r.Args[i])
		if slots = append(slots, slot); n > 0 && slot == slots[n-1] {
			continue
		}
		if rt.HeldBefore(slot, r.Hops) && !r.Resumed {
			return request.MustHold, 0
		}
		if writer != nil {
			writer.Wrote(r.Tag, slot)
		}
		one = one && rt.view.Map.Slots[slot].Primary == rt.view.Map.Slots[slots[0]].Primary
	}
	r.Slots, rt.slotBuf = slots, slots
	forwarded := len(slots) > 0 && one && rt.view.Map.Slots[r.Slots[0]].Primary != rt.view.Self
	switch {
	case !forwarded && rt.mayHold(len(r.Raw)) && rt.WaitsForCapacity(r.Row, rt.bytesNeeded(r, one), slots...):
		return request.MustHold, 0 // instead of failing with OOM, or overflowing the journal
	case r.Row.AllSlots():
		return rt.withAllSlots(r, pos)
	case len(slots) == 0:
		if !rt.ready(r) {
			return request.MustHold, 0
		}
		return rt.run(r, 0)
	case !one || len(slots) > 1 && rt.exec.NeedsTransaction(r.Row, r.Args, r.Slots):
		return rt.split(r, pos)
	case rt.exec.Level() >= feature.Transactions && rt.shared.Table.NeedsUndeclaredKeys(r.Row, r.Args, ring.SlotOf):
		return rt.runTransaction(r)
	case forwarded: // a primary that needs a transaction relies on the session to keep later commands back
		r.Serial = len(slots) > 1 && rt.exec.MayNeedTransaction(r.Row, r.Args, r.Slots)
		return rt.toPrimary(r, r.Slots[0])
	}
	for _, slot := range r.Slots {
		if !rt.view.Local(slot) {
			return request.MustHold, rt.outageStart(slot)
		}
	}
	if dedupsPerSlot(r) && len(r.Slots) > 1 && !isSlotPart(r) {
		if !rt.rejectWrite(r, slices.Values(r.Slots)) {
			rt.scatter(r) // one local part per slot
		}
		return request.Finished, 0
	}
	return rt.toPrimary(r, r.Slots[0])
}

// toPrimary runs r on the primary of slot, which has all its keys.
func (rt *Router) toPrimary(r *request.Request, slot uint16) (_ request.Verdict, downSince time.Duration) {
	if rt.view.Local(slot) {
		if r.Row.IsSlow(r.Args) {
			return rt.exec.RunSlow(r, slot), 0
		}
		if !rt.ready(r) {
			return request.MustHold, 0
		}
		return rt.run(r, slot)
	}
	if rt.needsNewerMap(r) {
		if peer, ok := r.Sink.(request.Peer); ok && r.Epoch <= rt.view.Map.Epoch && r.Row.MayBlock(r.Args) {
			peer.Moved(r.Tag, r.Raw) // the peer reroutes it, so that it blocks one hop from its client
			return request.Finished, 0
		}
		return request.MustHold, 0 // a newer cluster map is about to arrive
	}
	k, downSince := rt.LinkTo(slot)
	switch {
	case r.Row.IsInternal() && rt.exec.Level() < feature.ForwardedMulti:
		return rt.rejectUnsupported(r, errOldNodes)
	case r.Row.RunsScript() && rt.exec.Level() < feature.Scripts:
		return rt.rejectUnsupported(r, errOldScripts)
	case k == nil:
		return request.MustHold, downSince
	case waitsForLink(r, k, len(r.Raw)):
		return request.LinkFull, 0
	case r.Row.MayBlock(r.Args) && k.BlockingFull():
		request.Fail(r.Sink, r.Tag, command.ErrTooManyBlocked)
		return request.Finished, 0
	}
	if r.Row.Has(command.MovableKeys) {
		rt.cacheScripts(r)
	}
	k.Send(r, slot)
	return request.Finished, 0
}

// waitsForLink reports whether a request of size bytes must wait for capacity on a link.
//
// A peer's request never waits: the limit of the peer's own link already bounds what is relayed here. If it waited, two
// nodes that swap slots could each fill the link that the other one's requests need, and deadlock.
func waitsForLink(r *request.Request, k *proxy.Link, size int) bool {
	return r.Hops == 0 && k.Full(size)
}

// run runs r on this node. It returns MustHold while a transaction has locked one of its slots.
func (rt *Router) run(r *request.Request, slot uint16) (_ request.Verdict, downSince time.Duration) {
	v := rt.exec.RunNow(r, slot)
	if v == request.NeedsTransaction {
		return rt.runLongScript(r)
	}
	return v, 0
}

const errOldNodes = "ERR cross-node transactions are unavailable until all nodes are upgraded"

// rejectUnsupported fails a request that older nodes may not understand. Without a lease it holds the request instead,
// because a starting node is sure to know the protocol level only once it has one.
func (rt *Router) rejectUnsupported(r *request.Request, text string) (_ request.Verdict, downSince time.Duration) {
	if rt.AwaitsLease() {
		return request.MustHold, rt.view.LeaseLostAt
	}
	request.Fail(r.Sink, r.Tag, text)
	return request.Finished, 0
}

// needsNewerMap reports whether a peer's request must wait before it is relayed: for a cluster map as new as the
// sender's, or after MaxHops for a newer one. That prevents forwarding loops.
func (rt *Router) needsNewerMap(r *request.Request) bool {
	outOfHops := r.Hops >= request.MaxHops && (r.Epoch == rt.view.Map.Epoch || r.Hops == math.MaxUint8)
	return r.Epoch > rt.view.Map.Epoch || outOfHops
}

// rejectWrite fails a multi-node write that the write guard refuses before any part runs, and reports whether it did.
// Each primary checks again.
func (rt *Router) rejectWrite(r *request.Request, slots iter.Seq[uint16]) bool {
	if r.ID.Retry || !rt.isGuarded(r) {
		return false
	}
	refusal := rt.exec.Ctx.WriteGuard.Refusal(r.Row, slots)
	if refusal != "" {
		request.Fail(r.Sink, r.Tag, refusal)
	}
	return refusal != ""
}

// isGuarded reports whether the write guard must be asked before r runs.
func (rt *Router) isGuarded(r *request.Request) bool {
	if rt.exec.Ctx.WriteGuard == nil {
		return false
	}
	return r.Row.Has(command.Write) && !r.Row.RunsScript() && !rt.shared.Table.IsReadOnlyTransaction(r.Row, r.Args)
}

// client is the router's view of a session on this node.
type client interface {
	request.Client
	// Wrote records that the request with that tag may write to slot.
	Wrote(tag uint32, slot uint16)
	// WroteAny records that a request may write to any slot.
	WroteAny()
	// ShardScoped reports whether commands such as DBSIZE cover only this node's slots.
	ShardScoped() bool
	// MayBeginTxn reports whether a distributed transaction on slots can start without overtaking earlier requests.
	MayBeginTxn(tag uint32, slots []uint16) bool
	// WakeAtReply makes the event loop retry held requests when the client's next reply arrives.
	WakeAtReply()
	// CheckHeld returns whether a held request should run (Present), wait (Unknown) or be withdrawn (Absent).
	CheckHeld(row *command.Row, args [][]byte, tag uint32) Presence
}

// Presence is whether a client that has stopped sending still reads replies.
type Presence uint8

const (
	Absent  Presence = iota // the client may have disconnected
	Unknown                 // replies are in flight; a TCP acknowledgement would prove that the client reads
	Present                 // the client has received replies since it stopped sending
)
