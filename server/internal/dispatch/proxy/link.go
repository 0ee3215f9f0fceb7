// Package proxy carries requests to other nodes, and sees to what has no reply when a connection breaks.
//
// Each event loop has a link to each node. A link keeps the bytes of each request until its reply has come. They lie in chunks beside those of other requests, and a
// chunk is used again when all of its requests are answered. So a request that must be sent again is there, and costs no allocation.
//
// Rejected: one frame for several requests of a session, because their replies would have to be cut apart again; and keeping the bytes in the output of
// the connection, because replies come in any order.
package proxy

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Bounds of one link.
const (
	MaxInflight      = 64 << 10    // requests without a reply
	maxInflightBytes = 64 << 20    // bytes of them, and of the long ones again; a single larger request may pass it
	redialMax        = time.Second // the longest wait between two dials
)

// Link carries one loop's requests to one peer. Requests of all the loop's clients leave in one write; replies come back
// by id, in any order. What has no reply yet is kept, so that it can be sent elsewhere when the peer dies.
type Link struct {
	l  *Proxy
	id ring.NodeID
	ch *bus.Channel
	c  *netloop.Conn // nil while the link is down

	loss     control.HeldWarning // about the last connection
	saidDown bool                // the cluster held the peer for down at the last look
	downAt   time.Duration       // monotonic: since when the peer has been out of reach; 0 = it was never tried
	conn     uint16              // number of this connection among all that the loop has made, modulo 2^16

	flights      []flight
	free         uint32 // first free flight + 1; 0 = none
	inflight     int
	bytes        [2]int // of requests in flight: of the short ones, and of the long ones
	waiting      int    // requests that may wait for a key at the peer: blocked clients, or soon answered; not among inflight
	waitingBytes int
	cur          *chunk
	appended     uint64        // bytes ever given to this connection
	lanes        bus.Lanes     // long requests, and what must not overtake them
	queued       uint64        // requests ever put there
	pieces       bus.Pieces    // of long replies
	in           []byte        // the start of a frame that has not arrived whole
	heard        time.Duration // monotonic: when something last came on this connection; 0 = nothing has
	owes         time.Duration // monotonic: since when requests have been in flight without a break
	starved      [2]bool       // somebody waits for it to drain: with a short request, or a long one
}

// flight is one request without a reply.
type flight struct {
	command.Caller

	to       request.ReplySink
	ck       *chunk
	cover    *ring.SlotSet // of a part
	passage  *passage      // nil mostly
	off, n   int
	end      uint64        // link.appended after its frame: its place in the order; from notSent on while it waits in link.lanes
	deadline time.Duration // of a request that was held before; 0 = never
	id       command.RequestID
	tag      uint32
	next     uint32 // in the free list
	hops     uint8
	part     bool
	readOnly bool
	waits    bool // counted apart, in a chunk of its own, and known to the Waits of the loop
	used     bool
}

var (
	errLinkRemoved = errors.New("server: the node has left the cluster")
	// ErrPeerDown closes the connections to a node that the cluster holds for down.
	ErrPeerDown = errors.New("server: the cluster holds the node for down")
	errNoAnswer = errors.New("server: the system of the node does not answer")
)

func newLink(l *Proxy, id ring.NodeID) *Link {
	k := &Link{l: l, id: id}
	k.ch = bus.NewChannel(l.n.Context, bus.ChannelConfig{
		Peer: id, Dial: l.n.Dial, Go: l.n.Go, Now: l.ev.Mono, MaxBackoff: redialMax, NodeTimeout: l.n.Timeout,
		DialFailed: k.dialFailed,
		Adopt:      func(nc net.Conn) { l.ev.Adopt(nc, k.opened) },
		Post:       func(fn func()) { l.ev.PostWait(l.n.Context, fn) },
	})
	k.pieces.Divert = k.collect
	return k
}

// Down reports whether nothing can be sent now. A connection that was closed in this batch is down although it still stands
// here until its Close: what is sent on it now would count as sent, and a write could not be tried again.
func (k *Link) Down() bool { return k.c == nil || k.c.Closed() }

// Full reports whether the link takes no further request of so many bytes now; the caller is woken when it does again. Long requests have room of their own, so that
// others need not wait until these have been answered.
func (k *Link) Full(size int) bool {
	kind := KindBySize(size)
	if k.inflight < MaxInflight && k.bytes[kind] < maxInflightBytes {
		return false
	}
	k.starved[kind] = true
	return true
}

// KindBySize is 1 for a long request, and else 0.
func KindBySize(size int) int {
	if size >= bus.LongFrame {
		return 1
	}
	return 0
}

// Crowded reports whether the link takes no further blocking request. The peer enforces the limits that users see, so
// this bound must not be reached first: it only matters when the peer does not answer. A cancelled request counts until
// its reply arrives, and its client may have sent the next one by then, hence twice the number.
func (k *Link) Crowded() bool {
	limit := command.DefaultWaitLimits
	return int64(k.waiting) >= 2*limit.Number || int64(k.waitingBytes) >= limit.Bytes
}

// Send forwards r to the peer. The link must be up.
func (k *Link) Send(r *request.Request, slot uint16) { k.send(r, slot, nil, len(r.Raw)) }

// send forwards a request of so many bytes. They are those of long, or of r if that is nil.
func (k *Link) send(r *request.Request, slot uint16, long *longcopy.Loan, size int) {
	if size > request.MaxFrame(k.l.view.Settings)-writeid.Size-slots.Bytes {
		if long != nil {
			long.End()
		}
		k.l.Finish(r.To, r.Tag, r.ID, request.ErrorReply(request.ErrTooLarge))
		return
	}
	r.Sent = true
	id := k.free
	if id == 0 {
		k.flights = append(k.flights, flight{})
		id = uint32(len(k.flights))
	}
	f := &k.flights[id-1]
	k.free = f.next
	waits := r.Row.Has(command.Blocking) && r.Row.Waits(r.Args)
	reads := r.Row.Flags&(command.ReadOnly|command.Stores) != 0 && r.Row.Reads(r.Args)
	numbered := !reads && (!r.Part || r.Cover != nil)
	if numbered {
		k.l.identify(r, waits || size >= bus.LongFrame)
	}
	var ck *chunk
	off := 0
	switch {
	case long != nil:
		ck = &chunk{long: long}
	case r.Kept:
		ck = &chunk{buf: r.Raw}
	default:
		ck = k.chunkFor(size, waits)
		off = len(ck.buf)
		ck.buf = longcopy.Append(ck.buf, r.Raw)
	}
	ck.refs++
	h := r.Header()
	h.Bytes, h.ID, h.Slot, h.Epoch = uint32(size), id, slot, k.l.view.Map.Epoch
	if r.Part {
		h.Flags |= bus.FlagPart
	}
	if r.Cover != nil {
		h.Flags |= bus.FlagSlots
		h.Bytes += slots.Bytes
	}
	if numbered {
		h.Flags |= bus.FlagNumbered
		h.Bytes += writeid.Size
		h.Conn = k.conn
		if r.ID.Repeat || r.Hops > 0 {
			h.Flags |= bus.FlagRepeat // a request of another node may have come there on another way
		}
	}
	*f = flight{
		to: r.To, tag: r.Tag, ck: ck, off: off, n: size, Caller: r.Caller, hops: r.Hops,
		part: r.Part, cover: r.Cover, readOnly: reads, used: true, deadline: r.Deadline, waits: waits,
		id: r.ID,
	}
	if r.KeepsTurn || r.MayHaveFollowers() && !waits && !r.Part {
		f.passage = k.l.pass(r, slot)
	}
	if waits {
		k.waiting++
		k.waitingBytes += size
		k.l.req.Waits.Put(&Wait{
			Wait: request.Wait{
				ID: request.ID{To: r.To, Tag: r.Tag}, Caller: r.Caller, Hops: r.Hops, Timed: r.Row.TimesOut(r.Args),
			},
			k: k, flight: id, since: clock.Mono(),
		})
	} else {
		if k.inflight == 0 {
			k.owes = k.l.ev.Mono()
		}
		k.inflight++
		k.bytes[KindBySize(size)] += size
	}

	k.l.usage.Count[stats.Forwarded]++
	if long != nil || k.mustQueue(f, int(h.Bytes)) {
		k.queue(f, h, r)
		return
	}
	k.appended += uint64(bus.HeaderSize) + uint64(h.Bytes)
	f.end = k.appended
	k.c.Reserve(bus.HeaderSize + int(h.Bytes))
	k.c.Out = longcopy.Append(appendHead(k.c.Out, h, r), r.Raw)
	k.c.Dirty()
	k.passed(bus.HeaderSize + int(h.Bytes))
}

// appendHead appends all of a request's frame but the request.
func appendHead(dst []byte, h bus.Header, r *request.Request) []byte {
	dst = bus.AppendHeader(dst, h)
	if h.Flags&bus.FlagNumbered != 0 {
		dst = r.ID.Append(dst)
	}
	if r.Cover != nil {
		dst = r.Cover.Append(dst)
	}
	return dst
}

// chunkFor answers the chunk for a request of n bytes. One that may wait for long has its own, or it would keep one of 64 KB.
func (k *Link) chunkFor(n int, waits bool) *chunk {
	if waits {
		return &chunk{buf: make([]byte, 0, n)}
	}
	if k.cur == nil || len(k.cur.buf)+n > cap(k.cur.buf) {
		k.newChunk(n)
	}
	return k.cur
}

func (k *Link) newChunk(atLeast int) {
	if old := k.cur; old != nil && old.refs == 0 {
		k.l.chunks.put(old)
	}
	k.cur = k.l.chunks.get(atLeast)
}

// drop ends a flight; its id may be used again.
func (k *Link) drop(id uint32) {
	f := &k.flights[id-1]
	f.ck.refs--
	if f.ck.refs == 0 {
		switch {
		case f.ck.long != nil:
			f.ck.long.End()
		case f.ck != k.cur:
			k.l.chunks.put(f.ck)
		case cap(f.ck.buf) > ChunkBytes:
			k.cur = nil // it was made for one large request
		default:
			f.ck.buf = f.ck.buf[:0]
		}
	}
	if f.waits {
		k.waiting--
		k.waitingBytes -= f.n
		if b := k.waitOf(f); b != nil && b.k == k && b.flight == id {
			k.l.req.Waits.Forget(b)
		}
	} else {
		k.inflight--
		k.bytes[KindBySize(f.n)] -= f.n
	}
	if f.passage != nil {
		k.l.landed(f)
	}
	*f = flight{next: k.free}
	k.free = id
	for kind, starved := range k.starved {
		if starved && k.inflight <= MaxInflight/2 && k.bytes[kind] <= maxInflightBytes/2 {
			k.starved[kind] = false
			k.l.req.Wake = true
		}
	}
}

// Close implements front.Handler: the link is down. What has no reply is tried again elsewhere: writes under the ids that they have, so
// that they are not done twice. Answered with an error is a read before a write of the same client that may have been done.
func (k *Link) Close(c *netloop.Conn, err error) {
	written := k.appended - uint64(c.Backlog())
	k.c, k.in = nil, nil
	k.downAt = k.l.ev.Mono()
	k.ch.Lost(k.heard != 0)
	k.l.n.changed(k.id, -1)
	if !k.ch.Closed() {
		k.loss = k.l.n.witness().Warn("link to a node lost", k.id, err, "addr", k.ch.Addr(), "in_flight", k.inflight)
	}
	k.fail(written)
	k.ch.Poll()
}

// fail sees to every request in flight once the first written bytes are all that the peer can have read.
func (k *Link) fail(written uint64) {
	ids := make([]uint32, 0, k.inflight+k.waiting)
	for i := range k.flights {
		if k.flights[i].used {
			k.flights[i].ck.join()
			ids = append(ids, uint32(i+1))
		}
	}
	slices.SortFunc(ids, func(a, b uint32) int { return cmp.Compare(k.flights[a-1].end, k.flights[b-1].end) })
	tooLate := k.tooLate(ids, written)
	k.overtaken(ids, tooLate)
	now := k.l.ev.Mono()
	first := k.l.view.HoldFor(now, 0)
	for _, id := range ids {
		f := k.flights[id-1]
		deadline := f.deadline // not a new one with each link that is lost, or what kills the peer would be tried for ever
		if deadline == 0 {
			deadline = first
		} else if b := k.waitOf(&f); f.waits && b != nil {
			deadline += now - b.since // it was not held while it waited there
		}
		f.id.Repeat = f.id.Repeat || f.end <= written && f.id.Origin != 0
		f.to = k.l.req.Heir(f.to, f.id, f.ck.buf[f.off:f.off+f.n])
		switch {
		case f.to.Gone():
			k.l.Finish(f.to, f.tag, f.id, nil)
		case f.part && f.cover == nil: // a question about replicas, which is asked again anyway
			k.l.Finish(f.to, f.tag, f.id, []byte(lostRead))
		case f.end <= written && tooLate[id]:
			k.l.Finish(f.to, f.tag, f.id, []byte(lostRead))
		case f.waits:
			k.retryWaiting(id, f.id, deadline)
		default: // a write has an id
			k.hold(&f, deadline)
		}
		k.drop(id)
	}
	k.flights, k.free, k.appended = nil, 0, 0
	k.lanes.Drop()
	k.pieces.Drop()
	k.l.req.Wake = true
}

// hold has the request of a flight tried again, until a deadline.
func (k *Link) hold(f *flight, deadline time.Duration) {
	k.l.later.Hold(&request.Request{
		Raw: f.ck.buf[f.off : f.off+f.n], Caller: f.Caller, Hops: f.hops, Cover: f.cover, To: f.to, Tag: f.tag, ID: f.id,
		KeepsTurn: f.passage != nil,
	}, deadline)
}

// tooLate answers the reads among ids, which are in the order sent, that must not be tried again: the same client wrote to one of
// their slots after them, and the write may have been done. It would see what it wrote later. A read that waits for a key is never among
// them: its client's next command waits for the reply, and a lookout may see what its own command has taken.
func (k *Link) tooLate(ids []uint32, written uint64) map[uint32]bool {
	type lost struct {
		by   request.ReplySink
		slot uint16
	}
	writes, reads := map[lost]bool{}, map[uint32]bool{}
	for _, id := range slices.Backward(ids) {
		f := &k.flights[id-1]
		if f.end > written || f.readOnly && (f.waits || len(writes) == 0) {
			continue
		}
		by := f.to.By(f.tag).To
		for _, slot := range k.l.req.Slots(f.ck.buf[f.off : f.off+f.n]) {
			if !f.readOnly {
				writes[lost{by, slot}] = true
			} else if writes[lost{by, slot}] {
				reads[id] = true
			}
		}
	}
	return reads
}

// remove closes the link of a node that has left.
func (k *Link) remove() {
	k.ch.Close()
	k.Cut(errLinkRemoved)
}

// Cut closes the connection, if it stands.
func (k *Link) Cut(err error) {
	if k.c != nil {
		k.c.Close(err)
	}
}

func (k *Link) dialFailed(addr string, err error, persistent bool) {
	k.loss.Dialled(err)
	if k.downAt == 0 {
		k.downAt = k.l.ev.Mono()
	}
	if persistent { // a node that has just started is not ready at the first try
		k.l.n.witness().Warn("cannot reach a node", k.id, err, "addr", addr)
	}
}

// opened takes over the connection that a dial has made.
func (k *Link) opened(c *netloop.Conn) netloop.Handler {
	k.loss.Dialled(nil)
	if !k.ch.Opened() {
		return nil
	}
	k.c, k.downAt, k.heard = c, 0, 0
	k.l.conns++
	k.conn = k.l.conns
	k.l.req.Wake = true
	k.l.n.changed(k.id, +1)
	return k
}

// DownSince answers since when the peer has been out of reach, as far as that counts for how long its requests are held: 0
// (now) while the cluster takes it to be up, since then the link will soon stand again.
func (k *Link) DownSince() time.Duration {
	if k.l.n.View().Nodes[k.id].State == control.StateDown {
		return k.downAt
	}
	return 0
}

// InFlight returns the number and the size of the unanswered requests, except blocked ones, and the capacity of the
// buffer for the next requests.
func (k *Link) InFlight() (requests, bytes, kept int) {
	if k.cur != nil {
		kept = cap(k.cur.buf)
	}
	return k.inflight, k.bytes[0] + k.bytes[1], kept
}
