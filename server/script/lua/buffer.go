package lua

import "github.com/ringcache/ringcache/internal/longcopy"

// Buffer builds a string for a library function, and charges its capacity to the run's memory.
type Buffer struct {
	B []byte // the contents; call Grow before appending directly
	c *Call

	scratch *[scratchBytes]byte // borrowed from the State until Value; holds B while that fits
}

// scratchBytes is the size up to which a Buffer allocates nothing but its result.
const scratchBytes = 2048

// NewBuffer makes an empty Buffer.
func (c *Call) NewBuffer() *Buffer { return &Buffer{c: c} }

// Grow ensures that B has capacity for n more bytes.
func (b *Buffer) Grow(n int) {
	if len(b.B)+n > cap(b.B) {
		b.enlarge(n)
	}
}

// enlarge is separate, so that Grow is inlined.
func (b *Buffer) enlarge(n int) {
	size := max(2*cap(b.B), len(b.B)+n, 64)
	b.c.Hold(size - cap(b.B))
	if size > scratchBytes {
		b.B = longcopy.Append(longcopy.Alloc(size), b.B)
		return
	}
	if b.scratch == nil {
		b.scratch, b.c.st.scratch = b.c.st.scratch, nil
	}
	if b.scratch == nil { // another Buffer has it, or has lost it in an error
		b.scratch = new([scratchBytes]byte)
	}
	b.B = append(b.scratch[:0:size], b.B...)
}

// Add appends s.
func (b *Buffer) Add(s string) {
	b.Grow(len(s))
	b.B = longcopy.Append(b.B, longcopy.UnsafeBytes(s))
}

// AddByte appends one byte.
func (b *Buffer) AddByte(v byte) {
	b.Grow(1)
	b.B = append(b.B, v)
}

// Value returns the contents as a Lua string and empties the Buffer.
func (b *Buffer) Value() Value {
	v := b.c.Bytes(b.B)
	b.c.Hold(-cap(b.B))
	if b.scratch != nil {
		b.c.st.scratch = b.scratch
	}
	b.B, b.scratch = nil, nil
	return v
}
