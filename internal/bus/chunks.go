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
	PieceSize = 128<<10 - HeaderSize
	// ChunkWindow is how many bytes of chunks a connection may buffer: as much as the peer reads in one batch.
	PiecesAhead = 4 * PieceSize
	// maxLongFrames limits the long frames in flight in each direction of a connection.
	maxPieced = 8
)

// SendQueue holds a connection's long frames, and the frames that must stay behind them. Each client has a FIFO lane,
// and the lanes are served round-robin.
type Lanes struct {
	list   []*lane
	turn   int // index of the next lane to serve
	bytes  int
	passed int // bytes sent past the queue since Bypassed last returned true
}

type lane struct {
	by     any // the client; nil for a lane with a single frame
	frames []waiting
	sent   int // bytes already sent of the first frame
}

// queuedFrame holds a frame as a list of slices, to avoid copying long values.
type waiting struct {
	id    uint32
	size  int      // total bytes, including the header
	parts [][]byte // unsent bytes
	end   func()   // releases borrowed parts; may be nil
}

// Empty reports whether no frame is queued.
func (l *Lanes) Empty() bool { return len(l.list) == 0 }

// Bytes returns the number of queued bytes.
func (l *Lanes) Bytes() int { return l.bytes }

// BytesExceptLongest returns the number of queued bytes without the longest frame at the head of a lane.
func (l *Lanes) Beside() int {
	longest := 0
	for _, n := range l.list {
		longest = max(longest, n.frames[0].size-n.sent)
	}
	return l.bytes - longest
}

// Has reports whether a client has queued frames. If so, its later frames must be queued too.
func (l *Lanes) Has(by any) bool {
	return len(l.list) > 0 && by != nil && slices.ContainsFunc(l.list, func(n *lane) bool { return n.by == by })
}

// Add queues a frame in a client's lane. head starts with the header. The bytes must not change until they are sent.
func (l *Lanes) Add(by any, id uint32, head []byte, body ...[]byte) {
	l.Lend(by, id, head, &longcopy.Loan{Parts: body})
}

// Drop discards all queued frames.
func (l *Lanes) Drop() {
	for _, n := range l.list {
		for _, f := range n.frames {
			if f.end != nil {
				f.end()
			}
		}
	}
	*l = Lanes{}
}

// AddZeroCopy is like Add, and releases the borrowed body once it is sent or dropped.
func (l *Lanes) Lend(by any, id uint32, head []byte, body *longcopy.Loan) {
	f := waiting{id: id, parts: append([][]byte{head}, body.Parts...), end: body.End}
	for _, p := range f.parts {
		f.size += len(p)
	}
	l.bytes += f.size
	if by != nil {
		for _, n := range l.list {
			if n.by == by {
				n.frames = append(n.frames, f)
				return
			}
		}
	}
	l.list = append(l.list, &lane{by: by, frames: []waiting{f}})
}

// Bypassed records that n bytes were sent without queueing, and reports whether a chunk must follow even if the window
// is full. This guarantees queued frames half of the bandwidth.
func (l *Lanes) Passed(n int) bool {
	if l.passed += n; l.passed < PieceSize {
		return false
	}
	l.passed = 0
	return true
}

// Next appends the next chunk or short frame to dst, and reports whether that completes the frame id. The queue must
// not be empty.
func (l *Lanes) Next(dst []byte) (out []byte, id uint32, whole bool) {
	l.turn %= min(len(l.list), maxPieced)
	n := l.list[l.turn]
	f := &n.frames[0]
	size := f.size
	from, upTo := n.sent, size
	if size >= LongFrame {
		upTo = min(size, from+PieceSize)
		dst = AppendHeader(dst, Header{Bytes: uint32(upTo - from), ID: f.id, Type: FramePiece})
	}
	for left := upTo - from; left > 0; {
		p := f.parts[0]
		some := min(left, len(p))
		dst, left = append(dst, p[:some]...), left-some
		if f.parts[0] = p[some:]; some == len(p) {
			f.parts = f.parts[1:]
		}
	}
	n.sent, id, whole = upTo, f.id, upTo == size
	l.bytes -= upTo - from
	if whole {
		if f.end != nil {
			f.end()
		}
		n.frames[0] = waiting{}
		n.frames, n.sent = n.frames[1:], 0
	}
	switch {
	case len(n.frames) == 0:
		l.list = slices.Delete(l.list, l.turn, l.turn+1)
	case whole && len(l.list) > maxPieced: // let a waiting lane start
		l.list = append(slices.Delete(l.list, l.turn, l.turn+1), n)
	default:
		l.turn++
	}
	return dst, id, whole
}

// Reassembler rebuilds long frames from their chunks.
type Pieces struct {
	// Divert, if set, gets the start of each long frame's payload. It may consume it and return a Sink for the rest.
	Divert func(h Header, begun []byte) Sink

	frames map[uint32]*pieced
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

type pieced struct {
	in   []byte // received bytes, unless a sink consumes them
	came int
	size int // total bytes, including the header; 0 until the header has arrived
	sink Sink
}

// divertPrefix is how many bytes must arrive before Divert is called: enough for a command and its key.
const begunBytes = 4 << 10

// Begin starts reading the chunk with the header h.
func (g *Pieces) Begin(h *Header) error {
	if g.frames == nil {
		g.frames = map[uint32]*pieced{}
	}
	if g.frames[h.ID] == nil {
		if len(g.frames) >= maxPieced {
			return fmt.Errorf("%w: more than %d long frames at a time", ErrFrame, maxPieced)
		}
		g.frames[h.ID] = new(pieced)
	}
	g.id, g.left = h.ID, int(h.Bytes)
	return nil
}

// HasPartial reports whether any long frame is incomplete.
func (g *Pieces) Any() bool { return len(g.frames) > 0 }

// InChunk reports whether the next bytes belong to a chunk, and so must be passed to Consume.
func (g *Pieces) Within() bool { return g.left > 0 }

// Drop discards the incomplete frames.
func (g *Pieces) Drop() {
	for _, f := range g.frames {
		if f.sink != nil {
			f.sink.Drop()
		}
	}
	g.frames, g.left = nil, 0
}

// Consume reads bytes of the current chunk from p. If they complete a frame that has no Sink, it returns the frame,
// which the caller then owns.
func (g *Pieces) Take(p []byte) (rest, frame []byte, err error) {
	n := min(g.left, len(p))
	p, rest = p[:n], p[n:]
	f := g.frames[g.id]
	first := f.came < begunBytes
	g.left -= n
	f.came += n
	switch {
	case first:
		f.in = append(f.in, p...)
	case f.sink == nil:
		f.in = Gather(f.in, p, f.size)
	}
	if err := g.check(f); err != nil {
		return nil, nil, err
	}
	whole := f.came == f.size
	if whole {
		delete(g.frames, g.id)
	}
	switch {
	case f.sink != nil:
		return rest, nil, f.sink.Add(p, whole)
	case whole:
		return rest, f.in, nil
	case first && f.came >= begunBytes && g.Divert != nil:
		h, _, _ := ParseHeader(f.in)
		if f.sink = g.Divert(h, f.in[HeaderSize:]); f.sink != nil {
			f.in = nil
		}
	}
	return rest, nil, nil
}

// check parses the frame's header once it has arrived, and verifies that the current chunk fits into the frame.
func (g *Pieces) check(f *pieced) error {
	if f.size == 0 {
		h, ok, err := ParseHeader(f.in)
		if err != nil || !ok && g.left > 0 {
			return err
		}
		if ok && h.ID == g.id && (h.Type == FrameRequest || h.Type == FrameReply) {
			f.size = HeaderSize + int(h.Bytes)
		}
	}
	if f.came+g.left > f.size {
		return fmt.Errorf("%w: inconsistent chunks of frame %d", ErrFrame, g.id)
	}
	return nil
}
