// Package proxy forwards requests to other nodes, and has the unanswered ones retried when a connection breaks. It does
// not choose the node; package router does. A retried write keeps its ID, so that it is applied at most once. A read is
// not retried if it could see a later write of the same client.
//
// Each event loop has one [Link] to each other node. A link keeps the bytes of every request in pooled chunks until the
// reply arrives, so forwarding does not allocate.
//
// Rejected: one frame for several requests, which saves too little (docs/internals/design.md); and keeping the bytes in
// the connection's output buffer, because replies arrive in any order.
package proxy

import (
	"cmp"
	"slices"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// MaxInflight limits the unanswered requests of one link.
const MaxInflight = 64 << 10

// Link multiplexes one event loop's requests to one peer. Short requests of a batch share a write. Replies arrive
// in any order, and are matched by ID.
type Link struct {
	proxy *Proxy
	id    ring.NodeID
	ch    *bus.Channel
	c     *netloop.Conn // nil unless connected
	state linkState
	early []byte // while waking: the first output of the coming connection

	loss         control.DeferredWarning // log warning about the loss of the last connection
	markedDownAt time.Duration           // monotonic: since when Check finds the peer marked down; 0 = it is not
	downAt       time.Duration           // monotonic: since when the peer is unreachable; 0 = no failure
	connSeq      uint16                  // sequence number of this connection on its loop, modulo 2^16

	calls         []call
	free          uint32 // head of the free list in calls, as index + 1; 0 = empty
	inflight      int
	bytes         [2]int // bytes of unanswered non-blocking requests, per SizeClass
	blocking      int    // unanswered blocking requests; not counted in inflight
	blockingBytes int
	cur           *chunk
	lanes         PieceSender       // large requests, and those that must not overtake them
	queued        uint64            // total requests added to lanes
	heads         map[uint32][]byte // of the large requests, by call ID; see resend
	pieces        bus.Reassembler   // reassembles large replies
	in            bus.FrameBuffer
	lastRecv      time.Duration // monotonic: when data last arrived; 0 = never on this connection
	busySince     time.Duration // monotonic: when inflight last rose from zero
	distance      distance
	starved       [2]bool // per SizeClass: a request waits for capacity
}

// call is a forwarded request that has no reply yet.
type call struct {
	command.Caller

	sink     request.ReplySink
	chunk    *chunk
	cover    *ring.SlotSet // for a cluster-wide command: the slots that the peer should run it on
	relay    *relay        // set if later requests may wait for this one
	off, n   int
	end      uint64        // output offset of the frame's end; at least notSent while queued in Link.lanes
	deadline time.Duration // hold deadline; 0 = never held
	id       command.RequestID
	tag      uint32
	next     uint32 // index + 1 of the next free entry or, while used, of the call that is probably answered next
	hops     uint8
	part     bool
	readOnly bool
	blocking bool // a blocking command: it has its own chunk, and is registered in request.Waits
	used     bool
}

// Full reports whether the link has no capacity for a request of that size. If so, the event loop is woken when it has.
// Large requests have their own byte budget, so that they do not block small ones.
func (l *Link) Full(size int) bool {
	kind := SizeClass(size)
	if l.inflight < MaxInflight && l.bytes[kind] < l.proxy.linkBytes() {
		return false
	}
	l.starved[kind] = true
	return true
}

// SizeClass returns 1 for a large request, and 0 otherwise.
func SizeClass(size int) int {
	if size >= bus.LongFrame {
		return 1
	}
	return 0
}

// BlockingFull reports whether the link takes no further blocking request. The peer enforces the limits that users see,
// so this bound must not be reached first: it only matters when the peer does not answer. A cancelled request counts
// until its reply arrives, and its client may have sent the next one by then, hence twice the number.
func (l *Link) BlockingFull() bool {
	limit := command.DefaultWaitLimits
	return int64(l.blocking) >= 2*limit.Count || int64(l.blockingBytes) >= limit.Bytes
}

// Send forwards r to the peer. The link must not be down.
func (l *Link) Send(r *request.Request, slot uint16) { l.send(r, slot, nil, len(r.Raw)) }

// send forwards a request of size bytes, which come from long, or from r.Raw if long is nil.
func (l *Link) send(r *request.Request, slot uint16, long *longcopy.Borrowed, size int) {
	userSize, refusal := l.proxy.userSize(r)
	if refusal != "" || size+userSize > request.MaxFrame(l.proxy.view.Settings)-writeid.Size-slots.Bytes {
		if long != nil {
			long.Release()
		}
		l.proxy.Finish(r.Sink, r.Tag, r.ID, request.ErrorReply(cmp.Or(refusal, request.ErrTooLarge)))
		return
	}
	if l.state == dormant {
		l.wake()
	}
	r.Sent = true
	l.proxy.inFlight++
	id := l.free
	if id == 0 {
		l.calls = append(l.calls, call{})
		id = uint32(len(l.calls))
	}
	f := &l.calls[id-1]
	l.free = f.next
	l.prefetchCall(l.free)
	blocking := r.Row.Has(command.Blocking) && r.Row.MayBlock(r.Args)
	reads := r.Row.Flags&(command.ReadOnly|command.StoresResult) != 0 && r.Row.IsReadOnly(r.Args)
	numbered := !reads && (!r.Part || r.Cover != nil)
	if numbered {
		l.proxy.assignID(r, blocking || size >= bus.LongFrame)
	}
	var ck *chunk
	off := 0
	switch {
	case long != nil:
		ck = &chunk{long: long}
	case r.OwnsRaw:
		ck = &chunk{buf: r.Raw}
	default:
		ck = l.chunkFor(size, blocking)
		off = len(ck.buf)
		ck.buf = longcopy.Append(ck.buf, r.Raw)
	}
	ck.refs++
	h := &bus.Header{Type: bus.FrameRequest, Flags: r.FrameFlags(), DB: uint8(r.DB), Hops: r.Hops + 1}
	if r.Importer && l.proxy.KnowsImporters() {
		h.DB |= bus.DBImporter
	}
	h.Bytes, h.ID, h.Slot, h.Epoch = uint32(size), id, slot, l.proxy.view.Map.Epoch
	if userSize > 0 {
		h.Type = bus.FrameUserRequest
		h.Bytes += uint32(userSize)
	}
	if r.Part {
		h.Flags |= bus.FlagPart
	}
	if r.Cover != nil {
		h.Flags |= bus.FlagSlots
		h.Bytes += slots.Bytes
	}
	if numbered {
		h.Flags |= bus.FlagWriteID
		h.Bytes += writeid.Size
		h.Conn = l.connSeq
		if r.ID.Retry || r.Hops > 0 {
			h.Flags |= bus.FlagRetry // a relayed request may also have reached the peer by another path
		}
	}
	// A free call is zero but for next. A struct literal would be built on the stack and copied, which stalls the CPU.
	f.sink, f.tag, f.id, f.Caller, f.hops, f.deadline = r.Sink, r.Tag, r.ID, r.Caller, r.Hops, r.Deadline
	f.chunk, f.off, f.n, f.part, f.cover = ck, off, size, r.Part, r.Cover
	f.readOnly, f.blocking, f.used = reads, blocking, true
	mayBeOvertaken := r.MayHaveFollowers() && !blocking && !r.Part
	if r.Exclusive || mayBeOvertaken {
		f.relay = l.proxy.beginRelay(r, slot)
	}
	if blocking {
		l.blocking++
		l.blockingBytes += size
		l.proxy.req.Waits.Put(&Wait{
			Wait: request.Wait{
				ID: request.ID{Sink: r.Sink, Tag: r.Tag}, Caller: r.Caller, Hops: r.Hops, HasTimeout: r.Row.HasTimeout(r.Args),
			},
			link: l, callID: id, since: clock.Mono(),
		})
	} else {
		if l.inflight == 0 {
			l.busySince = l.proxy.loop.Mono()
		}
		if l.distance.call == 0 {
			l.distance.call, l.distance.sentAt = id, clock.Mono()
		}
		l.inflight++
		l.bytes[SizeClass(size)] += size
		l.proxy.bytes += size
	}

	l.proxy.counters.Count[stats.Forwarded]++
	if long != nil || l.mustQueue(f, int(h.Bytes)) {
		l.queue(id, appendHead(nil, h, r))
		return
	}
	l.write(f, h, r)
}

// write appends a request's frame to the output.
func (l *Link) write(f *call, h *bus.Header, r *request.Request) {
	if l.c == nil {
		l.early = longcopy.Append(appendHead(l.early, h, r), r.Raw)
		f.end = uint64(len(l.early))
		return
	}
	if len(l.c.Out) == 0 && h.Bytes >= netloop.LongInput { // more may follow, and growing would copy them
		l.c.Reserve(netloop.LargeOutput)
	}
	l.c.Reserve(bus.HeaderSize + int(h.Bytes))
	l.c.Out = longcopy.Append(appendHead(l.c.Out, h, r), r.Raw)
	f.end = uint64(l.c.Produced())
	l.c.Dirty()
	l.lanes.Interleave(l.c, bus.HeaderSize+int(h.Bytes))
}

// appendHead appends the frame header, and the write ID, user and slot set if there are any.
func appendHead(dst []byte, h *bus.Header, r *request.Request) []byte {
	dst = h.Append(dst)
	if h.Flags&bus.FlagWriteID != 0 {
		dst = r.ID.Append(dst)
	}
	if h.Type == bus.FrameUserRequest {
		dst = bus.AppendUser(dst, r.User.Name())
	}
	if r.Cover != nil {
		dst = r.Cover.Append(dst)
	}
	return dst
}

// drop releases a call, whose id may then be reused.
func (l *Link) drop(id uint32) {
	f := &l.calls[id-1]
	if id == l.distance.call {
		l.distance.call = 0
	}
	if f.n >= bus.LongFrame {
		delete(l.heads, id)
	}
	l.proxy.inFlight--
	l.release(f.chunk)
	if f.blocking {
		l.blocking--
		l.blockingBytes -= f.n
		if b := l.waitOf(f); b != nil && b.link == l && b.callID == id {
			l.proxy.req.Waits.Remove(b)
		}
	} else {
		l.inflight--
		l.bytes[SizeClass(f.n)] -= f.n
		l.proxy.bytes -= f.n
	}
	if f.relay != nil {
		l.proxy.endRelay(f)
	}
	*f = call{}
	f.next, l.free = l.free, id
	for kind, starved := range l.starved {
		if starved && l.inflight <= MaxInflight/2 && l.bytes[kind] <= l.proxy.linkBytes()/2 {
			l.starved[kind] = false
			l.proxy.req.Wake = true
		}
	}
}

// retryAll retries or fails every request in flight. The peer can have read only the first written bytes.
func (l *Link) retryAll(written uint64) {
	ids := make([]uint32, 0, l.inflight+l.blocking)
	for i := range l.calls {
		if l.calls[i].used {
			l.calls[i].chunk.flatten()
			ids = append(ids, uint32(i+1))
		}
	}
	slices.SortFunc(ids, func(a, b uint32) int { return cmp.Compare(l.calls[a-1].end, l.calls[b-1].end) })
	unretryable := l.unretryableReads(ids, written)
	l.markOvertaken(ids, unretryable)
	now := l.proxy.loop.Mono()
	first := l.proxy.view.HoldDeadline()
	for _, id := range ids {
		f := l.calls[id-1]
		deadline := f.deadline // never renewed, or a request that crashes peers would be retried forever
		if deadline == 0 {
			deadline = first
		} else if b := l.waitOf(&f); f.blocking && b != nil {
			// Time spent blocked does not count as held. But a peer that is down only holds requests.
			deadline += max(0, cmp.Or(l.markedDownAt, now)-b.since)
		}
		f.id.Retry = f.id.Retry || f.end <= written && f.id.Origin != 0
		f.sink = l.proxy.req.RetrySink(f.sink, f.id, f.chunk.buf[f.off:f.off+f.n])
		switch {
		case f.sink.Gone():
			l.proxy.Finish(f.sink, f.tag, f.id, nil)
		case f.part && f.cover == nil: // a poll for WAIT, which is repeated anyway
			l.proxy.Finish(f.sink, f.tag, f.id, []byte(lostRead))
		case f.end <= written && unretryable[id]:
			l.proxy.Finish(f.sink, f.tag, f.id, []byte(lostRead))
		case f.blocking:
			l.retryBlocking(id, f.id, deadline, f.end <= written)
		default: // safe for a write too, because its ID deduplicates it
			l.hold(&f, deadline)
		}
		l.drop(id)
	}
	l.calls, l.free = nil, 0
	l.lanes.Drop()
	l.pieces.Drop()
	l.proxy.req.Wake = true
}

// hold queues the request of f for a retry.
func (l *Link) hold(f *call, deadline time.Duration) {
	l.proxy.holder.Hold(&request.Request{
		Raw: f.chunk.buf[f.off : f.off+f.n], Caller: f.Caller, Hops: f.hops, Cover: f.cover, Sink: f.sink, Tag: f.tag, ID: f.id,
		Exclusive: f.relay != nil,
	}, deadline)
}

// unretryableReads returns the reads among ids (in send order) whose retry could see a later write of the same client
// to the same slot. Blocking reads are exempt: the client's next command waits for them, and a passive waiter may see
// its own command's pop.
func (l *Link) unretryableReads(ids []uint32, written uint64) map[uint32]bool {
	type lost struct {
		by   request.ReplySink
		slot uint16
	}
	writes, reads := map[lost]bool{}, map[uint32]bool{}
	for _, id := range slices.Backward(ids) {
		f := &l.calls[id-1]
		safeRead := f.readOnly && (f.blocking || len(writes) == 0)
		if f.end > written || safeRead {
			continue
		}
		by := f.sink.Requester(f.tag).Sink
		for _, slot := range l.proxy.req.Slots(f.chunk.buf[f.off : f.off+f.n]) {
			if !f.readOnly {
				writes[lost{by, slot}] = true
			} else if writes[lost{by, slot}] {
				reads[id] = true
			}
		}
	}
	return reads
}

// InFlight returns the number and the size of the unanswered requests, except blocked ones, and the capacity of the
// buffer for the next requests.
func (l *Link) InFlight() (requests, bytes, kept int) {
	if l.cur != nil {
		kept = cap(l.cur.buf)
	}
	return l.inflight, l.bytes[0] + l.bytes[1], kept
}

// prefetchCall loads a call into the CPU cache, if it exists. Deep pipelines have too many for them to stay there.
func (l *Link) prefetchCall(id uint32) {
	if id != 0 && int(id) <= len(l.calls) {
		prefetch.Ends(&l.calls[id-1])
		prefetch.Line(unsafe.Pointer(&l.calls[id-1].end))
	}
}
