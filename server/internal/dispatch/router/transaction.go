package router

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
	"github.com/ringcache/ringcache/server/resp"
)

// runTransaction runs r as a distributed transaction on its coordinator, the primary of rt.slots[0].
func (l *Router) together(r *request.Request) request.Verdict {
	if r.Row.IsPipelineGroup() && !r.ID.Retry && r.Deadline != 0 { // its client may have left while it was held
		r.To.Complete(r.Tag, command.EmptyGroupReply)
		return request.Finished
	}
	if c, ok := r.To.(client); ok && !c.MaySpread(r.Tag, l.slots) {
		return request.MustDrain
	}
	home := l.slots[0]
	to := l.view.Map.Slots[home].Primary
	if r.Epoch > l.view.Map.Epoch || to != l.view.Self && l.mayNotForward(r) || l.mayOvertake(r) {
		l.since = 0
		return request.MustHold
	}
	if to == ring.None || to == l.view.Self && !l.view.Local(home) {
		l.LinkTo(home) // sets downSince
		return request.MustHold
	}
	if v := l.reachable(r, to); v != request.Finished {
		return v
	}
	if to != l.view.Self {
		if waitsForLink(r, l.links.At(to), len(r.Raw)) {
			return request.LinkFull
		}
		l.learn(r)
		l.lead(r)
		r.Alone, r.KeepsTurn = true, l.mayBePassed(r) && !r.Row.MayBlock(r.Args)
		if l.links.At(to).Send(r, home); r.Sent && r.KeepsTurn {
			l.keepTurn(r)
		}
		return request.Finished
	}
	if l.txns.Full() {
		return request.LinkFull
	}
	if l.refused(r, slices.Values(l.slots)) {
		return request.Finished
	}
	if !l.ready(r) {
		return request.MustHold
	}
	if l.mayJoin(r) {
		l.lead(r)
		return l.join(r)
	}
	var work txn.Work
	switch {
	case r.Row.IsPipelineGroup():
		work = l.decline(command.EmptyGroupReply)
	case r.ID.Retry && l.lacksReplicas(r):
		work = l.decline([]byte("-" + resp.ErrNoReplicas + "\r\n"))
	case r.Row.RunsScript() || r.Row.IsTransaction() && l.n.Table.HasScripts(r.Args):
		if !l.takePlace(r) {
			return request.LinkFull
		}
		script := l.n.Apart.New(r.Row, cloneArgs(r.Args), l.stepCaller(r), slices.Clone(l.slots))
		script.Good = l.own.GoodNow() // also for a retry, which gets its recorded reply if it ran
		work = script
	default:
		var err error
		if work, err = l.n.works.New(r.Row, cloneArgs(r.Args), l.stepCaller(r), l.txns.Owner); err != nil {
			request.Fail(r.To, r.Tag, err.Error())
			return request.Finished
		}
	}
	l.toDriver(r)
	l.txns.Begin(r, work)
	return request.Finished
}

// stepCaller returns the caller for the steps of r's transaction, without the flags that an older node would reject.
func (l *Router) stepCaller(r *request.Request) command.Caller {
	caller := r.Caller
	caller.NoTouch = caller.NoTouch && l.own.Level() >= feature.StepCaller
	return caller
}

// lacksReplicas reports whether a first attempt of r, with keys in rt.slots, would violate min-replicas-to-write.
func (l *Router) lacksReplicas(r *request.Request) bool {
	if !l.needsReplicas(r) {
		return false
	}
	if r.Row.AllSlots() {
		if writes, _ := l.n.Table.KeyspaceWideTraits(r.Args); writes {
			return !l.allGood(everySlot)
		}
	}
	return !l.allGood(slices.Values(l.slots))
}

// needsID reports whether r is a local client's write that has no write ID yet.
func needsID(r *request.Request) bool {
	return r.ID.Origin == 0 && !r.Row.IsReadOnly(r.Args) && request.PeerOf(r.To) == nil
}

func (l *Router) toDriver(r *request.Request) {
	if needsID(r) {
		r.ID = l.links.NewID(false)
	}
	r.Alone = true
	l.usage.Met(l.slots)
	if l.mayBePassed(r) {
		l.keepTurn(r)
	}
}

// mayGroupCommit reports whether r may share a transaction with others: it is a small multi-slot write, all local.
func (l *Router) mayJoin(r *request.Request) bool {
	return !r.ID.Retry && len(r.Raw) <= driver.BatchRequest && len(l.slots) <= driver.BatchSlots &&
		!slices.ContainsFunc(l.slots, func(slot uint16) bool { return !l.view.Local(slot) }) && l.own.NeedsParts(r.Row, r.Args, l.slots) &&
		!l.n.Table.NeedsUndeclaredKeys(r.Row, r.Args, ring.SlotOf) && (!r.Row.IsTransaction() || !l.n.Table.HasScripts(r.Args))
}

func (l *Router) join(r *request.Request) request.Verdict {
	good := l.own.Ctx.HasMinReplicas
	l.toDriver(r)
	l.txns.Join(r, l.slots, good != nil && slices.ContainsFunc(l.slots, func(slot uint16) bool { return !good(slot) }))
	return request.Finished
}

// withAllSlots dispatches a MULTI with commands on the whole keyspace. It uses rt.pos; without keys, slot 0
// coordinates.
func (l *Router) withAllSlots(r *request.Request) request.Verdict {
	l.slots = l.slots[:0]
	for _, i := range l.pos {
		l.slots = append(l.slots, ring.SlotOf(r.Args[i]))
	}
	if len(l.slots) == 0 {
		l.slots = append(l.slots, 0)
	}
	r.Slots = l.slots
	writes, slow := l.n.Table.KeyspaceWideTraits(r.Args)
	old := l.own.Level() < feature.Transactions
	switch {
	case writes && l.refused(r, everySlot):
		return request.Finished
	case !slow && r.ID.Origin == 0 && (l.view.NoReplicas || old) && l.hasAll():
		if !l.ready(r) {
			return request.MustHold
		}
		return l.run(r, l.slots[0])
	case old:
		return l.notAmongOld(r, errOldNodes)
	}
	return l.together(r)
}

// cloneArgs copies args into a single backing array.
func cloneArgs(args [][]byte) [][]byte {
	n := 0
	for _, a := range args {
		n += len(a)
	}
	buf := longcopy.Room(n)
	list := make([][]byte, len(args))
	for i, a := range args {
		from := len(buf)
		buf = longcopy.Append(buf, a)
		list[i] = buf[from:len(buf):len(buf)]
	}
	return list
}
