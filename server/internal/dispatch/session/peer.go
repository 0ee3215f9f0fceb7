package session

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// MaxPeerBacklog is the size of unsent and held replies, in bytes, above which a peer's requests are no longer read.
const MaxPeerBacklog = 64 << 20

// Peer is the receiving end of another node's proxy link. It runs the forwarded requests, and replies in any order.
type Peer struct {
	l      *Manager
	c      *netloop.Conn
	peer   string
	in     []byte     // an incomplete frame
	pieces bus.Pieces // reassembles large requests
	whole  bool       // the current request was reassembled, so its buffer is private
	lanes  bus.Lanes  // large replies being sent in pieces
	paused bool
	closed bool

	caller replicator.Caller
	who    questions
}

// NewPeer returns the handler of a connection opened by the node with the ID peer.
func NewPeer(l *Manager, c *netloop.Conn, peer string) *Peer {
	b := &Peer{l: l, c: c, peer: peer}
	// if the queue is full, the connection ends later anyway
	b.caller.Since, b.caller.Replaced = l.ev.Mono(), func() { l.ev.Post(b.end) }
	b.pieces.Divert = b.receive
	c.User = b
	return b
}

// Data implements netloop.Handler.
func (b *Peer) Data(c *netloop.Conn, p []byte) {
	b.l.view.RecheckLease()
	if len(b.in) > 0 {
		b.in = bus.Gather(b.in, p, bus.FrameSize(b.in))
		p = b.in
	}
	rest, err := b.requests(p)
	b.l.usage.ChargeTime()
	switch {
	case errors.Is(err, errReplaced):
		b.l.node.Logger.Info("closing a link that its node has replaced", "node", b.peer, "addr", c.RemoteAddr())
		c.Close(err)
		return
	case err != nil:
		b.l.node.Logger.Error("malformed request from a node, closing the link", "node", b.peer, "addr", c.RemoteAddr(), "err", err)
		c.Close(err)
		return
	}
	b.in = bus.KeepRest(b.in, rest)
	b.c.ReadLong(b.pieces.Any())
	if !b.paused && b.owes() > MaxPeerBacklog {
		b.paused = true
		if !slices.Contains(b.l.stalled, b) {
			b.l.stalled = append(b.l.stalled, b)
		}
		c.Pause()
	}
}

// backlog returns the size of the unsent and held replies. The largest does not count, because others overtake it.
func (b *Peer) owes() int { return b.c.Backlog() + b.lanes.Beside() + b.l.own.HeldReplyBytes() }

// handleFrames processes the complete frames of p until the backlog is too large, and returns the rest.
func (b *Peer) requests(p []byte) ([]byte, error) {
	all := len(p)
	var ended clock.Ticks // end of the previous request, if nothing else has run since
	for known := 0; !b.closed; known-- {
		if b.pieces.Within() {
			rest, long, err := b.pieces.Take(p)
			if err == nil && long != nil {
				b.whole = true
				_, err = b.requests(long)
				b.whole = false
			}
			if err != nil || len(rest) == 0 {
				return nil, err
			}
			p, ended = rest, 0
		}
		if len(p) < all && b.owes() > MaxPeerBacklog {
			return p, nil
		}
		if known == 0 {
			known, ended = b.l.own.PrefetchFrames(p), 0
		}
		h, ok, err := bus.ParseHeader(p)
		if err != nil {
			return nil, err
		}
		if ok && h.Type == bus.FramePiece {
			if err := b.pieces.Begin(&h); err != nil {
				return nil, err
			}
			p = p[bus.HeaderSize:]
			continue
		}
		if !ok || len(p)-bus.HeaderSize < int(h.Bytes) {
			return p, nil
		}
		end := bus.HeaderSize + int(h.Bytes)
		b.l.own.StartAt(ended)
		switch h.Type {
		case bus.FrameCancel:
			b.cancel(&h)
		case bus.FrameClient:
			b.who.answered(h.Epoch, p[bus.HeaderSize:end])
		default:
			err = b.run(&h, p[bus.HeaderSize:end], nil)
		}
		if ended = b.l.own.Ended(); err != nil {
			return nil, err
		}
		p = p[end:]
	}
	return nil, nil
}

// run runs or dispatches one request. Node-local and unsplit cluster-wide commands are protocol errors. long, if not
// nil, has the value that payload omits; after an error the caller still owns it.
func (b *Peer) run(h *bus.Header, payload []byte, long *executor.PreSend) error {
	l := b.l
	id, payload, whole := request.CutID(h, payload)
	var cover *ring.SlotSet
	if whole && h.Flags&bus.FlagSlots != 0 {
		cover = &l.named
		payload, whole = cover.Parse(payload)
	}
	args, ok := l.req.Parse(payload)
	if !ok || !whole || h.Type != bus.FrameRequest {
		return bus.ErrFrame
	}
	if id.Origin != 0 && h.Hops == 1 && !l.node.Copies.Joined(&b.caller, id.Origin, h.Conn) {
		return errReplaced
	}
	part := h.Flags&bus.FlagPart != 0
	l.usage.Count[stats.Served]++
	row := l.req.Lookup(args)
	if row != nil && (!request.SeesKeys(row) || part != (row.Route == command.AllPrimaries) || part != (cover != nil)) {
		if part && row.Has(command.WaitsForReplicas) {
			return b.tellAcked(args, h)
		}
		return fmt.Errorf("%w: %q is not for another node", bus.ErrFrame, row.FullName())
	}
	if long == nil && row != nil && row.OneKey() && row.Route == command.ByKey && row.ArityOK(len(args)) {
		if slot := ring.SlotOf(args[row.FirstKey]); l.view.Local(slot) && !l.router.HeldBefore(slot, h.Hops) && !l.router.WaitsForMemory(row, len(payload)) {
			if !l.own.FollowsIncremental(row, args, slot, b) && b.runLocal(row, args, slot, h, id, payload) {
				return nil
			}
		}
	}
	r := request.Request{
		Row: row, Args: args, Raw: payload, Caller: request.CallerOf(h), Hops: h.Hops, Part: part, Cover: cover,
		Epoch: h.Epoch, Sink: b, Tag: h.ID, ID: id,
	}
	if long != nil {
		long.Run(&r)
		return nil
	}
	if l.router.Dispatch(&r) != request.Finished {
		if cover != nil {
			r.Cover = new(ring.SlotSet)
			*r.Cover = *cover
		}
		l.router.Hold(&r, l.view.HoldDeadline(l.ev.Mono(), 0))
	}
	return nil
}

// runLocal is the fast path: it writes the reply directly into the output. It returns false if the slot is locked.
func (b *Peer) runLocal(row *command.Row, args [][]byte, slot uint16, h *bus.Header, id command.RequestID, payload []byte) bool {
	if b.whole && b.l.own.MayPreSend(row, len(payload)) {
		r := request.Request{
			Row: row, Args: args, Raw: payload, Caller: request.CallerOf(h), Hops: h.Hops, Epoch: h.Epoch, Sink: b, Tag: h.ID, ID: id,
			OwnsRaw: true,
		}
		if b.l.own.PreSend(&r, slot) {
			return true
		}
	}
	b.c.Reserve(minReplyRoom)
	start := len(b.c.Out)
	c := &b.l.own.Ctx
	out := bus.AppendHeader(b.c.Out, bus.Header{ID: h.ID, Type: bus.FrameReply})
	c.Load(request.CallerOf(h), nil, args, slot, out)
	b.l.own.SetRequester(request.ID{Sink: b, Tag: h.ID}, h.Hops, id, &b.caller)
	b.who.later = true
	var outcome command.Outcome
	if b.whole && len(payload) >= replicator.LendFrom {
		outcome = b.l.own.ExecuteZeroCopy(row, payload)
	} else {
		outcome = b.l.own.Execute(row, len(payload))
	}
	c.Request, b.who.later = command.RequestID{}, false
	if outcome != command.Done {
		b.c.Out = c.Out.B[:start]
		b.ask()
		if outcome == command.Locked {
			return false
		}
		b.l.own.FinishOffloaded(b, h.ID, nil)
		return true
	}
	if b.l.view.Replicated(slot) && b.l.own.NeedsAcks(slot) {
		b.l.own.HoldReply(b, h.ID, c.Out.B[start+bus.HeaderSize:])
		b.c.Out = c.Out.B[:start]
		b.ask()
		return true
	}
	body := start + bus.HeaderSize
	if len(c.Out.B)-body > request.MaxFrame(b.l.view.Settings) {
		c.Out.B = c.Out.B[:body]
		c.Out.Error(request.ErrReplyTooLarge)
	}
	if long := c.Out.B[body:]; b.inPieces(len(long)) {
		b.c.Out = nil
		b.c.Reserve(start)
		b.c.Out = append(b.c.Out, c.Out.B[:start]...)
		b.ask()
		b.queue(h.ID, long)
		return true
	}
	binary.LittleEndian.PutUint32(c.Out.B[start:], uint32(len(c.Out.B)-start-bus.HeaderSize))
	b.c.Out = c.Out.B
	if len(b.who.unsent) > 0 { // the client lookup must precede the reply
		b.c.Out, b.who.unsent = slices.Insert(b.c.Out, start, b.who.unsent...), b.who.unsent[:0]
	}
	b.c.Dirty()
	b.passed(len(b.c.Out) - start)
	return true
}

// Complete implements request.ReplySink.
func (b *Peer) Complete(id uint32, reply []byte) { b.complete(id, reply, false) }

// CompleteOwned implements request.OwningSink.
func (b *Peer) CompleteOwned(id uint32, reply []byte) { b.complete(id, reply, true) }

// complete sends a reply. own means that it need not be copied.
func (b *Peer) complete(id uint32, reply []byte, own bool) {
	if b.closed {
		return
	}
	if len(reply) > request.MaxFrame(b.l.view.Settings) {
		request.Fail(b, id, request.ErrReplyTooLarge)
		return
	}
	if b.inPieces(len(reply)) {
		if !own {
			reply = longcopy.Append(nil, reply)
		}
		b.queue(id, reply)
		return
	}
	b.c.Reserve(bus.HeaderSize + len(reply))
	b.c.Out = longcopy.Append(bus.AppendHeader(b.c.Out, bus.Header{Bytes: uint32(len(reply)), ID: id, Type: bus.FrameReply}), reply)
	b.c.Dirty()
	b.passed(bus.HeaderSize + len(reply))
}

// Gone implements request.ReplySink.
func (b *Peer) Gone() bool { return b.closed }

// Requester implements request.ReplySink.
func (b *Peer) Requester(id uint32) request.ID { return request.ID{Sink: b, Tag: id} }

// Node returns the ID of the other node.
func (b *Peer) Node() ring.NodeID { return ring.NodeID(b.peer) }

// Caller returns the handle by which deduplication distinguishes this connection from the peer's earlier ones.
func (b *Peer) Caller() *replicator.Caller { return &b.caller }

// Disconnect implements request.Peer.
func (b *Peer) Disconnect(err error) { b.c.Close(err) }

// Drained implements netloop.Handler.
func (b *Peer) Drained(*netloop.Conn) {
	b.sendOn()
	b.readOn()
}

// maybeResume resumes reading once the backlog has halved. The tick calls it too, because Drained does not fire if one
// write sends everything, and because Post can fail.
func (b *Peer) readOn() {
	if b.paused && b.owes() <= MaxPeerBacklog/2 {
		b.l.ev.Post(b.goOn)
	}
}

// resume runs the buffered requests, and reads again unless they refill the backlog.
func (b *Peer) goOn() {
	if !b.paused || b.closed || b.c.Closed() {
		return
	}
	b.paused = false
	if b.Data(b.c, nil); !b.paused && !b.c.Closed() {
		b.c.Resume()
	}
}

// cancel handles a bus.FrameCancel. It does nothing if the request has already ended.
func (b *Peer) cancel(h *bus.Header) {
	if h.Flags&bus.FlagAgain != 0 {
		if p, ok := b.l.req.Waits.Get(request.ID{Sink: b, Tag: h.ID}).(request.PassiveWaiter); ok {
			p.Recheck()
		}
		return
	}
	why := request.Unblocked
	switch {
	case h.Flags&bus.FlagLook != 0:
		why = request.Superseded
	case h.Flags&bus.FlagTimedOut != 0:
		why = request.TimedOut
	case h.Flags&bus.FlagGone != 0:
		why = request.ClientGone
	}
	b.l.router.Cancel(request.ID{Sink: b, Tag: h.ID}, why)
}

// Moved implements request.Peer.
func (b *Peer) Moved(id uint32, raw []byte) {
	b.signal(id, bus.FlagMoved, raw)
}

// Resolved implements request.Peer.
func (b *Peer) Resolved(id uint32, raw []byte) {
	if b.l.own.Level() >= feature.ResolvedStreamIDs {
		b.signal(id, bus.FlagResolved, raw)
	}
}

// Wakeup implements request.WakeupSink.
func (b *Peer) Wakeup(id uint32, something bool) {
	payload := byte(0)
	if something {
		payload = 1
	}
	b.signal(id, bus.FlagOffer, []byte{payload})
}

// signal sends a frame about a blocking request that is not a reply for the client.
func (b *Peer) signal(id uint32, flag uint8, payload []byte) {
	if b.closed {
		return
	}
	b.c.Reserve(bus.HeaderSize + len(payload))
	h := bus.Header{Bytes: uint32(len(payload)), ID: id, Type: bus.FrameReply, Flags: flag}
	b.c.Out = append(bus.AppendHeader(b.c.Out, h), payload...)
	b.c.Dirty()
}

// Close implements netloop.Handler.
func (b *Peer) Close(*netloop.Conn, error) {
	b.closed = true
	b.who.drop()
	b.pieces.Drop()
	b.lanes.Drop()
	b.l.node.Copies.Left(&b.caller)
	b.l.req.Waits.CancelAll(b)
}

// closeReplaced closes a connection that the peer has replaced. TCP may take minutes to notice, and meanwhile its
// blocked requests would consume the elements meant for their retries.
func (b *Peer) end() {
	if !b.closed && !b.c.Closed() {
		b.c.Close(errReplaced)
	}
}

var errReplaced = errors.New("session: the peer has replaced this link")

// On returns the connection's event loop.
func (b *Peer) On() *netloop.Loop { return b.l.ev }

// LastWords writes a reply just before a panic ends the process.
func (b *Peer) LastWords(id uint32, reply []byte) {
	frame := bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(reply)), ID: id, Type: bus.FrameReply})
	b.c.LastWords(append(frame, reply...))
}
