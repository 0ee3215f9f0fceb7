package lua

import "github.com/ringcache/ringcache/internal/longcopy"

// Buffer builds a string for a library function, and charges its capacity to the run's memory.
type Buffer struct {
	B []byte // the contents; call Grow before appending directly
	c *Call
}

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
	b.B = longcopy.Append(longcopy.Alloc(size), b.B)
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
	v := b.c.st.String(longcopy.String(b.B))
	b.c.Hold(-cap(b.B))
	b.B = nil
	return v
}
