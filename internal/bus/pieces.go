package bus

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// Long frames.
//
// A value of 512 MB takes seconds on its way, and the requests of everybody else must not wait for it. So a long frame is cut into pieces (FramePiece), and other
// frames go between them. The payload of a piece is some bytes of the long frame, which begins with a header of its own. The id is that of the long frame. Nodes
// of protocol levels below feature.FramePieces do not know such pieces.
//
// Frames that must not overtake each other share a lane: the requests of one client.

const (
	// LongFrame is the length in bytes, header included, from which a frame is cut into pieces.
	LongFrame = 256 << 10
	// PieceSize is the length of a piece in bytes. With its header, it fills a buffer of 128 KB.
	PieceSize = 128<<10 - HeaderSize
	// PiecesAhead is how many bytes of pieces may wait in a connection: as much as a batch of the other end reads.
	PiecesAhead = 4 * PieceSize
	// maxPieced is how many long frames are on their way at a time, in each direction of a connection. The next ones wait for their turn.
	maxPieced = 8
)

// Lanes are the frames that wait for their turn on a connection: long ones, and those that must stay behind them.
type Lanes struct {
	list   []*lane
	turn   int // of the lane that comes next
	bytes  int
	passed int // bytes of other frames since the last piece that Passed has asked for
}

type lane struct {
	by     any // whose frames they are; nil = nobody's, and no other frame joins them
	frames []waiting
	sent   int // bytes of the first frame
}

// waiting is a frame in parts, so that what is long need not be copied.
type waiting struct {
	id    uint32
	size  int      // of the whole frame
	parts [][]byte // what has not left
	end   func()   // of their loan; nil = there is none
}

// Empty reports whether nothing waits.
func (l *Lanes) Empty() bool { return len(l.list) == 0 }

// Bytes is how many bytes wait.
func (l *Lanes) Bytes() int { return l.bytes }

// Beside is how many bytes wait besides those of the longest frame.
func (l *Lanes) Beside() int {
	longest := 0
	for _, n := range l.list {
		longest = max(longest, n.frames[0].size-n.sent)
	}
	return l.bytes - longest
}

// Has reports whether somebody's frames wait: the next ones must, too.
func (l *Lanes) Has(by any) bool {
	return len(l.list) > 0 && by != nil && slices.ContainsFunc(l.list, func(n *lane) bool { return n.by == by })
}

// Add has a frame wait, behind the others of the same sender. Its bytes must not change until it has left. head begins with the header.
func (l *Lanes) Add(by any, id uint32, head []byte, body ...[]byte) {
	l.Lend(by, id, head, &longcopy.Loan{Parts: body})
}

// Drop forgets the frames that wait.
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

// Lend is Add for a body whose loan ends when it has left, or is dropped.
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

// Passed notes that n bytes of other frames have gone by, and reports whether a piece must follow them, however much is on its way already. So others never take
// more than half of a connection from those that wait.
func (l *Lanes) Passed(n int) bool {
	if l.passed += n; l.passed < PieceSize {
		return false
	}
	l.passed = 0
	return true
}

// Next appends the next piece to dst, or a frame that is short. whole: that was the last of the frame with this id. There must be something that waits.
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
	case whole && len(l.list) > maxPieced: // others have waited for longer
		l.list = append(slices.Delete(l.list, l.turn, l.turn+1), n)
	default:
		l.turn++
	}
	return dst, id, whole
}

// Pieces puts long frames together again.
type Pieces struct {
	// Divert, where it is not nil, is shown the beginning of each long frame's payload. If it returns a Sink, that has taken these bytes, and gets all others.
	Divert func(h Header, begun []byte) Sink

	frames map[uint32]*pieced
	id     uint32 // of the piece that is being read
	left   int    // bytes of it that have not come
}

// Sink takes the payload of a long frame as it arrives, so that the frame need not be put together.
type Sink interface {
	// Add takes the next bytes, which are valid during the call only. last says that the frame ends with them.
	Add(p []byte, last bool) error
	// Drop says that the frame will never be whole.
	Drop()
}

// pieced is a long frame that has begun.
type pieced struct {
	in   []byte // what has come, unless the sink has it
	came int    // bytes
	size int    // with its header; 0 = that has not come
	sink Sink
}

// begunBytes is how much of a frame must have come before Divert is asked: enough for a command and its key.
const begunBytes = 4 << 10

// Begin takes the header of a piece.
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

// Any reports whether a long frame has begun that is not whole.
func (g *Pieces) Any() bool { return len(g.frames) > 0 }

// Within reports whether the next bytes belong to a piece. Then Take takes them.
func (g *Pieces) Within() bool { return g.left > 0 }

// Drop forgets the frames that are not whole.
func (g *Pieces) Drop() {
	for _, f := range g.frames {
		if f.sink != nil {
			f.sink.Drop()
		}
	}
	g.frames, g.left = nil, 0
}

// Take takes the bytes at the start of p that belong to the piece. frame is the long frame if it is whole now and no Sink has it, else nil. It belongs to the caller.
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

// check reads the header of a frame once it has come, and says whether the piece that is being read can be a part of that frame.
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
		return fmt.Errorf("%w: the pieces of frame %d make no frame", ErrFrame, g.id)
	}
	return nil
}
