package bus

import "github.com/ringcache/ringcache/internal/longcopy"

// FrameBuffer keeps the input of a connection that has not been handled yet, usually part of one frame. The zero value
// is empty.
type FrameBuffer struct{ unread []byte }

// Coming returns the total size of the next frame, or 0 if its header has not arrived.
func (b *FrameBuffer) Coming() int { return FrameSize(b.unread) }

// Feed passes the unread input and the newly read bytes p to handle, in one or two calls, and keeps what handle returns
// as the rest. Of p, it copies only what a partial frame lacks, if that is known. After an error, b must not be used.
func (b *FrameBuffer) Feed(p []byte, handle func(p []byte) (rest []byte, err error)) error {
	for {
		in, size := p, b.Coming()
		if lacks := size - len(b.unread); 0 < lacks && lacks < len(p) {
			in = p[:lacks]
		}
		if p = p[len(in):]; len(b.unread) > 0 {
			b.unread = AppendPartial(b.unread, in, size)
			in = b.unread
		}
		rest, err := handle(in)
		if err != nil {
			return err
		}
		if b.unread = KeepRest(b.unread, rest); len(p) == 0 {
			return nil
		}
	}
}

// maxKeptFrame is the size up to which a connection between nodes keeps its buffer for partial frames.
const maxKeptFrame = 256 << 10

// maxRead is the most that one read of a connection between nodes delivers, in bytes.
const maxRead = 64 << 10

// AppendPartial appends the newly read bytes p to in, which holds an incomplete frame. frame is the offset in the
// buffer at which that frame ends, or 0 if unknown. A long frame is allocated at once, to avoid repeated copying. The
// buffer grows by more than the frame needs, because the caller may be collecting a series of them. Nothing else may
// point into in.
func AppendPartial(in, p []byte, frame int) []byte {
	if end := max(frame, len(in)+len(p)); end > maxKeptFrame && end > cap(in) {
		in = longcopy.GrowPrivate(in, end+maxRead-len(in)) // the last read may include the start of the next frame
	}
	return append(in, p...)
}

// FrameSize returns the size of the first frame in p, including its header, or 0 if the header is short or invalid.
func FrameSize(p []byte) int {
	h, ok, err := ParseHeader(p)
	if !ok || err != nil {
		return 0
	}
	return HeaderSize + int(h.Bytes)
}

// KeepRest saves the unparsed bytes, rest, for the next read. It reuses the input buffer, which rest may alias.
func KeepRest(in, rest []byte) []byte {
	if len(rest) > 0 && len(rest) == len(in) {
		return in // nothing was consumed; avoid copying a large frame after each read
	}
	if len(rest) == 0 {
		if cap(in) > maxKeptFrame {
			return nil
		}
		return in[:0]
	}
	if cap(in) > 4*maxKeptFrame && len(rest) < maxKeptFrame {
		in = nil
	}
	return append(in[:0], rest...)
}
