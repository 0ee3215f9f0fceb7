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

// gather waits for the parts of one command that several nodes run, and joins their replies into one.
type gather struct {
	command.Caller

	l   *Router
	row *command.Row
	to  request.ReplySink
	tag uint32
	raw []byte // the whole command; own copy

	parts [][]byte // raw replies by part
	left  int      // parts without a reply
	order []int    // by key: the part it went to

	id     command.RequestID // of a cluster-wide write that others take part in: all parts have it, and it is settled with the last
	rest   *ring.SlotSet     // of a cluster-wide command: slots that the parts have left out; nil = none
	restBy uint64            // epoch of the map by which they are to be done
	fewest int               // slots of the smallest rest so far; 0 = there was none
	until  time.Duration     // monotonic: when it is given up if no smaller one has come
}

// Gone implements request.Taker. A write that has begun is finished, whoever asked: some of its parts may be done. That of a peer is: it sees to it itself.
func (g *gather) Gone() bool {
	return g.to.Gone() && (!g.row.Has(command.Write) || request.PeerOf(g.to) != nil)
}

// By implements request.Taker.
func (g *gather) By(uint32) request.ID { return g.to.By(g.tag) }

// SharesID is called by request.SharesID.
func (g *gather) SharesID() bool { return g.id.Origin != 0 || request.SharesID(g.to) }

// Complete implements request.Taker: the reply of one part has come.
func (g *gather) Complete(part uint32, reply []byte) {
	if g.row.Route == command.Everywhere {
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

// joined tells the slow log of a command whose work is done here, with the values that its parts have fetched.
func (g *gather) joined(args [][]byte, took time.Duration) {
	if g.row.Split == command.SplitGet {
		g.l.own.Slow(g.row, args, took, request.ID{To: g.to, Tag: g.tag})
	}
}

// join makes one reply of the parts' replies, in b.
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

// finish gives the reply to whom it is for.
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

// split cuts r, whose keys have several owners, or which needs parts as if they had; l.pos and l.slots hold its keys' positions and slots.
func (l *Router) split(r *request.Request) request.Verdict {
	if l.spreads(r) {
		return l.spread(r)
	}
	if r.Row.Split == command.NoSplit && l.own.Level() >= feature.Transactions {
		return l.together(r)
	}
	if r.Row.Split == command.NoSplit {
		text := resp.ErrCrossSlot
		if r.ID.Repeat { // they may have had one when it was sent first
			text = request.ErrLostWrite
		}
		return l.notAmongOld(r, text)
	}
	if r.Row.IsInner() && l.own.Level() < feature.ForwardedMulti {
		return l.notAmongOld(r, errOldNodes)
	}
	if r.Row.Split == command.SplitPairs && len(r.Args)%2 == 0 {
		return l.run(r, l.slots[0]) // the handler has the words for what is wrong with it; it changes nothing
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
	// Which part each key belongs to: one part an owner, one a key for SplitGet.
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

// dropRepeats leaves each key once in l.pos and l.slots. Else a short request could have a long value fetched until the memory is full. PFCOUNT counts the same
// without repeats, and an LCS that is cut has none.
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

// allReachable reports whether the owners of all keys can be asked now.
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

// knownBySlot reports whether what r does here, and its reply, must be known for each slot: it may come again when it has been done in some of them only, or
// when they have several owners.
func knownBySlot(r *request.Request) bool {
	return r.ID.Origin != 0 && r.Row.Split == command.SplitKeys
}

// bySlot runs such a request slot by slot, whose keys are all this node's.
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

// isSlotPart reports whether r, with keys in l.slots, is a part that cannot be cut any further.
func (l *Router) isSlotPart(r *request.Request) bool {
	_, part := r.To.(*gather)
	return part && !slices.ContainsFunc(l.slots, func(slot uint16) bool { return slot != l.slots[0] })
}

// shareID keeps the id of r open until all its parts have been answered.
func (l *Router) shareID(r *request.Request, g *gather) {
	r.Sent = true
	if !request.SharesID(r.To) {
		g.to = &shared{l, r.To, r.ID}
	}
}

// apart makes of this node's part one for each slot. order says to which part each key belongs, and owners whose they are.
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

// sendParts runs the parts of r, whose owners are in l.owners.
func (l *Router) sendParts(r *request.Request, g *gather) {
	l.byPart.sort(g.order, l.slots, len(l.owners))
	l.whole = append(l.whole[:0], r.Args...) // r.Args may be those of the loop's reader, which also reads a part that has to be held
	for part, owner := range l.owners {
		l.sendPart(r, g, part, owner)
	}
	clear(l.whole)
	if cap(l.partRaw) > maxKeptPart {
		l.partRaw = nil
		l.parts.Release()
	}
}

// maxKeptPart is the size, in bytes, up to which a loop keeps its buffer for parts.
const maxKeptPart = 1 << 20

// partKeys are the places of a request's keys, those of each part side by side: there may be a hundred thousand of both.
type partKeys struct {
	keys   []int
	slots  []uint16 // of keys
	starts []int    // by part
}

// sort takes for each key the part that it belongs to, and its slot.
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

// sendPart writes the command of one part and runs it at its owner. A part names only the slots of its own keys: the
// replication barrier and the link visit each slot, and there may be as many parts as keys.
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

// joinBeside is the join of a slow command whose values have been gathered: the work is in the join.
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

// shared completes a request with an id that was cut into parts when it was tried again, and then has the id settled that they share.
type shared struct {
	l  *Router
	to request.ReplySink
	id command.RequestID
}

func (s *shared) Complete(tag uint32, reply []byte) { s.l.links.Finish(s.to, tag, s.id, reply) }

func (s *shared) Gone() bool { return s.to.Gone() }

// By implements request.Taker.
func (s *shared) By(tag uint32) request.ID { return s.to.By(tag) }

// SharesID is called by request.SharesID.
func (s *shared) SharesID() bool { return true }
