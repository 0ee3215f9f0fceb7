// Package proxy forwards requests to other nodes, and has the unanswered ones retried when a connection breaks. It does
// not choose the node; package router does. A retried write keeps its ID, so that it is applied at most once. A read is
// not retried if it could see a later write of the same client.
//
// Each event loop has one [Link] to each other node. A link keeps the bytes of every request in pooled chunks until the
// reply arrives, so forwarding does not allocate.
//
// Rejected: one frame for several requests, because the replies would have to be split again; and keeping the bytes in
// the connection's output buffer, because replies arrive in any order.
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

// Limits of one link.
const (
	MaxInflight      = 64 << 10    // unanswered requests
	maxInflightBytes = 64 << 20    // per size class; a single request may exceed it
	redialMax        = time.Second // maximum backoff between dials
)

// Link multiplexes one event loop's requests to one peer. The requests of a batch are sent in one write. Replies arrive
// in any order, and are matched by ID.
type Link struct {
	l  *Proxy
	id ring.NodeID
	ch *bus.Channel
	c  *netloop.Conn // nil while the link is down

	loss     control.HeldWarning // log warning about the loss of the last connection
	saidDown bool                // the peer was marked down at the last Check
	downAt   time.Duration       // monotonic: since when the peer is unreachable; 0 = no failure
	conn     uint16              // sequence number of this connection on its loop, modulo 2^16

	flights      []flight
	free         uint32 // head of the free list in calls, as index + 1; 0 = empty
	inflight     int
	bytes        [2]int // in flight, per SizeClass
	waiting      int    // unanswered blocking requests; not counted in inflight
	waitingBytes int
	cur          *chunk
	appended     uint64        // total bytes appended to this connection's output
	lanes        bus.Lanes     // large requests, and those that must not overtake them
	queued       uint64        // total requests added to lanes
	pieces       bus.Pieces    // reassembles large replies
	in           []byte        // an incomplete frame
	heard        time.Duration // monotonic; 0 = nothing received on this connection
	owes         time.Duration // monotonic: when inflight last rose from zero
	starved      [2]bool       // per SizeClass: a request waits for capacity
}

// call is a forwarded request that has no reply yet.
type flight struct {
	command.Caller

	to       request.ReplySink
	ck       *chunk
	cover    *ring.SlotSet // the slots of a part of a cluster-wide command
	passage  *passage      // set if later requests may wait for this one
	off, n   int
	end      uint64        // Link.appended after its frame; at least notSent while in Link.lanes
	deadline time.Duration // hold deadline; 0 = never held
	id       command.RequestID
	tag      uint32
	next     uint32 // in the free list
	hops     uint8
	part     bool
	readOnly bool
	waits    bool // has its own chunk, and is registered in request.Waits
	used     bool
}

var (
	errLinkRemoved = errors.New("proxy: the node has left the cluster")
	// ErrPeerDown closes the connections to a node that the cluster has marked down.
	ErrPeerDown = errors.New("proxy: the node is marked down")
	errNoAnswer = errors.New("proxy: the node's host is not responding")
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

// Down reports whether the link cannot send. That includes a connection closed earlier in this batch, whose Close
// callback is still to come: a request added to it would wrongly count as sent.
func (k *Link) Down() bool { return k.c == nil || k.c.Closed() }

// Full reports whether the link has no capacity for a request of that size. If so, the event loop is woken when it has.
// Large requests have their own byte budget, so that they do not block small ones.
func (k *Link) Full(size int) bool {
	kind := KindBySize(size)
	if k.inflight < MaxInflight && k.bytes[kind] < maxInflightBytes {
		return false
	}
	k.starved[kind] = true
	return true
}

// SizeClass returns 1 for a large request, and 0 otherwise.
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
	return int64(k.waiting) >= 2*limit.Count || int64(k.waitingBytes) >= limit.Bytes
}

// Send forwards r to the peer. The link must be up.
func (k *Link) Send(r *request.Request, slot uint16) { k.send(r, slot, nil, len(r.Raw)) }

// send forwards a request of size bytes, which come from long, or from r.Raw if long is nil.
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
	waits := r.Row.Has(command.Blocking) && r.Row.MayBlock(r.Args)
	reads := r.Row.Flags&(command.ReadOnly|command.StoresResult) != 0 && r.Row.IsReadOnly(r.Args)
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
		if r.ID.Retry || r.Hops > 0 {
			h.Flags |= bus.FlagRepeat // a relayed request may also have reached the peer by another path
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
				ID: request.ID{To: r.To, Tag: r.Tag}, Caller: r.Caller, Hops: r.Hops, Timed: r.Row.HasTimeout(r.Args),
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

// appendHead appends the frame header, and the write ID and slot set if there are any.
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

// chunkFor returns a chunk with n free bytes. A blocking request gets its own, so that it does not pin 64 KB.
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

// drop releases a call, whose id may then be reused.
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
			k.cur = nil // the chunk was sized for one large request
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

// Close implements netloop.Handler. It has the unanswered requests retried, and reconnects.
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

// retryAll retries or fails every request in flight. The peer can have read only the first written bytes.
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
		deadline := f.deadline // never renewed, or a request that crashes peers would be retried forever
		if deadline == 0 {
			deadline = first
		} else if b := k.waitOf(&f); f.waits && b != nil {
			deadline += now - b.since // time spent blocked does not count as held
		}
		f.id.Retry = f.id.Retry || f.end <= written && f.id.Origin != 0
		f.to = k.l.req.Heir(f.to, f.id, f.ck.buf[f.off:f.off+f.n])
		switch {
		case f.to.Gone():
			k.l.Finish(f.to, f.tag, f.id, nil)
		case f.part && f.cover == nil: // a poll for WAIT, which is repeated anyway
			k.l.Finish(f.to, f.tag, f.id, []byte(lostRead))
		case f.end <= written && tooLate[id]:
			k.l.Finish(f.to, f.tag, f.id, []byte(lostRead))
		case f.waits:
			k.retryWaiting(id, f.id, deadline)
		default: // safe for a write too, because its ID deduplicates it
			k.hold(&f, deadline)
		}
		k.drop(id)
	}
	k.flights, k.free, k.appended = nil, 0, 0
	k.lanes.Drop()
	k.pieces.Drop()
	k.l.req.Wake = true
}

// hold queues the request of f for a retry.
func (k *Link) hold(f *flight, deadline time.Duration) {
	k.l.later.Hold(&request.Request{
		Raw: f.ck.buf[f.off : f.off+f.n], Caller: f.Caller, Hops: f.hops, Cover: f.cover, To: f.to, Tag: f.tag, ID: f.id,
		KeepsTurn: f.passage != nil,
	}, deadline)
}

// unretryableReads returns the reads among ids (in send order) whose retry could see a later write of the same client
// to the same slot. Blocking reads are exempt: the client's next command waits for them, and a passive waiter may see
// its own command's pop.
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

// remove closes the link to a node that has left the cluster.
func (k *Link) remove() {
	k.ch.Close()
	k.Cut(errLinkRemoved)
}

// Disconnect closes the current connection, if there is one.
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
	if persistent { // the first dial to a node that is still starting may fail
		k.l.n.witness().Warn("cannot reach a node", k.id, err, "addr", addr)
	}
}

// opened installs a newly dialled connection.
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

// DownSince returns the start of the outage, for hold deadlines. It returns 0 (now) while the cluster considers the
// peer up, because the link should then recover soon.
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
