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

// MaxPeerBacklog is how many bytes of replies a peer may leave unread, or may wait for replicas on its loop, before its requests are
// no longer read.
const MaxPeerBacklog = 64 << 20

// Peer is a connection by which another node asks: it has the requests run, and returns their replies by id.
type Peer struct {
	l      *Manager
	c      *netloop.Conn
	peer   string
	in     []byte     // the start of a frame that has not arrived whole
	pieces bus.Pieces // of long requests
	whole  bool       // the request that runs has come in pieces, and has its bytes for itself
	lanes  bus.Lanes  // long replies
	paused bool
	closed bool

	caller replicator.Caller
	who    questions
}

// NewPeer takes a connection that the node of that id has opened.
func NewPeer(l *Manager, c *netloop.Conn, peer string) *Peer {
	b := &Peer{l: l, c: c, peer: peer}
	b.caller.Since, b.caller.Replaced = l.ev.Mono(), func() { l.ev.Post(b.end) } // where the queue is full it ends later, by itself
	b.pieces.Divert = b.receive
	c.User = b
	return b
}

// Data implements front.Handler: requests have come.
func (b *Peer) Data(c *netloop.Conn, p []byte) {
	b.l.view.Renew()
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

// owes is how many bytes of replies the peer has not taken, or wait for replicas on its loop. The longest one does not count: others pass it.
func (b *Peer) owes() int { return b.c.Backlog() + b.lanes.Beside() + b.l.own.OwedBytes() }

// requests runs the whole frames at the start of p, or some of them where their replies leave no room for more, and answers what is left.
func (b *Peer) requests(p []byte) ([]byte, error) {
	all := len(p)
	var ended clock.Ticks // of the request before, if nothing else has been done since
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
			known, ended = b.l.own.LookAheadFrames(p), 0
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

// run executes one request, or sees to it that it is. What a node answers or cuts into parts by itself it never forwards.
// long, where it is not nil, has the value that the request lacks; after an error it is still the caller's.
func (b *Peer) run(h *bus.Header, payload []byte, long *executor.Bringing) error {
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
	if row != nil && (!request.SeesKeys(row) || part != (row.Route == command.Everywhere) || part != (cover != nil)) {
		if part && row.Has(command.Awaits) {
			return b.tellAcked(args, h)
		}
		return fmt.Errorf("%w: %q is not for another node", bus.ErrFrame, row.FullName())
	}
	if long == nil && row != nil && row.OneKey() && row.Route == command.ByKey && row.ArityOK(len(args)) {
		if slot := ring.SlotOf(args[row.FirstKey]); l.view.Local(slot) && !l.router.HeldBefore(slot, h.Hops) && !l.router.Tight(row, len(payload)) {
			if !l.own.IsBehindSteps(row, args, slot, b) && b.runLocal(row, args, slot, h, id, payload) {
				return nil
			}
		}
	}
	r := request.Request{
		Row: row, Args: args, Raw: payload, Caller: request.CallerOf(h), Hops: h.Hops, Part: part, Cover: cover,
		Epoch: h.Epoch, To: b, Tag: h.ID, ID: id,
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
		l.router.Hold(&r, l.view.HoldFor(l.ev.Mono(), 0))
	}
	return nil
}

// runLocal writes the reply straight behind its frame header. It answers false where a transaction has the slot, and then has done nothing.
func (b *Peer) runLocal(row *command.Row, args [][]byte, slot uint16, h *bus.Header, id command.RequestID, payload []byte) bool {
	if b.whole && b.l.own.Brings(row, len(payload)) {
		r := request.Request{
			Row: row, Args: args, Raw: payload, Caller: request.CallerOf(h), Hops: h.Hops, Epoch: h.Epoch, To: b, Tag: h.ID, ID: id,
			Kept: true,
		}
		if b.l.own.Bring(&r, slot) {
			return true
		}
	}
	b.c.Reserve(minReplyRoom)
	start := len(b.c.Out)
	c := &b.l.own.Ctx
	out := bus.AppendHeader(b.c.Out, bus.Header{ID: h.ID, Type: bus.FrameReply})
	c.Load(request.CallerOf(h), nil, args, slot, out)
	b.l.own.AskedBy(request.ID{To: b, Tag: h.ID}, h.Hops, id, &b.caller)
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
		b.l.own.FinishBeside(b, h.ID, nil)
		return true
	}
	if b.l.view.Copied(slot) && b.l.own.NeedsAcks(slot) {
		b.l.own.Owe(b, h.ID, c.Out.B[start+bus.HeaderSize:])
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
	if len(b.who.unsent) > 0 { // the question has to come before the reply
		b.c.Out, b.who.unsent = slices.Insert(b.c.Out, start, b.who.unsent...), b.who.unsent[:0]
	}
	b.c.Dirty()
	b.passed(len(b.c.Out) - start)
	return true
}

// Complete implements request.Taker.
func (b *Peer) Complete(id uint32, reply []byte) { b.complete(id, reply, false) }

// Keep implements request.Keeper.
func (b *Peer) Keep(id uint32, reply []byte) { b.complete(id, reply, true) }

// complete sends a reply; own: nobody else uses its bytes.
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

// Gone implements request.Taker.
func (b *Peer) Gone() bool { return b.closed }

// By implements request.Taker.
func (b *Peer) By(id uint32) request.ID { return request.ID{To: b, Tag: id} }

// Node is the id of the other node.
func (b *Peer) Node() ring.NodeID { return ring.NodeID(b.peer) }

// Caller is the connection as the copies know it, which tell an old copy of a write from a new one.
func (b *Peer) Caller() *replicator.Caller { return &b.caller }

// Cut implements request.Peer.
func (b *Peer) Cut(err error) { b.c.Close(err) }

// Drained implements front.Handler.
func (b *Peer) Drained(*netloop.Conn) {
	b.sendOn()
	b.readOn()
}

// readOn ends the pause once the peer has taken most of its replies. The tick asks too: where the peer takes all of a large
// backlog in one write, it was never blocked and nothing else says that it has drained; and where the loop's queue is full.
func (b *Peer) readOn() {
	if b.paused && b.owes() <= MaxPeerBacklog/2 {
		b.l.ev.Post(b.goOn)
	}
}

// goOn runs what had come before the pause, and reads on if that leaves room.
func (b *Peer) goOn() {
	if !b.paused || b.closed || b.c.Closed() {
		return
	}
	b.paused = false
	if b.Data(b.c, nil); !b.paused && !b.c.Closed() {
		b.c.Resume()
	}
}

// cancel ends the waiting of a request. Where it has ended before, its reply is on its way, and that is all.
func (b *Peer) cancel(h *bus.Header) {
	if h.Flags&bus.FlagAgain != 0 {
		if p, ok := b.l.req.Waits.Get(request.ID{To: b, Tag: h.ID}).(request.Lookout); ok {
			p.LookAgain()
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
	b.l.router.Cancel(request.ID{To: b, Tag: h.ID}, why)
}

// Moved implements request.Peer: it answers a request that has waited here, in vain and without any change, with what is to be sent to the new owner.
func (b *Peer) Moved(id uint32, raw []byte) {
	b.signal(id, bus.FlagMoved, raw)
}

// Resolved implements request.Peer.
func (b *Peer) Resolved(id uint32, raw []byte) {
	if b.l.own.Level() >= feature.ResolvedStreamIDs {
		b.signal(id, bus.FlagResolved, raw)
	}
}

// Offered implements request.Chooser.
func (b *Peer) Offered(id uint32, something bool) {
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

// Close implements front.Handler.
func (b *Peer) Close(*netloop.Conn, error) {
	b.closed = true
	b.who.drop()
	b.pieces.Drop()
	b.lanes.Drop()
	b.l.node.Copies.Left(&b.caller)
	b.l.req.Waits.CancelAll(b)
}

// end closes a connection that the peer has replaced. Its own end may come minutes later, and what it has asked for would wait on at other nodes, and take what
// the same request is to get that has come again.
func (b *Peer) end() {
	if !b.closed && !b.c.Closed() {
		b.c.Close(errReplaced)
	}
}

// errReplaced closes a connection whose origin has opened another.
var errReplaced = errors.New("server: the peer has replaced this link")

// On is the event loop of the connection.
func (b *Peer) On() *netloop.Loop { return b.l.ev }

// LastWords gives a reply before the process ends.
func (b *Peer) LastWords(id uint32, reply []byte) {
	frame := bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(reply)), ID: id, Type: bus.FrameReply})
	b.c.LastWords(append(frame, reply...))
}
