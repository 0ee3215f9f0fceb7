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

// gather is the reply sink of a scatter-gather command. It merges the replies of its sub-requests ("parts").
type gather struct {
	command.Caller

	router *Router
	row    *command.Row
	sink   request.ReplySink
	tag    uint32
	raw    []byte // a copy of the whole command

	parts     [][]byte // raw replies by part
	remaining int      // parts without a reply
	order     []int    // the part index of each key

	id           command.RequestID // write ID shared by all parts of a cluster-wide write
	skipped      *ring.SlotSet     // slots that the parts have skipped, or nil
	skippedEpoch uint64            // minimum map epoch for retrying the skipped slots
	minSkipped   int               // smallest size of skipped so far; 0 = none yet
	until        time.Duration     // monotonic: the command fails unless skipped has shrunk by then
}

// Gone is false for a local client's write, which may be partly applied and must finish. A peer retries by itself.
func (g *gather) Gone() bool {
	return g.sink.Gone() && (!g.row.Has(command.Write) || request.PeerOf(g.sink) != nil)
}

func (g *gather) Requester(uint32) request.ID { return g.sink.Requester(g.tag) }

// SharesID reports whether all sub-requests carry one write ID; see request.SharesID.
func (g *gather) SharesID() bool { return g.id.Origin != 0 || request.SharesID(g.sink) }

func (g *gather) Complete(part uint32, reply []byte) {
	if g.row.Route == command.AllPrimaries {
		reply = g.cutSkipped(reply)
	}
	g.parts[part] = append(g.router.req.Buffers.Get(), reply...)
	if g.remaining--; g.remaining > 0 {
		return
	}
	if g.skipped != nil && !g.failed() {
		g.retrySkipped()
		return
	}
	if g.row.Split == command.SplitGet && g.row.Has(command.Slow) {
		g.joinOffloaded()
		return
	}
	args, ok := g.router.req.Parse(g.raw)
	began := clock.Tick()
	reply = g.join(&g.router.exec.Ctx, args, ok, g.router.req.Buffers.Get())
	g.logSlow(args, clock.Tick().Since(began))
	g.finish(reply)
}

// logSlow updates the slow log for a command that computes its result here from fetched values.
func (g *gather) logSlow(args [][]byte, took time.Duration) {
	if g.row.Split == command.SplitGet {
		g.router.exec.LogSlow(g.row, args, took, request.ID{Sink: g.sink, Tag: g.tag})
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
	g.router.proxy.Finish(g.sink, g.tag, g.id, reply)
	g.router.req.Buffers.Put(reply)
	for _, p := range g.parts {
		g.router.req.Buffers.Put(p)
	}
}

func (rt *Router) newGather(r *request.Request, parts int) *gather {
	return &gather{
		router: rt, row: r.Row, sink: r.Sink, tag: r.Tag, raw: append([]byte(nil), r.Raw...), Caller: r.Caller,
		parts: make([][]byte, parts), remaining: parts,
	}
}

// chooseAtomic gives r its atomic row if --atomic-multikey applies to it. It returns false if that is not known yet.
//
// Only the client's node reads the setting, and only before a write is first sent. The two variants are ordered and
// deduplicated differently, so all nodes and all retries must use the same one.
func (rt *Router) chooseAtomic(r *request.Request) bool {
	if rt.view.Settings.AtomicMultiKey && r.ID.Origin == 0 {
		if _, local := r.Sink.(client); local {
			r.Atomic = rt.exec.Level() >= feature.AtomicMultiKey
			if !r.Atomic && !rt.view.Leased { // a starting node learns the protocol level with its lease
				rt.downSince = rt.view.LeaseLostAt
				return false
			}
		}
	}
	if r.Atomic {
		r.Row = r.Row.AtomicVariant()
	}
	return true
}

// split dispatches a request whose keys have several primaries or need a transaction. It uses rt.pos and rt.slots.
func (rt *Router) split(r *request.Request) request.Verdict {
	if rt.isMultiWait(r) {
		return rt.startMultiWait(r)
	}
	if r.Row.Split == command.NoSplit && rt.exec.Level() >= feature.Transactions {
		return rt.runTransaction(r)
	}
	if r.Row.Split == command.NoSplit {
		text := resp.ErrCrossSlot
		if r.ID.Retry { // the first attempt may have run while the keys had one primary
			text = request.ErrLostWrite
		}
		return rt.rejectUnsupported(r, text)
	}
	if r.Row.IsInternal() && rt.exec.Level() < feature.ForwardedMulti {
		return rt.rejectUnsupported(r, errOldNodes)
	}
	if r.Row.Split == command.SplitPairs && len(r.Args)%2 == 0 {
		return rt.run(r, rt.slots[0]) // the handler only replies with the arity error
	}
	if rt.needsNewerMap(r) {
		rt.downSince = 0
		return request.MustHold
	}
	if rt.rejectNoReplicas(r, slices.Values(rt.slots)) {
		return request.Finished
	}
	if r.Row.Split == command.SplitGet {
		rt.dedupKeys(r.Args)
	}
	// Assign the keys to parts: one part per primary, or one per key for SplitGet.
	order := make([]int, len(rt.slots))
	primaries := rt.primaries[:0]
	for n, slot := range rt.slots {
		primary := rt.view.Map.Slots[slot].Primary
		if primary == ring.None || primary == rt.view.Self && !rt.view.Local(slot) {
			rt.LinkTo(slot)
			return request.MustHold
		}
		if v := rt.reachable(r, primary); v != request.Finished {
			return v
		}
		part := -1
		if r.Row.Split != command.SplitGet {
			for i, o := range primaries {
				if o == primary {
					part = i
				}
			}
		}
		if part < 0 {
			part = len(primaries)
			primaries = append(primaries, primary)
		}
		order[n] = part
	}
	if dedupsPerSlot(r) {
		primaries = rt.splitLocalPart(order, primaries)
	}
	rt.primaries = primaries
	g := rt.newGather(r, len(primaries))
	g.order = order
	if r.ID.Origin != 0 {
		rt.shareID(r, g)
	}
	rt.sendParts(r, g)
	return request.Finished
}

// dedupKeys removes duplicate keys from rt.pos and rt.slots, or a short request could exhaust memory by fetching one
// large value many times. PFCOUNT ignores duplicates, and a split LCS has none.
func (rt *Router) dedupKeys(args [][]byte) {
	seen, kept := map[string]bool{}, 0
	for n, at := range rt.pos {
		if !seen[string(args[at])] {
			seen[string(args[at])] = true
			rt.pos[kept], rt.slots[kept] = at, rt.slots[n]
			kept++
		}
	}
	rt.pos, rt.slots = rt.pos[:kept], rt.slots[:kept]
}

// allReachable returns Finished if the primaries of all rt.slots can take r now, and otherwise the reason to wait.
func (rt *Router) allReachable(r *request.Request) request.Verdict {
	for _, slot := range rt.slots {
		primary := rt.view.Map.Slots[slot].Primary
		if primary == ring.None || primary == rt.view.Self && !rt.view.Local(slot) {
			rt.LinkTo(slot)
			return request.MustHold
		}
		if v := rt.reachable(r, primary); v != request.Finished {
			return v
		}
	}
	return request.Finished
}

// dedupsPerSlot reports whether r needs a deduplication record per slot. A retry may find it applied in only some
// slots, or the slots on different primaries.
func dedupsPerSlot(r *request.Request) bool {
	return r.ID.Origin != 0 && r.Row.Split == command.SplitKeys
}

// runPerSlot runs r, whose keys are all local, as one part per slot.
func (rt *Router) runPerSlot(r *request.Request) {
	order := make([]int, len(rt.slots))
	rt.primaries = rt.splitLocalPart(order, append(rt.primaries[:0], rt.view.Self))
	g := rt.newGather(r, len(rt.primaries))
	g.order = order
	if request.PeerOf(r.Sink) == nil {
		rt.shareID(r, g)
	}
	rt.sendParts(r, g)
}

// isSlotPart reports whether r is a sub-request of a split command whose keys (rt.slots) are all in one slot.
func (rt *Router) isSlotPart(r *request.Request) bool {
	_, part := r.Sink.(*gather)
	return part && !slices.ContainsFunc(rt.slots, func(slot uint16) bool { return slot != rt.slots[0] })
}

// shareID keeps the write ID of r allocated until all its parts are answered.
func (rt *Router) shareID(r *request.Request, g *gather) {
	r.Sent = true
	if !request.SharesID(r.Sink) {
		g.sink = &sharedIDSink{rt, r.Sink, r.ID}
	}
}

// splitLocalPart splits this node's part into one per slot. order maps keys to parts, and primaries parts to nodes.
func (rt *Router) splitLocalPart(order []int, primaries []ring.Index) []ring.Index {
	own := slices.Index(primaries, rt.view.Self)
	if own < 0 {
		return primaries
	}
	parts := map[uint16]int{}
	for n, slot := range rt.slots {
		if order[n] != own {
			continue
		}
		part, known := parts[slot]
		if !known {
			part = own
			if len(parts) > 0 {
				part = len(primaries)
				primaries = append(primaries, rt.view.Self)
			}
			parts[slot] = part
		}
		order[n] = part
	}
	return primaries
}

// sendParts dispatches the parts of r to rt.primaries.
func (rt *Router) sendParts(r *request.Request, g *gather) {
	rt.byPart.sort(g.order, rt.slots, len(rt.primaries))
	rt.splitArgs = append(rt.splitArgs[:0], r.Args...) // r.Args may alias the parser, which holding a part reuses
	for part, primary := range rt.primaries {
		rt.sendPart(r, g, part, primary)
	}
	clear(rt.splitArgs)
	if cap(rt.partRaw) > maxKeptPart {
		rt.partRaw = nil
		rt.parts.Release()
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
func (rt *Router) sendPart(r *request.Request, g *gather, part int, primary ring.Index) {
	w := resp.Writer{B: rt.partRaw[:0]}
	name, row, width := rt.splitArgs[0], r.Row, 1
	switch r.Row.Split {
	case command.SplitPairs:
		width = 2
	case command.SplitGet:
		name = nameGet
		row = rt.shared.get
	}
	keys, slots := rt.byPart.of(part)
	slot := slots[0]
	w.Array(1 + len(keys)*width)
	w.Bulk(name)
	for _, n := range keys {
		for i := range width {
			w.Bulk(rt.splitArgs[rt.pos[n]+i])
		}
	}
	rt.partRaw = w.B
	sub := request.Request{
		Row: row, Raw: w.B, Caller: r.Caller, Hops: r.Hops, Epoch: r.Epoch, Sink: g, Tag: uint32(part), ID: r.ID,
		Deadline: r.Deadline, Slots: slots,
	}
	if primary != rt.view.Self {
		rt.proxy.At(primary).Send(&sub, slot)
		return
	}
	rt.parts.Feed(w.B)
	cmd, ok, err := rt.parts.Next()
	if err != nil || !ok {
		rt.parts.Release()
		request.Fail(g, uint32(part), resp.ErrInternal)
		return
	}
	sub.Args = cmd.Args
	if rt.run(&sub, slot) != request.Finished {
		rt.Hold(&sub, rt.view.HoldDeadline(rt.loop.Mono(), 0))
	}
}

// joinOffloaded runs join on a worker, for a command whose merge is expensive.
func (g *gather) joinOffloaded() {
	var reply []byte
	var args [][]byte
	var took time.Duration
	g.router.exec.Offload(func(ctx *command.Ctx) {
		var rd resp.Reader
		rd.SetLimits(request.BusLimits)
		rd.Feed(g.raw)
		cmd, ok, err := rd.Next()
		began := time.Now()
		reply = g.join(ctx, cmd.Args, ok && err == nil, nil)
		args, took = cmd.Args, time.Since(began)
	}, func() {
		g.logSlow(args, took)
		g.finish(reply)
	})
}

// sharedIDSink delivers the reply of a request that was split on retry, and releases the write ID of its parts.
type sharedIDSink struct {
	router *Router
	sink   request.ReplySink
	id     command.RequestID
}

func (s *sharedIDSink) Complete(tag uint32, reply []byte) {
	s.router.proxy.Finish(s.sink, tag, s.id, reply)
}

func (s *sharedIDSink) Gone() bool { return s.sink.Gone() }

func (s *sharedIDSink) Requester(tag uint32) request.ID { return s.sink.Requester(tag) }

func (s *sharedIDSink) SharesID() bool { return true }
