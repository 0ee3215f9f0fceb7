package rdbfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/ringcache/ringcache/server/rdb"
)

// input reads the format's primitives in place, from the buffer of a bufio.Reader. It never waits for a byte that the
// format does not require. Its first error is sticky: later reads return zeros, so only loops need to check it.
type input struct {
	src    *bufio.Reader // nil if window is the whole input
	window []byte        // the bytes that src has buffered
	pos    int           // window[:pos] has been read, but not yet checksummed and discarded
	base   int64         // file offset of window[0]
	crc    uint64        // of the bytes before base
	err    error

	capture     *payloadBuffer // receives the bytes read, unless nil
	captureFrom int            // window[captureFrom:pos] is not in capture yet
	captureEnd  int64          // file offset beyond which capturing is abandoned

	elements, stringBytes uint64 // of the current value: see [Entry]

	encoded []byte  // scratch space of text
	zeros   [9]byte // what take returns after an error
}

func (in *input) offset() int64 { return in.base + int64(in.pos) }

func (in *input) fail(err error) {
	if in.err == nil {
		in.err, in.window = err, in.window[:in.pos]
	}
}

func (in *input) corrupt(format string, args ...any) {
	in.fail(fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...)))
}

// check fails if a decoder has found the data invalid.
func (in *input) check(err error) {
	if err != nil {
		in.corrupt("%v", err)
	}
}

// unknown fails with an error of [rdb.CheckCode]. In a version whose codes are all known, that suggests damage.
func (in *input) unknown(version uint16, err error) {
	cause := ErrCorrupt
	if rdb.IsNewer(version) {
		cause = ErrUnsupported
	}
	in.fail(fmt.Errorf("%w: %w; %s", cause, err, adviceUnknown))
}

const adviceUnknown = "to copy such data with ordinary commands, import from a running server that has it, " +
	"with --method scan and its writers stopped"

// startCapture copies the bytes read from now on to b, unless they turn out to exceed limit.
func (in *input) startCapture(b *payloadBuffer, limit int64) {
	in.capture, in.captureFrom, in.captureEnd = b, in.pos, in.offset()+min(limit, math.MaxInt64-in.offset())
}

func (in *input) endCapture() {
	in.flushCapture()
	in.capture = nil
}

func (in *input) flushCapture() {
	if in.offset() > in.captureEnd {
		in.capture = nil
	}
	if in.capture != nil {
		in.capture.write(in.window[in.captureFrom:in.pos])
	}
}

// commit checksums the bytes read so far, and removes them from src.
func (in *input) commit() {
	in.flushCapture()
	in.crc = rdb.Checksum(in.crc, in.window[:in.pos])
	_, _ = in.src.Discard(in.pos) // cannot fail: the bytes are buffered
	in.base += int64(in.pos)
	in.window, in.pos, in.captureFrom = nil, 0, 0
}

// refill waits until n unread bytes are in the window.
func (in *input) refill(n int) bool {
	if in.src == nil {
		in.fail(ErrTruncated)
	}
	if in.err != nil {
		return false
	}
	in.commit()
	if rest, err := in.src.Peek(n); err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = ErrTruncated
		}
		in.base += int64(len(rest))
		in.fail(err)
		return false
	}
	in.window, _ = in.src.Peek(in.src.Buffered())
	return true
}

// take reads n bytes, at most 9. They are valid until the next read.
func (in *input) take(n int) []byte {
	if len(in.window)-in.pos < n && !in.refill(n) {
		return in.zeros[:n]
	}
	in.pos += n
	return in.window[in.pos-n : in.pos]
}

// takeUpTo reads between 1 and n bytes, or none after an error.
func (in *input) takeUpTo(n uint64) []byte {
	if in.pos == len(in.window) && !in.refill(1) {
		return nil
	}
	from := in.pos
	in.pos += int(min(n, uint64(len(in.window)-from)))
	return in.window[from:in.pos]
}

func (in *input) readByte() byte { return in.take(1)[0] }

func (in *input) skip(n uint64) {
	if n > uint64(max(in.captureEnd-in.offset(), 0)) {
		in.capture = nil // so that a corrupt length does not buffer the rest of the file
	}
	for n > 0 && in.err == nil {
		n -= uint64(len(in.takeUpTo(n)))
	}
}

// The first byte of a length or a string. See [rdb.AppendLength] and [rdb.AppendString].
const (
	len14    = 0x40
	len32    = 0x80
	len64    = 0x81
	encInt8  = 0xC0
	encInt16 = 0xC1
	encInt32 = 0xC2
	encLZF   = 0xC3
)

func (in *input) length() uint64 { return in.lengthAfter(in.readByte()) }

// lengthAfter reads the rest of a length whose first byte is head.
func (in *input) lengthAfter(head byte) uint64 {
	switch {
	case head < len14:
		return uint64(head)
	case head < len32:
		return uint64(head-len14)<<8 | uint64(in.readByte())
	case head == len32:
		return uint64(binary.BigEndian.Uint32(in.take(4)))
	case head == len64:
		return binary.BigEndian.Uint64(in.take(8))
	}
	in.corrupt("invalid length encoding 0x%02x", head)
	return 0
}

func (in *input) skipLengths(n int) {
	for range n {
		in.length()
	}
}

// each reads a count, and calls item that many times.
func (in *input) each(item func()) (count uint64) {
	count = in.length()
	in.repeat(count, item)
	return count
}

func (in *input) repeat(count uint64, item func()) {
	for ; count > 0 && in.err == nil; count-- {
		item()
	}
}

// stringHeader reads the start of a string. stored bytes follow, which decode to size bytes; an integer has size 0.
func (in *input) stringHeader() (head byte, stored, size uint64) {
	switch head = in.readByte(); head {
	case encInt8, encInt16, encInt32:
		return head, 1 << (head - encInt8), 0
	case encLZF:
		const maxRatio = 88 // of LZF
		if stored, size = in.length(), in.length(); size/maxRatio > stored {
			in.corrupt("%d compressed bytes cannot expand to %d", stored, size)
		}
		return head, stored, size
	}
	size = in.lengthAfter(head)
	return head, size, size
}

// skipString returns the string's size, as stringHeader does.
func (in *input) skipString() uint64 {
	_, stored, size := in.stringHeader()
	in.skip(stored)
	in.stringBytes += max(stored, size)
	return size
}

// maxText is the longest key, aux field or function library, in bytes: Redis's default limit for an argument.
const maxText = 512 << 20

// text reads and decodes a string into buf.
func (in *input) text(buf []byte) []byte {
	head, stored, size := in.stringHeader()
	if n := max(stored, size); n > maxText {
		in.corrupt("a key or text declares %d bytes, and the limit is %d", n, maxText)
	}
	if head < encInt8 {
		return in.appendBytes(buf[:0], stored)
	}
	in.encoded = append(in.encoded[:0], head)
	if head == encLZF {
		in.encoded = rdb.AppendLength(rdb.AppendLength(in.encoded, stored), size)
	}
	in.encoded = in.appendBytes(in.encoded, stored)
	r := rdb.NewReader(in.encoded, maxText)
	buf, err := r.String(buf)
	if err != nil {
		in.corrupt("invalid compressed string")
	}
	return buf
}

func (in *input) appendBytes(dst []byte, n uint64) []byte {
	for n > 0 && in.err == nil {
		p := in.takeUpTo(n)
		dst, n = append(dst, p...), n-uint64(len(p))
	}
	return dst
}

// decoded is an input as an rdbconv.Input.
type decoded struct{ in *input }

func (d decoded) Length() (uint64, error) {
	n := d.in.length()
	return n, d.in.err
}

func (d decoded) String(buf []byte) ([]byte, error) {
	buf = d.in.text(buf)
	return buf, d.in.err
}
