package router

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bufpool"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/transaction/planner"
	"github.com/ringcache/ringcache/server/resp"
)

// gather is the reply sink of a scatter-gather command. It merges the replies of its sub-requests ("parts").
type gather struct {
	command.Caller

	router *Router
	row    *command.Row
	sink   request.ReplySink
	tag    uint32
	raw    []byte // the whole command

	parts     [][]byte // raw replies by part
	remaining int      // parts without a reply
	order     []int    // the part index of each key, for command.JoinKeys

	id           command.RequestID // write ID shared by all parts: of a cluster-wide write, or of a retry
	skipped      *ring.SlotSet     // slots that the parts have skipped, or nil
	skippedEpoch uint64            // minimum map epoch for retrying the skipped slots
	minSkipped   int               // smallest size of skipped so far; 0 = none yet
	until        time.Duration     // monotonic: the command fails unless skipped has shrunk by then

	charged  int           // bytes of parts in the ledger
	expected ledger.Charge // for the parts to come

	// The memory of raw and parts, if they are short.
	shortRaw [96]byte
	fewParts [3][]byte
}

// Gone is false for a local client's write, which may be partly applied and must finish. A peer retries by itself.
func (g *gather) Gone() bool {
	return g.sink.Gone() && (!g.row.Has(command.Write) || request.PeerOf(g.sink) != nil)
}

func (g *gather) Requester(uint32) request.ID { return g.sink.Requester(g.tag) }

// SharesID reports whether all sub-requests carry one write ID; see request.SharesID.
func (g *gather) SharesID() bool { return g.id.Origin != 0 || request.SharesID(g.sink) }

func (g *gather) Complete(part uint32, reply []byte) { g.complete(part, reply, false) }

// CompleteZeroCopy implements request.ZeroCopySink, with one copy instead of two.
func (g *gather) CompleteZeroCopy(part uint32, reply *longcopy.Borrowed) {
	if !g.hasMemoryFor(reply.Len()) {
		reply.Release()
		g.Complete(part, request.ErrorReply(request.ErrNoMemoryForReply))
		return
	}
	g.complete(part, reply.AppendTo(g.router.req.Buffers.Get(reply.Len())), true)
}

// complete keeps reply itself if it is owned, and otherwise a copy.
func (g *gather) complete(part uint32, reply []byte, owned bool) {
	if g.row.Route == command.AllPrimaries {
		reply = g.cutSkipped(reply)
	}
	if len(reply) >= notablePart {
		reply = g.chargePart(reply)
	}
	if g.parts[part] = reply; !owned {
		g.parts[part] = g.router.req.Buffers.Append(nil, reply)
	}
	if g.remaining--; g.remaining > 0 {
		return
	}
	if g.skipped != nil && !slices.ContainsFunc(g.parts, resp.IsError) {
		g.retrySkipped()
		return
	}
	if g.row.Split == command.SplitGet {
		g.compute()
		return
	}
	out := resp.Writer{B: g.replyBuffer(), Proto: int(g.Proto)}
	if g.row.Join == command.JoinCustom {
		c := &g.router.exec.Ctx
		c.Args, c.Caller, c.Conn, c.Out = nil, g.Caller, nil, out
		c.Join(g.row, g.parts, g.order)
		out, c.Out = c.Out, resp.Writer{}
	} else {
		g.row.JoinReplies(&out, g.parts, g.order)
	}
	g.finish(out.B)
}

// replyBuffer returns a buffer for the merged reply, which is rarely longer than its parts.
func (g *gather) replyBuffer() []byte {
	size := 0
	for _, p := range g.parts {
		size += len(p)
	}
	if g.row.Split == command.SplitGet {
		size = min(size, bufpool.MaxSize)
	}
	return g.router.req.Buffers.Get(size)
}

// compute finishes a command from the values of its keys. An expensive one runs on a worker.
func (g *gather) compute() {
	var args [][]byte
	var took time.Duration
	exec, id := g.router.exec, request.ID{Sink: g.sink, Tag: g.tag}
	out := resp.Writer{B: g.replyBuffer(), Proto: int(g.Proto)}
	join := func(c *command.Ctx) {
		args = request.Parse(g.raw)
		c.Args, c.Caller, c.Conn, c.Row, c.Out = args, g.Caller, nil, g.row, out
		began := time.Now()
		if args == nil {
			c.Out.Error(resp.ErrInternal)
		} else {
			g.row.Gather(c, g.parts)
		}
		out, c.Out, took = c.Out, resp.Writer{}, time.Since(began)
	}
	finish := func() {
		exec.LogSlow(g.row, args, took, id)
		g.finish(out.B)
	}
	if g.row.Has(command.Slow) {
		exec.Offload(id, join, finish)
		return
	}
	join(&exec.Ctx)
	finish()
}

func (g *gather) finish(reply []byte) {
	if len(g.parts) > 1 {
		g.router.exec.LogIfLarge(g.row, g.raw, reply, request.ID{Sink: g.sink, Tag: g.tag})
	}
	g.releaseParts()
	if len(reply) > bufpool.MaxSize { // too long to copy
		g.router.proxy.Finish(g.sink, g.tag, g.id, nil)
		request.CompleteImmutable(g.sink, g.tag, reply)
	} else {
		g.router.proxy.Finish(g.sink, g.tag, g.id, reply)
		g.router.req.Buffers.Put(reply)
	}
	for _, p := range g.parts {
		g.router.req.Buffers.Put(p)
	}
	g.raw = nil // the executor remembers its last sink
	clear(g.parts)
}

func (rt *Router) newGather(r *request.Request, parts int) *gather {
	g := rt.spareGather
	if rt.spareGather = nil; g == nil {
		g = new(gather)
	}
	*g = gather{router: rt, row: r.Row, sink: r.Sink, tag: r.Tag, Caller: r.Caller}
	if g.raw, g.parts = r.Raw, g.fewParts[:0]; !ownsLongRaw(r) {
		g.raw = append(g.shortRaw[:0], r.Raw...)
	}
	g.add(parts)
	return g
}

// chooseAtomic gives r its atomic row if --atomic-multikey applies to it. It returns false if that is not known yet.
//
// Only the client's node reads the setting, and only before a write is first sent. The two variants are ordered and
// deduplicated differently, so all nodes and all retries must use the same one.
func (rt *Router) chooseAtomic(r *request.Request) bool {
	if rt.view.Settings.AtomicMultiKey && r.ID.Origin == 0 {
		if _, local := r.Sink.(client); local {
			r.Atomic = rt.exec.Level() >= feature.AtomicMultiKey
			if !r.Atomic && rt.AwaitsLease() { // a starting node learns the protocol level with its lease
				return false
			}
		}
	}
	if r.Atomic {
		r.Row = r.Row.AtomicVariant()
	}
	return true
}

// split dispatches a request whose keys have several primaries or need a transaction. pos has their indexes.
func (rt *Router) split(r *request.Request, pos []int) (_ request.Verdict, downSince time.Duration) {
	if rt.isMultiWait(r) {
		return rt.startMultiWait(r, pos)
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
	if rt.needsNewerMap(r) {
		return request.MustHold, 0
	}
	if rt.rejectWrite(r, slices.Values(r.Slots)) {
		return request.Finished, 0
	}
	v, downSince := rt.allReachable(r, r.Slots)
	if v == request.Finished {
		rt.scatter(r)
	}
	return v, downSince
}

// allReachable returns Finished if the primaries of all slots can take r now, and otherwise the reason to wait.
func (rt *Router) allReachable(r *request.Request, slots []uint16) (_ request.Verdict, downSince time.Duration) {
	for _, slot := range slots {
		primary := rt.view.Map.Slots[slot].Primary
		if primary == ring.None || primary == rt.view.Self && !rt.view.Local(slot) {
			return request.MustHold, rt.outageStart(slot)
		}
		if v, downSince := rt.reachable(r, primary); v != request.Finished {
			return v, downSince
		}
	}
	return request.Finished, 0
}

// dedupsPerSlot reports whether r needs a deduplication record per slot. A retry may find it applied in only some
// slots, or the slots on different primaries.
func dedupsPerSlot(r *request.Request) bool {
	return r.ID.Origin != 0 && r.Row.Split == command.SplitKeys
}

// isSlotPart reports whether r is a sub-request of a split command whose keys are all in one slot.
func isSlotPart(r *request.Request) bool {
	_, part := r.Sink.(*gather)
	return part && !slices.ContainsFunc(r.Slots, func(slot uint16) bool { return slot != r.Slots[0] })
}

// splitScratch is reused for each split command.
type splitScratch struct {
	cut  planner.Cut
	src  [][]byte // the command's arguments after its name
	args [][]byte // one part
	raw  []byte   // args, encoded
}

// maxKeptPart is the largest request, in bytes, whose parts share the buffer of the splitScratch.
const maxKeptPart = 1 << 20

func (rt *Router) primary(slot uint16) int { return int(rt.view.Map.Slots[slot].Primary) }

// scatter cuts r into parts, and runs each on its primary. If r has a write ID, the parts share it.
func (rt *Router) scatter(r *request.Request) {
	s, row, name := &rt.parts, r.Row, r.Args[0]
	s.src = append(s.src[:0], r.Args[1:]...) // r.Args may alias the parser, which holding a part reuses
	_, shared := row.SplitArgs(r.Args)
	shared = s.src[len(s.src)-len(shared):]
	switch {
	case row.Split == command.SplitGet:
		row, name = rt.shared.Table.LookupName("get"), []byte("GET")
		s.cut.ByKey(distinctKeys(s.src, r.Slots), rt.primary)
	case dedupsPerSlot(r):
		s.cut.ByNode(r.Slots, rt.primary, int(rt.view.Self))
	default:
		s.cut.ByNode(r.Slots, rt.primary, planner.NoNode)
	}
	g := rt.newGather(r, len(s.cut.Nodes))
	if row.Join == command.JoinKeys {
		g.order = slices.Clone(s.cut.Order)
	}
	g.id, r.Sent = r.ID, r.ID.Origin != 0
	for part, node := range s.cut.Nodes {
		sub := request.Request{Row: row, Caller: r.Caller, Hops: r.Hops, Epoch: r.Epoch, Sink: g, Tag: uint32(part), ID: r.ID, Deadline: r.Deadline}
		// A part lists only its own slots, because the replication barrier and the link visit each of them.
		s.args, sub.Slots = s.cut.Part(append(s.args[:0], name), part, s.src, row.KeyStep, row.KeyStep)
		s.args = append(s.args, shared...)
		if len(r.Raw) > maxKeptPart { // growing the buffer would leave several times its size as garbage
			s.raw = longcopy.Alloc(command.EncodedSize(s.args))
		}
		s.raw = resp.AppendCommand(s.raw[:0], s.args)
		if sub.Args, sub.Raw = s.args, s.raw; ring.Index(node) != rt.view.Self {
			sub.OwnsRaw = len(r.Raw) > maxKeptPart
			rt.proxy.At(ring.Index(node)).Send(&sub, sub.Slots[0])
		} else if v, _ := rt.run(&sub, sub.Slots[0]); v != request.Finished {
			rt.Hold(&sub, rt.view.HoldDeadline())
		}
		clear(s.args)
	}
	if clear(s.src); len(r.Raw) > maxKeptPart {
		*s = splitScratch{}
	}
}

// distinctKeys moves the distinct keys to the front, and returns their slots. Otherwise a short request could exhaust
// memory by fetching one large value many times. PFCOUNT ignores duplicates, and a split LCS has none.
func distinctKeys(keys [][]byte, slots []uint16) (kept []uint16) {
	seen := map[string]bool{}
	for n, slot := range slots {
		if !seen[string(keys[n])] {
			seen[string(keys[n])] = true
			keys[len(kept)] = keys[n]
			kept = append(kept, slot)
		}
	}
	return kept
}
