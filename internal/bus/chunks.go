package bus

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// Sending a 512 MB value takes seconds. To avoid head-of-line blocking, a long frame, including its header, is split
// into FrameChunk frames with its ID, and other frames are interleaved with them. This requires feature.FramePieces.

const (
	// LongFrame is the size in bytes, including the header, from which a frame is split into chunks.
	LongFrame = 256 << 10
	// ChunkSize is the payload size of a chunk in bytes. With its header, a chunk fills a 128 KB buffer.
	ChunkSize = 128<<10 - HeaderSize
	// ChunkWindow is how many bytes of chunks a connection may buffer: as much as the peer reads in one batch.
	ChunkWindow = 4 * ChunkSize
	// maxLongFrames limits the long frames in flight in each direction of a connection.
	maxLongFrames = 8
)

// SendQueue holds a connection's long frames, and the frames that must stay behind them. Each client has a FIFO lane,
// and the lanes are served round-robin.
type SendQueue struct {
	lanes    []*lane
	next     int // index of the next lane to serve
	bytes    int
	own      int // size of the incomplete frames whose bytes are not shared
	bypassed int // bytes sent without queueing since Bypassed last returned true
}

type lane struct {
	client any // the client; nil for a lane with a single frame
	frames []queuedFrame
	sent   int // bytes already sent of the first frame
}

// queuedFrame holds a frame as a list of slices, to avoid copying long values.
type queuedFrame struct {
	id      uint32
	size    int      // total bytes, including the header
	own     int      // see longcopy.Borrowed.OwnLen
	parts   [][]byte // unsent bytes
	release func()   // releases borrowed parts; may be nil
}

// Empty reports whether no frame is queued.
func (q *SendQueue) Empty() bool { return len(q.lanes) == 0 }

// Bytes returns the number of queued bytes.
func (q *SendQueue) Bytes() int { return q.bytes }

// OwnBytes returns the memory that the queue alone keeps alive.
func (q *SendQueue) OwnBytes() int { return q.own }

// BytesExceptLongest returns the number of queued bytes without the longest frame at the head of a lane.
func (q *SendQueue) BytesExceptLongest() int {
	longest := 0
	for _, n := range q.lanes {
		longest = max(longest, n.frames[0].size-n.sent)
	}
	return q.bytes - longest
}

// Has reports whether a client has queued frames. If so, its later frames must be queued too.
func (q *SendQueue) Has(client any) bool {
	return len(q.lanes) > 0 && client != nil && slices.ContainsFunc(q.lanes, func(n *lane) bool { return n.client == client })
}

// Add queues a frame in a client's lane. head starts with the header. The bytes must not change until they are sent.
func (q *SendQueue) Add(client any, id uint32, head []byte, body ...[]byte) {
	q.AddZeroCopy(client, id, head, &longcopy.Borrowed{Parts: body})
}

// Drop discards all queued frames.
func (q *SendQueue) Drop() {
	for _, n := range q.lanes {
		for _, f := range n.frames {
			if f.release != nil {
				f.release()
			}
		}
	}
	*q = SendQueue{}
}

// AddZeroCopy is like Add, and releases the borrowed body once it is sent or dropped.
func (q *SendQueue) AddZeroCopy(client any, id uint32, head []byte, body *longcopy.Borrowed) {
	f := queuedFrame{id: id, parts: append([][]byte{head}, body.Parts...), release: body.Release, own: body.OwnLen()}
	for _, p := range f.parts {
		f.size += len(p)
	}
	q.bytes += f.size
	q.own += f.own
	if client != nil {
		for _, n := range q.lanes {
			if n.client == client {
				n.frames = append(n.frames, f)
				return
			}
		}
	}
	q.lanes = append(q.lanes, &lane{client: client, frames: []queuedFrame{f}})
}

// Bypassed records that n bytes were sent without queueing, and reports whether a chunk must follow even if the window
// is full. This guarantees queued frames half of the bandwidth.
func (q *SendQueue) Bypassed(n int) bool {
	if q.bypassed += n; q.bypassed < ChunkSize {
		return false
	}
	q.bypassed = 0
	return true
}

// mayServe reports whether the lane at i may send now. A long frame begins only if it is the oldest, or at most half as
// long as each frame that is under way. The receiver, which keeps every frame until it is complete, then holds little
// more than the two longest.
func (q *SendQueue) mayServe(i int) bool {
	size := q.lanes[i].frames[0].size
	if i == 0 || q.lanes[i].sent > 0 || size < LongFrame {
		return true
	}
	return !slices.ContainsFunc(q.lanes[:min(len(q.lanes), maxLongFrames)], func(other *lane) bool {
		return other.sent > 0 && other.frames[0].size < 2*size
	})
}

// Next appends the next chunk or short frame to dst, and reports whether that completes the frame id. The queue must
// not be empty.
func (q *SendQueue) Next(dst []byte) (out []byte, id uint32, complete bool) {
	for q.next %= min(len(q.lanes), maxLongFrames); !q.mayServe(q.next); {
		q.next = (q.next + 1) % min(len(q.lanes), maxLongFrames)
	}
	n := q.lanes[q.next]
	f := &n.frames[0]
	size := f.size
	from, upTo := n.sent, size
	if size >= LongFrame {
		upTo = min(size, from+ChunkSize)
		dst = AppendHeader(dst, Header{Bytes: uint32(upTo - from), ID: f.id, Type: FrameChunk})
	}
	for left := upTo - from; left > 0; {
		p := f.parts[0]
		some := min(left, len(p))
		dst, left = append(dst, p[:some]...), left-some
		if f.parts[0] = p[some:]; some == len(p) {
			f.parts = f.parts[1:]
		}
	}
	n.sent, id, complete = upTo, f.id, upTo == size
	q.bytes -= upTo - from
	if complete {
		if q.own -= f.own; f.release != nil {
			f.release()
		}
		n.frames[0] = queuedFrame{}
		n.frames, n.sent = n.frames[1:], 0
	}
	switch {
	case len(n.frames) == 0:
		q.lanes = slices.Delete(q.lanes, q.next, q.next+1)
	case complete && (size >= LongFrame || len(q.lanes) > maxLongFrames): // let a waiting lane start
		q.lanes = append(slices.Delete(q.lanes, q.next, q.next+1), n)
	default:
		q.next++
	}
	return dst, id, complete
}

// Reassembler rebuilds long frames from their chunks.
type Reassembler struct {
	// Divert, if set, gets the start of each long frame's payload. It may consume it and return a Sink for the rest.
	Divert func(h Header, prefix []byte) Sink

	frames map[uint32]*partialFrame
	id     uint32 // frame ID of the current chunk
	left   int    // unread bytes of the current chunk
}

// Sink consumes the payload of a long frame as it arrives, which avoids buffering the frame.
type Sink interface {
	// Add consumes the next bytes, which are valid only during the call. last marks the end of the frame.
	Add(p []byte, last bool) error
	// Drop is called if the frame will never complete.
	Drop()
}

type partialFrame struct {
	in       []byte // received bytes, unless a sink consumes them
	received int
	size     int // total bytes, including the header; 0 until the header has arrived
	sink     Sink
	deferred bool // Divert is due again
}

// divertPrefix is how many bytes must arrive before Divert is called: enough for a command and its key.
const divertPrefix = 4 << 10

// Begin starts reading the chunk with the header h.
func (r *Reassembler) Begin(h *Header) error {
	if r.frames == nil {
		r.frames = map[uint32]*partialFrame{}
	}
	if r.frames[h.ID] == nil {
		if len(r.frames) >= maxLongFrames {
			return fmt.Errorf("%w: more than %d chunked frames at a time", ErrFrame, maxLongFrames)
		}
		r.frames[h.ID] = new(partialFrame)
	}
	r.id, r.left = h.ID, int(h.Bytes)
	return nil
}

// HasPartial reports whether any long frame is incomplete.
func (r *Reassembler) HasPartial() bool { return len(r.frames) > 0 }

// Defer has Divert called again with the current frame's next bytes, unless they complete it. Until then, only what
// has arrived takes memory. Only Divert may call it, and must then return nil.
func (r *Reassembler) Defer() { r.frames[r.id].deferred = true }

// Missing returns how many bytes of a long frame are still to come, or 0 if it is not arriving. The frame's header must
// have arrived.
func (r *Reassembler) Missing(id uint32) int {
	if f := r.frames[id]; f != nil {
		return f.size - f.received
	}
	return 0
}

// InChunk reports whether the next bytes belong to a chunk, and so must be passed to Consume.
func (r *Reassembler) InChunk() bool { return r.left > 0 }

// Drop discards the incomplete frames.
func (r *Reassembler) Drop() {
	for _, f := range r.frames {
		if f.sink != nil {
			f.sink.Drop()
		}
	}
	r.frames, r.left = nil, 0
}

// Consume reads bytes of the current chunk from p. If they complete a frame that has no Sink, it returns the frame,
// which the caller then owns.
func (r *Reassembler) Consume(p []byte) (rest, frame []byte, err error) {
	n := min(r.left, len(p))
	p, rest = p[:n], p[n:]
	f := r.frames[r.id]
	first := f.received < divertPrefix || f.deferred
	r.left -= n
	f.received += n
	switch {
	case first:
		f.in = append(f.in, p...)
	case f.sink == nil:
		f.in = AppendPartial(f.in, p, f.size)
	}
	if err := r.check(f); err != nil {
		return nil, nil, err
	}
	complete := f.received == f.size
	if complete {
		delete(r.frames, r.id)
	}
	switch {
	case f.sink != nil:
		return rest, nil, f.sink.Add(p, complete)
	case complete:
		return rest, f.in, nil
	case first && f.received >= divertPrefix && r.Divert != nil:
		h, _, _ := ParseHeader(f.in)
		f.deferred = false
		if f.sink = r.Divert(h, f.in[HeaderSize:]); f.sink != nil {
			f.in = nil
		}
	}
	return rest, nil, nil
}

// check parses the frame's header once it has arrived, and verifies that the current chunk fits into the frame.
func (r *Reassembler) check(f *partialFrame) error {
	if f.size == 0 {
		h, ok, err := ParseHeader(f.in)
		if err != nil || !ok && r.left > 0 {
			return err
		}
		if ok && h.ID == r.id && (h.Type.IsRequest() || h.Type == FrameReply) {
			f.size = HeaderSize + int(h.Bytes)
		}
	}
	if f.received+r.left > f.size {
		return fmt.Errorf("%w: inconsistent chunks of frame %d", ErrFrame, r.id)
	}
	return nil
}
