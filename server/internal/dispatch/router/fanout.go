package router

import (
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/transaction/planner"
	"github.com/ringcache/ringcache/server/resp"
)

// Cluster-wide commands.
//
// Each slot must be covered exactly once, even while it moves. So each part names its slots. A primary runs the part
// for those that it serves, and reports the others as skipped. The skipped slots are sent to their primaries under a
// newer cluster map, until none is left.

// share is one node's slots of a cluster-wide command.
type share struct {
	node  ring.Index
	cover *ring.SlotSet // the node's slots; immutable, because requests in flight refer to the set
}

// sharesOf groups the slots of cover (nil = all) by primary. It returns nil if a slot has none.
func (rt *Router) sharesOf(cover *ring.SlotSet) []share {
	if cover != nil {
		return rt.groupByPrimary(cover)
	}
	if rt.sharesMap != rt.view.Map {
		rt.shares = rt.groupByPrimary(ring.EverySlot())
		rt.sharesMap = rt.view.Map
	}
	return rt.shares
}

func (rt *Router) servesAll() bool {
	shares := rt.sharesOf(nil)
	onlyPrimary := len(shares) == 1 && shares[0].node == rt.view.Self
	return onlyPrimary && rt.view.Leased && rt.view.Settled()
}

func (rt *Router) groupByPrimary(cover *ring.SlotSet) (shares []share) {
	for _, slots := range planner.Shares(cover.All(), rt.primary) {
		sh := share{rt.view.Map.Slots[slots[0]].Primary, new(ring.SlotSet)}
		if sh.node == ring.None {
			return nil
		}
		for _, slot := range slots {
			sh.cover.Add(slot)
		}
		shares = append(shares, sh)
	}
	return shares
}

// fanOut sends each primary its part of r. If r.Cover is set, r retries those slots for the gather in r.Sink.
func (rt *Router) fanOut(r *request.Request) (_ request.Verdict, downSince time.Duration) {
	if r.Epoch > rt.view.Map.Epoch {
		return request.MustHold, 0
	}
	var shares []share
	if r.Cover == nil && isShardScoped(r) {
		shares = rt.ownShare()
	} else if shares = rt.sharesOf(r.Cover); shares == nil {
		return request.MustHold, 0
	}
	for _, sh := range shares {
		if v, downSince := rt.reachable(r, sh.node); v != request.Finished {
			return v, downSince
		}
	}
	if r.Cover == nil && rt.rejectWrite(r, ring.EverySlot().All()) {
		return request.Finished, 0
	}
	var g *gather
	var first, last uint32 // the tag of the first new part, and the highest tag in use
	if r.Cover == nil {
		g = rt.newGather(r, len(shares))
	} else {
		g = r.Sink.(*gather)
		first, last = r.Tag, uint32(len(g.parts)-1)
		g.add(len(shares) - 1)
	}
	if r.Row.Has(command.Write) && (len(shares) > 1 || shares[0].node != rt.view.Self) {
		if g.id.Origin == 0 { // with an ID, each slot applies the write once, even across a failover
			g.id = rt.proxy.NewID(false)
		}
		g.id.Retry = g.id.Retry || r.ID.Retry
	}
	for n, sh := range shares {
		part := request.Request{
			Row: r.Row, Args: r.Args, Raw: r.Raw, Caller: r.Caller, Hops: r.Hops, Part: true, Cover: sh.cover, Sink: g, Tag: first,
			Deadline: r.Deadline, ID: g.id,
		}
		if n > 0 {
			part.Tag = last + uint32(n)
		}
		if sh.node != rt.view.Self {
			rt.proxy.At(sh.node).Send(&part, 0)
		} else if v, _ := rt.runPart(&part); v != request.Finished {
			rt.Hold(&part, rt.view.HoldDeadline())
		}
	}
	ranOnlyHere := r.Cover == nil && g.HasOnePart() && shares[0].node == rt.view.Self
	if ranOnlyHere && g.remaining == 0 {
		rt.spareGather = g
	}
	return request.Finished, 0
}

func (g *gather) HasOnePart() bool { return len(g.parts) == 1 }

// Redo retries the slots in left on their current primaries, after this node lost some before replicas acknowledged.
func (g *gather) Redo(part uint32, left *ring.SlotSet, by *ring.Map) bool {
	if g.row.Route != command.AllPrimaries || g.id.Origin == 0 {
		return false
	}
	g.id.Retry = true
	g.Complete(part, executor.AppendSkipped([]byte("+OK\r\n"), left, by))
	return true
}

// retrySkipped queues the skipped slots for another round, after all parts have replied. The command fails if their
// number has not shrunk for --hold.
func (g *gather) retrySkipped() {
	rt, rest := g.router, g.skipped
	fewer := false
	if n := rest.Len(); g.minSkipped == 0 || n < g.minSkipped {
		fewer = true
		g.minSkipped, g.until = n, rt.view.HoldDeadline()
	} else if now := rt.loop.Mono(); now >= g.until && rt.Overdue(g.raw, rest, 0, &g.until, now) {
		g.finish(request.ErrorReply(rt.holdError(&request.Request{ID: g.id, Raw: g.raw, Cover: rest})))
		return
	}
	r := request.Request{Row: g.row, Raw: g.raw, Caller: g.Caller, Cover: rest, Epoch: g.skippedEpoch, Sink: g, Tag: uint32(len(g.parts)), ID: g.id}
	g.skipped, g.skippedEpoch = nil, 0
	g.add(1)
	rt.Hold(&r, g.until)
	rt.req.Wake = rt.req.Wake || fewer && r.Epoch <= rt.view.Map.Epoch
}

func (g *gather) add(n int) {
	g.parts = append(g.parts, make([][]byte, n)...)
	g.remaining += n
}

// reachable returns Finished if node i can take a part of r now, and otherwise the reason to wait.
func (rt *Router) reachable(r *request.Request, i ring.Index) (_ request.Verdict, downSince time.Duration) {
	if i == rt.view.Self {
		if rt.AwaitsLease() {
			return request.MustHold, rt.view.LeaseLostAt
		}
		return request.Finished, 0
	}
	k, downSince := rt.usableLink(i)
	if k == nil {
		return request.MustHold, downSince
	}
	if waitsForLink(r, k, 0) {
		return request.LinkFull, 0
	}
	return request.Finished, 0
}

// runPart executes this node's own part of a cluster-wide command.
func (rt *Router) runPart(r *request.Request) (_ request.Verdict, downSince time.Duration) {
	if rt.AwaitsLease() {
		return request.MustHold, rt.view.LeaseLostAt
	}
	// If all slots are locked, the part would skip them and be retried in a busy loop.
	if r.Epoch > rt.view.Map.Epoch || !rt.view.Settled() || rt.exec.AllLocked(r.Cover) {
		return request.MustHold, 0
	}
	if r.Row.IsSlow(r.Args) {
		return rt.exec.RunSlow(r, 0), 0
	}
	rt.exec.RunPart(r)
	return request.Finished, 0
}

// cutSkipped records the slots that a part has skipped, and returns its plain reply.
func (g *gather) cutSkipped(answer []byte) (reply []byte) {
	reply, left, by, ok := executor.CutSkipped(answer)
	if !ok {
		return request.ErrorReply(resp.ErrInternal)
	}
	if left != nil {
		if g.skipped == nil {
			g.skipped = new(ring.SlotSet)
		}
		g.skipped.AddAll(left)
		g.skippedEpoch = max(g.skippedEpoch, by)
	}
	return reply
}

// isShardScoped reports whether a cluster-wide command covers only this node's slots, as on the shard port.
func isShardScoped(r *request.Request) bool {
	c, ok := r.Sink.(client)
	return ok && r.Row.Has(command.PerShard) && c.ShardScoped()
}

// ownShare returns this node's primary slots, possibly none. It works even while other slots have no primary.
func (rt *Router) ownShare() []share {
	all := rt.sharesOf(nil)
	for i := range all {
		if all[i].node == rt.view.Self {
			return all[i : i+1 : i+1]
		}
	}
	own := new(ring.SlotSet)
	for slot := range rt.view.Map.Slots {
		if rt.view.Map.Slots[slot].Primary == rt.view.Self {
			own.Add(uint16(slot))
		}
	}
	return []share{{rt.view.Self, own}}
}
