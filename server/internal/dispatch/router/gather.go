package router

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// gather is the reply sink of a scatter-gather command. It merges the replies of the parts, tagged by index.
type gather struct {
	command.Caller

	l   *Router
	row *command.Row
	to  request.ReplySink
	tag uint32
	raw []byte // a copy of the whole command

	parts [][]byte // raw replies by part
	left  int      // parts without a reply
	order []int    // the part index of each key

	id     command.RequestID // of a cluster-wide write; shared by all parts, released after the last
	rest   *ring.SlotSet     // slots that the parts have skipped, or nil
	restBy uint64            // minimum map epoch for retrying them
	fewest int               // smallest size of skipped so far; 0 = none yet
	until  time.Duration     // monotonic: deadline for skipped to shrink
}

// Gone is false for a local client's write, which may be partly applied and must finish. A peer retries by itself.
func (g *gather) Gone() bool {
	return g.to.Gone() && (!g.row.Has(command.Write) || request.PeerOf(g.to) != nil)
}

func (g *gather) By(uint32) request.ID { return g.to.By(g.tag) }

// SharesID is called by request.SharesID.
func (g *gather) SharesID() bool { return g.id.Origin != 0 || request.SharesID(g.to) }

func (g *gather) Complete(part uint32, reply []byte) {
	if g.row.Route == command.AllPrimaries {
		reply = g.took(reply)
	}
	g.parts[part] = append(g.l.req.Buffers.Get(), reply...)
	if g.left--; g.left > 0 {
		return
	}
	if g.rest != nil && !g.failed() {
		g.goOn()
		return
	}
	if g.row.Split == command.SplitGet && g.row.Has(command.Slow) {
		g.joinBeside()
		return
	}
	args, ok := g.l.req.Parse(g.raw)
	began := clock.Tick()
	reply = g.join(&g.l.own.Ctx, args, ok, g.l.req.Buffers.Get())
	g.joined(args, clock.Tick().Since(began))
	g.finish(reply)
}

// logSlow updates the slow log for a command that computes its result here from fetched values.
func (g *gather) joined(args [][]byte, took time.Duration) {
	if g.row.Split == command.SplitGet {
		g.l.own.Slow(g.row, args, took, request.ID{To: g.to, Tag: g.tag})
	}
}

// join appends the merged reply to b.
func (g *gather) join(c *command.Ctx, args [][]byte, ok bool, b []byte) []byte {
	w := resp.Writer{B: b, Proto: int(g.Proto)}
	if !ok {
		w.Error(resp.ErrInternal)
		return w.B
	}
	c.Args, c.Caller, c.Conn, c.Row = args, g.Caller, nil, g.row
	c.Out = w
	if g.row.Split == command.SplitGet {
		g.row.Gather(c, g.parts)
	} else {
		c.Join(g.row, g.parts, g.order)
	}
	b = c.Out.B
	c.Out = resp.Writer{}
	return b
}

func (g *gather) finish(reply []byte) {
	g.l.links.Finish(g.to, g.tag, g.id, reply)
	g.l.req.Buffers.Put(reply)
	for _, p := range g.parts {
		g.l.req.Buffers.Put(p)
	}
}

func (l *Router) newGather(r *request.Request, parts int) *gather {
	return &gather{
		l: l, row: r.Row, to: r.To, tag: r.Tag, raw: append([]byte(nil), r.Raw...), Caller: r.Caller,
		parts: make([][]byte, parts), left: parts,
	}
}

// split dispatches a request whose keys have several primaries or need a transaction. It uses rt.pos and rt.slots.
func (l *Router) split(r *request.Request) request.Verdict {
	if l.spreads(r) {
		return l.spread(r)
	}
	if r.Row.Split == command.NoSplit && l.own.Level() >= feature.Transactions {
		return l.together(r)
	}
	if r.Row.Split == command.NoSplit {
		text := resp.ErrCrossSlot
		if r.ID.Retry { // the first attempt may have run while the keys had one primary
			text = request.ErrLostWrite
		}
		return l.notAmongOld(r, text)
	}
	if r.Row.IsInternal() && l.own.Level() < feature.ForwardedMulti {
		return l.notAmongOld(r, errOldNodes)
	}
	if r.Row.Split == command.SplitPairs && len(r.Args)%2 == 0 {
		return l.run(r, l.slots[0]) // the handler only replies with the arity error
	}
	if l.mayNotForward(r) {
		l.since = 0
		return request.MustHold
	}
	if l.refused(r, slices.Values(l.slots)) {
		return request.Finished
	}
	if r.Row.Split == command.SplitGet {
		l.dropRepeats(r.Args)
	}
	// Assign the keys to parts: one part per primary, or one per key for SplitGet.
	order := make([]int, len(l.slots))
	owners := l.owners[:0]
	for n, slot := range l.slots {
		owner := l.view.Map.Slots[slot].Primary
		if owner == ring.None || owner == l.view.Self && !l.view.Local(slot) {
			l.LinkTo(slot)
			return request.MustHold
		}
		if v := l.reachable(r, owner); v != request.Finished {
			return v
		}
		part := -1
		if r.Row.Split != command.SplitGet {
			for i, o := range owners {
				if o == owner {
					part = i
				}
			}
		}
		if part < 0 {
			part = len(owners)
			owners = append(owners, owner)
		}
		order[n] = part
	}
	if knownBySlot(r) {
		owners = l.apart(order, owners)
	}
	l.owners = owners
	g := l.newGather(r, len(owners))
	g.order = order
	if r.ID.Origin != 0 {
		l.shareID(r, g)
	}
	l.sendParts(r, g)
	return request.Finished
}

// dedupKeys removes duplicate keys from rt.pos and rt.slots, or a short request could exhaust memory by fetching one
// large value many times. PFCOUNT ignores duplicates, and a split LCS has none.
func (l *Router) dropRepeats(args [][]byte) {
	seen, kept := map[string]bool{}, 0
	for n, at := range l.pos {
		if !seen[string(args[at])] {
			seen[string(args[at])] = true
			l.pos[kept], l.slots[kept] = at, l.slots[n]
			kept++
		}
	}
	l.pos, l.slots = l.pos[:kept], l.slots[:kept]
}

// allReachable is reachable for the primaries of all of rt.slots.
func (l *Router) allReachable(r *request.Request) request.Verdict {
	for _, slot := range l.slots {
		owner := l.view.Map.Slots[slot].Primary
		if owner == ring.None || owner == l.view.Self && !l.view.Local(slot) {
			l.LinkTo(slot)
			return request.MustHold
		}
		if v := l.reachable(r, owner); v != request.Finished {
			return v
		}
	}
	return request.Finished
}

// dedupsPerSlot reports whether r needs a deduplication record per slot. A retry may find it applied in only some
// slots, or the slots on different primaries.
func knownBySlot(r *request.Request) bool {
	return r.ID.Origin != 0 && r.Row.Split == command.SplitKeys
}

// runPerSlot runs r, whose keys are all local, as one part per slot.
func (l *Router) bySlot(r *request.Request) {
	order := make([]int, len(l.slots))
	l.owners = l.apart(order, append(l.owners[:0], l.view.Self))
	g := l.newGather(r, len(l.owners))
	g.order = order
	if request.PeerOf(r.To) == nil {
		l.shareID(r, g)
	}
	l.sendParts(r, g)
}

// isSlotPart reports whether r, with keys in rt.slots, is a part that cannot be split further.
func (l *Router) isSlotPart(r *request.Request) bool {
	_, part := r.To.(*gather)
	return part && !slices.ContainsFunc(l.slots, func(slot uint16) bool { return slot != l.slots[0] })
}

// shareID keeps the write ID of r allocated until all its parts are answered.
func (l *Router) shareID(r *request.Request, g *gather) {
	r.Sent = true
	if !request.SharesID(r.To) {
		g.to = &shared{l, r.To, r.ID}
	}
}

// splitLocalPart splits this node's part into one per slot. order maps keys to parts, and primaries parts to nodes.
func (l *Router) apart(order []int, owners []ring.Index) []ring.Index {
	own := slices.Index(owners, l.view.Self)
	if own < 0 {
		return owners
	}
	parts := map[uint16]int{}
	for n, slot := range l.slots {
		if order[n] != own {
			continue
		}
		part, known := parts[slot]
		if !known {
			part = own
			if len(parts) > 0 {
				part = len(owners)
				owners = append(owners, l.view.Self)
			}
			parts[slot] = part
		}
		order[n] = part
	}
	return owners
}

// sendParts dispatches the parts of r to rt.primaries.
func (l *Router) sendParts(r *request.Request, g *gather) {
	l.byPart.sort(g.order, l.slots, len(l.owners))
	l.whole = append(l.whole[:0], r.Args...) // r.Args may alias the parser, which holding a part reuses
	for part, owner := range l.owners {
		l.sendPart(r, g, part, owner)
	}
	clear(l.whole)
	if cap(l.partRaw) > maxKeptPart {
		l.partRaw = nil
		l.parts.Release()
	}
}

// maxKeptPart is the largest Router.partRaw that is kept for reuse, in bytes.
const maxKeptPart = 1 << 20

// partKeys groups key indexes by part in linear time, since there may be a hundred thousand keys and parts.
type partKeys struct {
	keys   []int
	slots  []uint16 // parallel to keys
	starts []int    // each part's offset in keys
}

// sort fills k by counting sort, given the part and the slot of each key.
func (k *partKeys) sort(order []int, slots []uint16, parts int) {
	k.starts = append(k.starts[:0], make([]int, parts+1)...)
	for _, part := range order {
		k.starts[part]++
	}
	end := 0
	for part, n := range k.starts {
		end += n
		k.starts[part] = end
	}
	k.keys, k.slots = append(k.keys[:0], order...), append(k.slots[:0], slots...)
	for n := len(order) - 1; n >= 0; n-- {
		k.starts[order[n]]--
		at := k.starts[order[n]]
		k.keys[at], k.slots[at] = n, slots[n]
	}
}

// of returns the keys of a part, and their slots.
func (k *partKeys) of(part int) (keys []int, slots []uint16) {
	from, to := k.starts[part], k.starts[part+1]
	return k.keys[from:to], k.slots[from:to:to]
}

var nameGet = []byte("GET")

// sendPart builds one part and runs it on its primary. A part lists only its own slots, because the replication barrier
// and the link visit each slot, and there may be as many parts as keys.
func (l *Router) sendPart(r *request.Request, g *gather, part int, owner ring.Index) {
	w := resp.Writer{B: l.partRaw[:0]}
	name, row, width := l.whole[0], r.Row, 1
	switch r.Row.Split {
	case command.SplitPairs:
		width = 2
	case command.SplitGet:
		name = nameGet
		row = l.n.get
	}
	keys, slots := l.byPart.of(part)
	slot := slots[0]
	w.Array(1 + len(keys)*width)
	w.Bulk(name)
	for _, n := range keys {
		for i := range width {
			w.Bulk(l.whole[l.pos[n]+i])
		}
	}
	l.partRaw = w.B
	sub := request.Request{
		Row: row, Raw: w.B, Caller: r.Caller, Hops: r.Hops, Epoch: r.Epoch, To: g, Tag: uint32(part), ID: r.ID,
		Deadline: r.Deadline, Slots: slots,
	}
	if owner != l.view.Self {
		l.links.At(owner).Send(&sub, slot)
		return
	}
	l.parts.Feed(w.B)
	cmd, ok, err := l.parts.Next()
	if err != nil || !ok {
		l.parts.Release()
		request.Fail(g, uint32(part), resp.ErrInternal)
		return
	}
	sub.Args = cmd.Args
	if l.run(&sub, slot) != request.Finished {
		l.Hold(&sub, l.view.HoldFor(l.ev.Mono(), 0))
	}
}

// joinOffloaded runs join on a worker, for a command whose merge is expensive.
func (g *gather) joinBeside() {
	var reply []byte
	var args [][]byte
	var took time.Duration
	g.l.own.WorkBeside(func(ctx *command.Ctx) {
		var rd resp.Reader
		rd.SetLimits(request.BusLimits)
		rd.Feed(g.raw)
		cmd, ok, err := rd.Next()
		began := time.Now()
		reply = g.join(ctx, cmd.Args, ok && err == nil, nil)
		args, took = cmd.Args, time.Since(began)
	}, func() {
		g.joined(args, took)
		g.finish(reply)
	})
}

// sharedIDSink delivers the reply of a request that was split on retry, and releases the write ID of its parts.
type shared struct {
	l  *Router
	to request.ReplySink
	id command.RequestID
}

func (s *shared) Complete(tag uint32, reply []byte) { s.l.links.Finish(s.to, tag, s.id, reply) }

func (s *shared) Gone() bool { return s.to.Gone() }

func (s *shared) By(tag uint32) request.ID { return s.to.By(tag) }

// SharesID is called by request.SharesID.
func (s *shared) SharesID() bool { return true }
