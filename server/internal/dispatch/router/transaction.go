package router

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
	"github.com/ringcache/ringcache/server/internal/transaction/longscript"
)

// runTransaction runs r as a distributed transaction on its coordinator, the primary of r.Slots[0].
func (rt *Router) runTransaction(r *request.Request) (_ request.Verdict, downSince time.Duration) {
	if c, ok := r.Sink.(client); ok && !c.MayBeginTxn(r.Tag, r.Slots) {
		return request.MustDrain, 0
	}
	rt.exec.ServeReady()
	rt.nameCoordinator(r)
	coordinator := r.Slots[0]
	to := rt.view.Map.Slots[coordinator].Primary
	staleMap := r.Epoch > rt.view.Map.Epoch || to != rt.view.Self && rt.needsNewerMap(r)
	if staleMap || rt.mayOvertake(r) {
		return request.MustHold, 0
	}
	if v, downSince := rt.allReachable(r, r.Slots[:1]); v != request.Finished {
		return v, downSince
	}
	if to != rt.view.Self {
		if waitsForLink(r, rt.proxy.At(to), len(r.Raw)) {
			return request.LinkFull, 0
		}
		rt.cacheScripts(r)
		r.Serial, r.Exclusive = true, rt.mayBeOvertaken(r) && !r.Row.MayBlock(r.Args)
		rt.proxy.At(to).Send(r, coordinator)
		return request.Finished, 0
	}
	congested := rt.txns.Congested(rt.req.Memory.Soft()/2, r.Hops) && !rt.shared.Table.HasBoundedReply(r.Row, r.Args)
	heavy := len(r.Raw) >= ledger.Unit && rt.txns.Exceeds(rt.req.Memory.Soft()/2) // nothing charges those in flight
	if congested || heavy || rt.txns.Full() {
		return request.LinkFull, 0
	}
	if rt.rejectWrite(r, slices.Values(r.Slots)) {
		return request.Finished, 0
	}
	if !rt.ready(r) {
		return request.MustHold, 0
	}
	if rt.mayGroupCommit(r) {
		rt.prepareForDriver(r)
		rt.txns.Join(r)
		return request.Finished, 0
	}
	var work txn.Work
	var err error
	if r.ID.Retry && rt.writeRefusal(r) != "" {
		work = decline(r, request.ErrorReply(rt.writeRefusal(r)))
	} else if work, err = rt.newWork(r.Row, lastingArgs(r), rt.stepCaller(r), r.Slots); err != nil {
		request.Fail(r.Sink, r.Tag, err.Error())
		return request.Finished, 0
	}
	if rt.prepareForDriver(r); rt.mayShareTransaction(r, work) {
		rt.txns.BeginShared(r, work)
	} else {
		rt.txns.Begin(r, work)
	}
	return request.Finished, 0
}

// lastingArgs returns the arguments of r in memory that is not reused.
func lastingArgs(r *request.Request) [][]byte {
	if ownsLongRaw(r) {
		return slices.Clone(r.Args)
	}
	return command.CloneArgs(r.Args)
}

// newWork returns the work that runs a call in steps on its primaries. It retains args. The error is for the client.
func (rt *Router) newWork(row *command.Row, args [][]byte, caller command.Caller, slots []uint16) (txn.Work, error) {
	if !rt.shared.Table.CallsScripts(row, args) {
		return rt.shared.planner.New(row, args, caller, rt.txns.Primary)
	}
	script := rt.shared.LongScripts.New(row, args, caller, slices.Clone(slots))
	script.WriteGuard = rt.exec.WriteGuard() // a retry that already ran still gets its recorded reply
	return script, nil
}

// stepCaller returns the caller for the steps of r's transaction, without the flags that an older node would reject.
func (rt *Router) stepCaller(r *request.Request) command.Caller {
	caller := r.Caller
	caller.NoTouch = caller.NoTouch && rt.exec.Level() >= feature.StepCaller
	caller.ExtendedInfo = caller.ExtendedInfo && rt.exec.Level() >= feature.Redis8
	caller.Importer = caller.Importer && rt.proxy.KnowsImporters()
	return caller
}

// writeRefusal returns the write guard's error for a first attempt of r.
func (rt *Router) writeRefusal(r *request.Request) string {
	if !rt.isGuarded(r) {
		return ""
	}
	if r.Row.AllSlots() {
		if writes, _ := rt.shared.Table.KeyspaceWideTraits(r.Args); writes {
			return rt.exec.Ctx.WriteGuard.Refusal(r.Row, ring.EverySlot().All())
		}
	}
	return rt.exec.Ctx.WriteGuard.Refusal(r.Row, slices.Values(r.Slots))
}

// needsID reports whether r is a local client's write that has no write ID yet.
func needsID(r *request.Request) bool {
	return r.ID.Origin == 0 && !r.Row.IsReadOnly(r.Args) && request.PeerOf(r.Sink) == nil
}

func (rt *Router) prepareForDriver(r *request.Request) {
	if needsID(r) {
		r.ID = rt.proxy.NewID(false)
	}
	r.Serial = true
	if !r.Atomic { // colocating the keys of frequent MGETs would gather a cache's hot slots on one node
		rt.counters.SampleCoAccess(r.Slots)
	}
	if rt.mayBeOvertaken(r) {
		rt.BeginExclusive(r)
	}
}

// fitsGroup reports whether r is a first attempt, and small enough for a group commit.
func (rt *Router) fitsGroup(r *request.Request) bool {
	return !r.ID.Retry && len(r.Raw) <= driver.MaxGroupRequest && len(r.Slots) <= driver.MaxGroupSlots(rt.exec.Level())
}

// mayShareTransaction reports whether r may join a cross-node group commit.
func (rt *Router) mayShareTransaction(r *request.Request, work txn.Work) bool {
	script, isScript := work.(*longscript.Work)
	switch level := rt.exec.Level(); {
	case !rt.fitsGroup(r), r.ID.Origin == 0 && !r.Row.Has(command.ReadOnly):
		return false
	case isScript:
		return level >= feature.Batches && !rt.hasOnePrimary(r.Slots) && script.MayShare()
	case r.Row.IsTransaction() && r.Row.Has(command.ReadOnly):
		return level >= feature.Batches && rt.shared.Table.CanJoinBatch(r.Row, r.Args)
	default:
		return level >= feature.OneRound && r.Row.Has(command.Write) && rt.shared.Table.CanJoinBatch(r.Row, r.Args)
	}
}

// mayGroupCommit reports whether r may share a transaction with others: it is a small multi-slot write, all local.
func (rt *Router) mayGroupCommit(r *request.Request) bool {
	remote := func(slot uint16) bool { return !rt.view.Local(slot) }
	if !rt.fitsGroup(r) || slices.ContainsFunc(r.Slots, remote) {
		return false
	}
	if !rt.exec.NeedsTransaction(r.Row, r.Args, r.Slots) || rt.shared.Table.NeedsUndeclaredKeys(r.Row, r.Args, ring.SlotOf) {
		return false
	}
	return !r.Row.IsTransaction() || !rt.shared.Table.HasScripts(r.Args)
}

// withAllSlots dispatches a MULTI that needs all slots. Its first key (at pos[0]), or slot 0, picks the coordinator.
func (rt *Router) withAllSlots(r *request.Request, pos []int) (_ request.Verdict, downSince time.Duration) {
	r.Slots = r.Slots[:0]
	for _, i := range pos {
		r.Slots = append(r.Slots, ring.SlotOf(r.Args[i]))
	}
	if len(r.Slots) == 0 {
		r.Slots = append(r.Slots, 0)
	}
	writes, slow := rt.shared.Table.KeyspaceWideTraits(r.Args)
	old := rt.exec.Level() < feature.Transactions
	mayRunInline := !slow && r.ID.Origin == 0
	maySkipCommit := rt.view.NoReplicas || old
	switch {
	case writes && rt.rejectWrite(r, ring.EverySlot().All()):
		return request.Finished, 0
	case mayRunInline && maySkipCommit && rt.servesAll():
		if !rt.ready(r) {
			return request.MustHold, 0
		}
		return rt.run(r, r.Slots[0])
	case old:
		return rt.rejectUnsupported(r, errOldNodes)
	}
	return rt.runTransaction(r)
}
