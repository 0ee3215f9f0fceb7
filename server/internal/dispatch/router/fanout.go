package router

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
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
	cover *ring.SlotSet // immutable, because parts in flight refer to it
}

// sharesOf groups the slots of cover (nil = all) by primary. It returns false if a slot has none.
func (l *Router) sharesOf(cover *ring.SlotSet) ([]share, bool) {
	if cover != nil {
		return dealOut(l.view.Map, cover)
	}
	if l.sharedBy != l.view.Map {
		l.shares, l.allShared = dealOut(l.view.Map, ring.EverySlot())
		l.sharedBy = l.view.Map
	}
	return l.shares, l.allShared
}

func (l *Router) hasAll() bool {
	shares, all := l.sharesOf(nil)
	return all && len(shares) == 1 && shares[0].node == l.view.Self && l.view.Leased && l.view.Settled()
}

func dealOut(m *ring.Map, cover *ring.SlotSet) (shares []share, ok bool) {
	byNode := make([]*ring.SlotSet, len(m.Nodes))
	for slot := range cover.All() {
		i := m.Slots[slot].Primary
		if i == ring.None {
			return nil, false
		}
		if byNode[i] == nil {
			byNode[i] = new(ring.SlotSet)
			shares = append(shares, share{i, byNode[i]})
		}
		byNode[i].Add(slot)
	}
	return shares, true
}

// fanOut sends each primary its part of r. If r.Cover is set, r retries those slots for the gather in r.Sink.
func (l *Router) everywhere(r *request.Request) request.Verdict {
	l.since = 0
	if r.Epoch > l.view.Map.Epoch {
		return request.MustHold
	}
	var shares []share
	if r.Cover == nil && ofThisNode(r) {
		shares = l.ownShare()
	} else if all, ok := l.sharesOf(r.Cover); ok {
		shares = all
	} else {
		return request.MustHold
	}
	for _, sh := range shares {
		if v := l.reachable(r, sh.node); v != request.Finished {
			return v
		}
	}
	if r.Cover == nil && l.refused(r, everySlot) {
		return request.Finished
	}
	var g *gather
	var first, last uint32 // the tag of the first new part, and the highest tag in use
	if r.Cover == nil {
		g = l.newGather(r, len(shares))
	} else {
		g = r.To.(*gather)
		first, last = r.Tag, uint32(len(g.parts)-1)
		g.add(len(shares) - 1)
	}
	if r.Row.Has(command.Write) && (len(shares) > 1 || shares[0].node != l.view.Self) {
		g.identify(r.ID.Retry)
	}
	for n, sh := range shares {
		part := request.Request{
			Row: r.Row, Args: r.Args, Raw: r.Raw, Caller: r.Caller, Hops: r.Hops, Part: true, Cover: sh.cover, To: g, Tag: first,
			Deadline: r.Deadline, ID: g.id,
		}
		if n > 0 {
			part.Tag = last + uint32(n)
		}
		if sh.node != l.view.Self {
			l.links.At(sh.node).Send(&part, 0)
			continue
		}
		if v := l.runPart(&part); v != request.Finished {
			l.Hold(&part, l.view.HoldFor(l.ev.Mono(), 0))
		}
	}
	return request.Finished
}

func (g *gather) IsOnly() bool { return len(g.parts) == 1 }

// Redo is called by the executor when it loses slots before their part was acknowledged.
func (g *gather) Redo(part uint32, left *ring.SlotSet, by *ring.Map) bool {
	if g.row.Route != command.AllPrimaries || g.id.Origin == 0 {
		return false
	}
	g.id.Retry = true
	g.Complete(part, executor.AppendLeft([]byte("+OK\r\n"), left, by))
	return true
}

// assignID gives a cluster-wide write an ID, so that each slot applies it once even across a failover.
func (g *gather) identify(repeat bool) {
	if g.id.Origin == 0 {
		g.id = g.l.links.NewID(false)
	}
	g.id.Retry = g.id.Retry || repeat
}

// retrySkipped queues the skipped slots for another round, after all parts have replied. The command fails if their
// number has not shrunk for --hold.
func (g *gather) goOn() {
	l, rest := g.l, g.rest
	fewer := false
	if n := rest.Len(); g.fewest == 0 || n < g.fewest {
		fewer = true
		g.fewest, g.until = n, l.view.HoldFor(l.ev.Mono(), 0)
	} else if now := l.ev.Mono(); now >= g.until && l.overdue(g.raw, rest, 0, &g.until, now) {
		g.finish(request.ErrorReply(l.downError(g.raw, rest)))
		return
	}
	r := request.Request{Row: g.row, Raw: g.raw, Caller: g.Caller, Cover: rest, Epoch: g.restBy, To: g, Tag: uint32(len(g.parts)), ID: g.id}
	g.rest, g.restBy = nil, 0
	g.add(1)
	l.Hold(&r, g.until)
	l.req.Wake = l.req.Wake || fewer && r.Epoch <= l.view.Map.Epoch
}

func (g *gather) add(n int) {
	g.parts = append(g.parts, make([][]byte, n)...)
	g.left += n
}

// reachable returns Finished if node i can take a part of r now, and otherwise the reason to wait.
func (l *Router) reachable(r *request.Request, i ring.Index) request.Verdict {
	if i == l.view.Self {
		if !l.view.Leased {
			l.since = l.view.LostLease
			return request.MustHold
		}
		return request.Finished
	}
	k := l.links.At(i)
	if k.Down() {
		l.since = k.DownSince()
		return request.MustHold
	}
	if waitsForLink(r, k, 0) {
		return request.LinkFull
	}
	return request.Finished
}

// runPart executes this node's own part of a cluster-wide command.
func (l *Router) runPart(r *request.Request) request.Verdict {
	if r.Epoch > l.view.Map.Epoch || !l.view.Leased || !l.view.Settled() {
		l.since = 0
		if !l.view.Leased {
			l.since = l.view.LostLease
		}
		return request.MustHold
	}
	if l.own.AwaitsAll(r.Cover) { // the part would skip every slot and be retried in a busy loop
		l.since = 0
		return request.MustHold
	}
	if r.Row.IsSlow(r.Args) {
		return l.own.RunSlow(r, true, 0)
	}
	l.own.RunPart(r)
	return request.Finished
}

// cutSkipped records the slots that a part has skipped, and returns its plain reply.
func (g *gather) took(answer []byte) (reply []byte) {
	reply, left, by, ok := executor.CutLeft(answer)
	if !ok {
		w := resp.Writer{}
		w.Error(resp.ErrInternal)
		return w.B
	}
	if left != nil {
		if g.rest == nil {
			g.rest = new(ring.SlotSet)
		}
		g.rest.AddAll(left)
		g.restBy = max(g.restBy, by)
	}
	return reply
}

// failed reports whether any part replied with an error.
func (g *gather) failed() bool {
	for _, p := range g.parts {
		if resp.IsError(p) {
			return true
		}
	}
	return false
}

// isShardScoped reports whether a cluster-wide command covers only this node's slots, as on the shard port.
func ofThisNode(r *request.Request) bool {
	c, ok := r.To.(client)
	return ok && r.Row.Has(command.PerShard) && c.OfShard()
}

// ownShare returns this node's primary slots, possibly none. It works even while other slots have no primary.
func (l *Router) ownShare() []share {
	all, _ := l.sharesOf(nil)
	for i := range all {
		if all[i].node == l.view.Self {
			return all[i : i+1 : i+1]
		}
	}
	own := new(ring.SlotSet)
	for slot := range l.view.Map.Slots {
		if l.view.Map.Slots[slot].Primary == l.view.Self {
			own.Add(uint16(slot))
		}
	}
	return []share{{l.view.Self, own}}
}
