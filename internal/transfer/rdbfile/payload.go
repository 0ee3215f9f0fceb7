package rdbfile

import (
	"encoding/binary"
	"io"
	"runtime/debug"
	"slices"

	"github.com/ringcache/ringcache/internal/spill"
	"github.com/ringcache/ringcache/server/rdb"
)

// chunkSize is the largest chunk of a payload, in bytes.
const chunkSize = 1 << 20

// Payload is the argument of RESTORE, in chunks of up to 1 MB. A value's size is known only at its end, and a single
// slice would hold a large value twice while it grows. A payload in a [spill.Buffer] is one chunk of any size.
type Payload [][]byte

// Len returns the payload's size in bytes.
func (p Payload) Len() (n int) {
	for _, chunk := range p {
		n += len(chunk)
	}
	return n
}

// AppendTo appends the payload to dst.
func (p Payload) AppendTo(dst []byte) []byte {
	dst = slices.Grow(dst, p.Len())
	for _, chunk := range p {
		dst = append(dst, chunk...)
	}
	return dst
}

// Take returns the payload as one slice, and invalidates p. It frees the chunks of a large payload as it copies them,
// so that the value is resident only once.
func (p Payload) Take() []byte {
	const freeEvery = 32 // chunks
	if len(p) == 1 {
		return p[0]
	}
	whole := make([]byte, 0, p.Len()) // its pages become resident when they are written
	for group := range slices.Chunk(p, freeEvery) {
		if whole = group.AppendTo(whole); len(group) == freeEvery {
			clear(group)
			debug.FreeOSMemory()
		}
	}
	return whole
}

// WriteTo writes the payload to w. It may be called repeatedly.
func (p Payload) WriteTo(w io.Writer) (total int64, err error) {
	for _, chunk := range p {
		n, err := w.Write(chunk)
		if total += int64(n); err != nil {
			return total, err
		}
	}
	return total, nil
}

// payloadBuffer builds payloads. It keeps its chunks: if it released them, the next large value would be allocated
// before the garbage collector has freed the previous one.
type payloadBuffer struct {
	chunks Payload
	last   int // index of the chunk being filled

	spill *spill.Buffer // takes over the chunks of a large payload, unless nil
	err   error         // of spill
}

// begin starts a payload of the given type.
func (b *payloadBuffer) begin(t rdb.Type) {
	if b.chunks == nil {
		b.chunks = Payload{nil} // the first chunk grows on demand
	}
	b.err, b.last, b.chunks[0] = nil, 0, rdb.AppendType(b.chunks[0][:0], t)
}

func (b *payloadBuffer) write(p []byte) {
	for {
		n := min(len(p), chunkSize-len(b.chunks[b.last]))
		b.chunks[b.last] = append(b.chunks[b.last], p[:n]...)
		if p = p[n:]; len(p) == 0 {
			return
		}
		if b.spill != nil && (b.last+1)*chunkSize > spill.HeapBytes {
			b.spillChunks()
			continue
		}
		if b.last++; b.last == len(b.chunks) {
			b.chunks = append(b.chunks, nil)
		}
		if cap(b.chunks[b.last]) < chunkSize { // new, or freed by Take
			b.chunks[b.last] = make([]byte, 0, chunkSize)
		}
		b.chunks[b.last] = b.chunks[b.last][:0]
	}
}

func (b *payloadBuffer) spillChunks() {
	used := b.chunks[:b.last+1]
	if b.err == nil {
		b.err = b.spill.Grow(used.Len())
	}
	if b.err == nil {
		b.spill.B = used.AppendTo(b.spill.B)
	}
	b.last, b.chunks[0] = 0, b.chunks[0][:0]
}

func (b *payloadBuffer) spilled() bool { return b.spill != nil && len(b.spill.B) > 0 }

// payloadOverhead is the size of a payload's type, version and checksum, in bytes.
const payloadOverhead = 1 + 2 + 8

// finish appends the footer, and returns the payload, which is incomplete if b.err is set.
func (b *payloadBuffer) finish(version uint16) Payload {
	var word [8]byte
	b.write(binary.LittleEndian.AppendUint16(word[:0], version))
	var crc uint64
	if b.spilled() {
		crc = rdb.Checksum(0, b.spill.B)
	}
	for _, chunk := range b.chunks[:b.last+1] {
		crc = rdb.Checksum(crc, chunk)
	}
	b.write(binary.LittleEndian.AppendUint64(word[:0], crc))
	if b.spilled() {
		b.spillChunks()
		return Payload{b.spill.B}
	}
	return b.chunks[: b.last+1 : b.last+1]
}
