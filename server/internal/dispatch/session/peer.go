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
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// A peer's requests are not read while its backlog exceeds its share of the memory ledger, within these bounds in
// bytes. The backlog is its unsent replies, except the longest queued one, and all that this event loop holds for
// replication.
const minPeerBacklog, MaxPeerBacklog = 512 << 10, 64 << 20

// Peer is the receiving end of another node's proxy link. It runs the forwarded requests, and replies in any order.
type Peer struct {
	mgr         *Manager
	c           *netloop.Conn
	peer        string
	in          bus.FrameBuffer
	pieces      bus.Reassembler   // reassembles large requests
	ownsPayload bool              // the current request was reassembled, so its buffer is private
	lanes       proxy.PieceSender // large replies being sent in pieces
	waiting     wait.Entry        // queued while reading is paused for the backlog, or for memory
	claims      peerClaims
	stopped     bool // complete frames wait for the backlog to shrink
	closed      bool

	dedupConn replicator.PeerConn
	lookups   clientLookups
}

// NewPeer returns the handler of a connection opened by the node with the ID peer.
func NewPeer(mgr *Manager, c *netloop.Conn, peer string) *Peer {
	pr := &Peer{mgr: mgr, c: c, peer: peer}
	// Post may fail on a full queue. The replaced connection then stays open until TCP notices.
	pr.dedupConn.Since, pr.dedupConn.Replaced = mgr.loop.Mono(), func() { mgr.loop.Post(pr.closeReplaced) }
	pr.pieces.Divert = pr.receive
	c.User, mgr.peers = pr, append(mgr.peers, pr)
	return pr
}

// Data implements netloop.Handler.
func (pr *Peer) Data(c *netloop.Conn, p []byte) {
	pr.mgr.view.RecheckLease()
	pr.c.BeginReplies()
	pr.stopped = false
	err := pr.in.Feed(p, pr.handleFrames)
	pr.mgr.exec.Lookahead.Release()
	pr.c.EndReplies()
	pr.charge()
	pr.mgr.counters.ChargeTime()
	switch {
	case errors.Is(err, errReplaced):
		pr.mgr.shared.Logger.Info("closing a link that its node has replaced", "node", pr.peer, "addr", c.RemoteAddr())
		c.Close(err)
		return
	case err != nil:
		pr.mgr.shared.Logger.Error("malformed request from a node, closing the link", "node", pr.peer, "addr", c.RemoteAddr(), "err", err)
		c.Close(err)
		return
	}
	pr.c.ReadLong(pr.pieces.HasPartial() || pr.in.Coming() >= netloop.LongInput)
	if !pr.paused() && pr.mustPause(len(p) > 0) {
		pr.mgr.req.Queue.Put(&pr.waiting, pr, wait.SlowPeer)
		c.Pause()
	}
}

// mustPause reports whether reading must stop. hasRead is false after a pause, which allows one read above the hard
// mark.
func (pr *Peer) mustPause(hasRead bool) bool {
	backlogged := pr.stopped || pr.backlog() > pr.backlogLimit()
	return backlogged || pr.awaitsClaim() || hasRead && pr.isPaced()
}

func (pr *Peer) paused() bool { return pr.waiting.Why != wait.None }

// backlog returns the size of the unsent and held replies, except the largest, which does not delay the others.
func (pr *Peer) backlog() int {
	return pr.c.Backlog() + pr.lanes.BytesExceptLongest() + pr.mgr.exec.HeldReplyBytes()
}

func (pr *Peer) backlogLimit() int {
	return min(max(pr.mgr.req.Memory.Share(), minPeerBacklog), MaxPeerBacklog)
}

// handleFrames processes the complete frames of p until the backlog is too large, and returns the rest.
func (pr *Peer) handleFrames(p []byte) ([]byte, error) {
	all := len(p)
	var ended clock.Ticks // end of the previous request, if nothing else has run since
	for ahead := []executor.Decoded(nil); !pr.closed; ahead = ahead[1:] {
		if pr.pieces.InChunk() {
			rest, long, err := pr.pieces.Consume(p)
			if err == nil && long != nil {
				pr.ownsPayload = true
				_, err = pr.handleFrames(long)
				pr.ownsPayload = false
			}
			if err != nil || len(rest) == 0 {
				return nil, err
			}
			p, ahead = rest, nil
		}
		if len(p) < all && pr.backlog() > pr.backlogLimit() {
			pr.stopped = true
			return p, nil
		}
		if len(ahead) == 0 {
			ahead, ended = pr.mgr.exec.Lookahead.Frames(p), 0
		}
		var h bus.Header
		ok, err := h.Parse(p)
		if err != nil {
			return nil, err
		}
		if ok && h.Type == bus.FrameChunk {
			if err := pr.pieces.Begin(&h); err != nil {
				return nil, err
			}
			p = p[bus.HeaderSize:]
			continue
		}
		if !ok || len(p)-bus.HeaderSize < int(h.Bytes) {
			return p, nil
		}
		end := bus.HeaderSize + int(h.Bytes)
		pr.mgr.exec.StartAt(ended)
		switch h.Type {
		case bus.FrameCancel:
			pr.cancel(&h)
		case bus.FrameClient:
			pr.lookups.resolve(h.Epoch, p[bus.HeaderSize:end])
		default:
			pr.mgr.exec.Ctx.Hint = &ahead[0].Hint
			err = pr.run(&h, p[bus.HeaderSize:end], &ahead[0], nil)
			pr.mgr.exec.Ctx.Hint = nil
		}
		if ended = pr.mgr.exec.Ended(); err != nil {
			return nil, err
		}
		if pr.c.FlushIfLarge(netloop.LargeOutput) {
			ended = 0
		}
		p = p[end:]
	}
	return nil, nil
}

// run runs or dispatches one request. Node-local and unsplit cluster-wide commands are protocol errors. d is what the
// lookahead has decoded. long, if not nil, has the value that payload omits; after an error the caller still owns it.
func (pr *Peer) run(h *bus.Header, payload []byte, d *executor.Decoded, long *executor.PreSend) error {
	mgr := pr.mgr
	if pr.ownsPayload && pr.startLongRead(h, payload) {
		return nil
	}
	id, payload, whole := request.CutID(h, payload)
	var user *acl.User
	if whole && h.Type == bus.FrameUserRequest {
		var name []byte
		name, payload, whole = bus.CutUser(payload)
		user = mgr.userNamed(name)
	}
	var cover *ring.SlotSet
	if whole && h.Flags&bus.FlagSlots != 0 {
		cover = new(ring.SlotSet)
		payload, whole = cover.Parse(payload)
	}
	row, args := d.Row, d.Args
	if args == nil {
		if args, _ = mgr.req.Parse(payload); args != nil {
			row = mgr.req.Lookup(args)
		}
	}
	if args == nil || !whole || !h.Type.IsRequest() {
		return bus.ErrFrame
	}
	if id.Origin != 0 && h.Hops == 1 && !mgr.shared.Replicator.RegisterConn(&pr.dedupConn, id.Origin, h.Conn) {
		return errReplaced
	}
	part := h.Flags&bus.FlagPart != 0
	mgr.counters.Count[stats.Served]++
	if row != nil && !isForwardable(row, part, cover) {
		if part && row.Has(command.WaitsForReplicas) {
			return pr.replyToPoll(row, args, h)
		}
		return fmt.Errorf("%w: %q cannot be forwarded", bus.ErrFrame, row.FullName())
	}
	if pr.ownsPayload && row != nil && !row.Has(command.Blocking) {
		pr.keepClaim(h.ID)
	}
	oneKey := row != nil && row.OneKey() && row.Route == command.ByKey
	if oneKey && long == nil && row.ArityOK(len(args)) {
		if slot := mgr.exec.SlotOf(args[row.FirstKey]); mgr.view.Local(slot) && !mgr.router.HeldBefore(slot, h.Hops) &&
			!mgr.router.WaitsForCapacity(row, len(payload)+mgr.exec.Ctx.BytesToEvict(row, args, request.CallerOf(h).DB), slot) {
			if pr.runLocal(row, args, slot, h, id, payload) {
				return nil
			}
		}
	}
	r := request.Request{
		Row: row, Args: args, Raw: payload, Caller: request.CallerOf(h), Hops: h.Hops, Part: part, Cover: cover,
		Epoch: h.Epoch, Sink: pr, Tag: h.ID, ID: id, OwnsRaw: pr.ownsPayload && long == nil,
	}
	r.User = user
	if long != nil {
		long.Run(&r)
		return nil
	}
	if v, _ := mgr.router.Dispatch(&r); v != request.Finished {
		mgr.router.Hold(&r, mgr.view.HoldDeadline())
	}
	return nil
}

// isForwardable reports whether a peer may send a command in that form. Exactly the cluster-wide commands come as
// parts, and name the slots that they cover.
func isForwardable(row *command.Row, part bool, cover *ring.SlotSet) bool {
	return request.SeesKeys(row) && part == (row.Route == command.AllPrimaries) && part == (cover != nil)
}

// runLocal is the fast path: it writes the reply directly into the output. It returns false if nothing ran.
func (pr *Peer) runLocal(row *command.Row, args [][]byte, slot uint16, h *bus.Header, id command.RequestID, payload []byte) bool {
	if pr.ownsPayload && pr.mgr.exec.MayPreSend(row, len(payload)) {
		r := request.Request{
			Row: row, Args: args, Raw: payload, Caller: request.CallerOf(h), Hops: h.Hops, Epoch: h.Epoch, Sink: pr, Tag: h.ID, ID: id,
			OwnsRaw: true,
		}
		if pr.mgr.exec.PreSend(&r, slot) {
			return true
		}
	}
	pr.c.Reserve(minReplyCapacity)
	start := len(pr.c.Out)
	c := &pr.mgr.exec.Ctx
	out := bus.AppendReplyHeader(pr.c.Out, h.ID, 0, 0)
	c.Load(request.CallerOf(h), nil, args, slot, out)
	pr.mgr.exec.SetRequester(request.ID{Sink: pr, Tag: h.ID}, h.Hops, id, &pr.dedupConn)
	pr.lookups.deferSend = true
	var outcome command.Outcome
	if pr.ownsPayload && len(payload) >= replicator.ZeroCopyMin {
		outcome = pr.mgr.exec.ExecuteZeroCopy(row, payload)
	} else {
		outcome = pr.mgr.exec.Execute(row, len(payload))
	}
	c.Request, pr.lookups.deferSend = command.RequestID{}, false
	if outcome != command.Done {
		pr.c.Out = c.Out.B[:start]
		pr.sendLookups()
		if outcome != command.Offload {
			return false
		}
		pr.mgr.exec.FinishOffloaded(pr, h.ID, nil)
		return true
	}
	reply, held := c.Out.B[start+bus.HeaderSize:], pr.mgr.view.Replicated(slot) && pr.mgr.exec.NeedsAcks(slot)
	if len(reply) > request.MaxFrame(pr.mgr.view.Settings) || pr.inPieces(len(reply)) {
		pr.c.Out = pr.mgr.req.Buffers.Get(start) // the reply keeps the old buffer
		pr.c.Out = append(pr.c.Out, c.Out.B[:start]...)
		if pr.sendLookups(); held {
			pr.mgr.exec.HoldLongReply(pr, h.ID, reply)
		} else {
			request.CompleteImmutable(pr, h.ID, reply)
		}
		return true
	}
	if held {
		pr.mgr.exec.HoldReply(pr, h.ID, reply)
		pr.c.Out = c.Out.B[:start]
		pr.sendLookups()
		return true
	}
	pr.endClaim(h.ID)
	binary.LittleEndian.PutUint32(c.Out.B[start:], uint32(len(c.Out.B)-start-bus.HeaderSize))
	pr.c.Out = c.Out.B
	if len(pr.lookups.unsent) > 0 { // the client lookup must precede the reply
		pr.c.Out, pr.lookups.unsent = slices.Insert(pr.c.Out, start, pr.lookups.unsent...), pr.lookups.unsent[:0]
	}
	pr.c.Dirty()
	pr.lanes.Interleave(pr.c, len(pr.c.Out)-start)
	return true
}

// inPieces reports whether a reply of that size is sent in pieces, so that other replies can overtake it.
func (pr *Peer) inPieces(size int) bool {
	return size >= bus.LongFrame && pr.mgr.shared.Level() >= feature.FramePieces
}

// Complete implements request.ReplySink.
func (pr *Peer) Complete(id uint32, reply []byte) {
	switch pr.endClaim(id); {
	case pr.closed:
	case len(reply) > request.MaxFrame(pr.mgr.view.Settings):
		request.Fail(pr, id, request.ErrReplyTooLarge)
	case pr.inPieces(len(reply)):
		request.CompleteImmutable(pr, id, longcopy.Append(nil, reply))
	default:
		pr.send(id, 0, reply)
		pr.lanes.Interleave(pr.c, bus.HeaderSize+len(reply))
	}
}

// CompleteZeroCopy implements request.ZeroCopySink.
func (pr *Peer) CompleteZeroCopy(id uint32, reply *longcopy.Borrowed) {
	pr.endClaim(id)
	switch size := reply.Len(); {
	case pr.closed || size > request.MaxFrame(pr.mgr.view.Settings):
		reply.Release()
		request.Fail(pr, id, request.ErrReplyTooLarge)
	case pr.inPieces(size):
		pr.lanes.AddZeroCopy(nil, id, bus.AppendReplyHeader(nil, id, 0, size), reply)
		pr.lanes.Flush(pr.c)
	default:
		pr.Complete(id, reply.AppendTo(nil))
	}
}

// Gone implements request.ReplySink.
func (pr *Peer) Gone() bool { return pr.closed }

// Requester implements request.ReplySink.
func (pr *Peer) Requester(id uint32) request.ID { return request.ID{Sink: pr, Tag: id} }

// Node returns the ID of the other node.
func (pr *Peer) Node() ring.NodeID { return ring.NodeID(pr.peer) }

// DedupConn returns the handle by which deduplication distinguishes this connection from the peer's earlier ones.
func (pr *Peer) DedupConn() *replicator.PeerConn { return &pr.dedupConn }

// Disconnect implements request.Peer.
func (pr *Peer) Disconnect(err error) { pr.c.Close(err) }

// Drained implements netloop.Handler.
func (pr *Peer) Drained(*netloop.Conn) {
	pr.lanes.Flush(pr.c)
	pr.maybeResume()
}

// maybeResume resumes reading once the backlog has halved, and the ledger is below its hard mark.
func (pr *Peer) maybeResume() {
	if !pr.isPaced() {
		pr.resumeAtTick()
	}
}

// resumeAtTick is maybeResume, but allows one read above the hard mark. It may bring the cancel, or the relayed
// request, that this node's memory waits for.
func (pr *Peer) resumeAtTick() {
	if pr.paused() && pr.backlog() <= pr.backlogLimit()/2 && !pr.awaitsClaim() {
		pr.mgr.loop.Post(pr.resume)
	}
}

// resume runs the buffered requests, and reads again unless they refill the backlog.
func (pr *Peer) resume() {
	if !pr.paused() || pr.closed || pr.c.Closed() {
		return
	}
	pr.mgr.req.Queue.Remove(&pr.waiting)
	if pr.Data(pr.c, nil); !pr.paused() && !pr.c.Closed() {
		pr.c.Resume()
	}
}

// cancel handles a bus.FrameCancel. It does nothing if the request has already ended.
func (pr *Peer) cancel(h *bus.Header) {
	if h.Flags&bus.FlagRearm != 0 {
		if p, ok := pr.mgr.req.Waits.Get(request.ID{Sink: pr, Tag: h.ID}).(request.PassiveWaiter); ok {
			p.Recheck()
		}
		return
	}
	why := request.Unblocked
	switch {
	case h.Flags&bus.FlagTryOnce != 0:
		why = request.Superseded
	case h.Flags&bus.FlagTimedOut != 0:
		why = request.TimedOut
	case h.Flags&bus.FlagGone != 0:
		why = request.ClientGone
	}
	pr.mgr.router.Cancel(request.ID{Sink: pr, Tag: h.ID}, why)
}

// Moved implements request.Peer.
func (pr *Peer) Moved(id uint32, raw []byte) {
	pr.send(id, bus.FlagMoved, raw)
}

// Resolved implements request.Peer.
func (pr *Peer) Resolved(id uint32, raw []byte) {
	if pr.mgr.exec.Level() >= feature.ResolvedStreamIDs {
		pr.send(id, bus.FlagResolved, raw)
	}
}

// Wakeup implements request.WakeupSink.
func (pr *Peer) Wakeup(id uint32, hasData bool) {
	payload := byte(0)
	if hasData {
		payload = 1
	}
	pr.send(id, bus.FlagWakeup, []byte{payload})
}

// send writes a reply frame. With a flag, it is about a blocking request, and is not a reply for the client.
func (pr *Peer) send(id uint32, flag uint8, payload []byte) {
	if pr.closed {
		return
	}
	pr.c.Reserve(bus.HeaderSize + len(payload))
	pr.c.Out = longcopy.Append(bus.AppendReplyHeader(pr.c.Out, id, flag, len(payload)), payload)
	pr.c.Dirty()
}

// Close implements netloop.Handler.
func (pr *Peer) Close(*netloop.Conn, error) {
	pr.closed = true
	pr.mgr.req.Queue.Remove(&pr.waiting)
	pr.lookups.drop()
	pr.pieces.Drop()
	pr.lanes.Drop()
	pr.charge()
	pr.mgr.peers = slices.DeleteFunc(pr.mgr.peers, func(other *Peer) bool { return other == pr })
	pr.mgr.shared.Replicator.UnregisterConn(&pr.dedupConn)
	pr.mgr.req.Waits.CancelAll(pr)
}

// closeReplaced closes a connection that the peer has replaced. TCP may take minutes to notice, and meanwhile its
// blocked requests would consume the elements meant for their retries.
func (pr *Peer) closeReplaced() {
	if !pr.closed && !pr.c.Closed() {
		pr.c.Close(errReplaced)
	}
}

var errReplaced = errors.New("the peer has replaced this link")

// EventLoop returns the connection's event loop.
func (pr *Peer) EventLoop() *netloop.Loop { return pr.mgr.loop }

// ReplyOnPanic writes a reply just before a panic ends the process.
func (pr *Peer) ReplyOnPanic(id uint32, reply []byte) {
	frame := bus.AppendReplyHeader(nil, id, 0, len(reply))
	pr.c.WriteOnPanic(append(frame, reply...))
}
