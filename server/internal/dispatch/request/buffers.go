package request

// Bounds of a loop's pool of reply buffers.
const (
	poolBuffers     = 4096    // buffers kept
	poolBufferBytes = 4 << 10 // a larger buffer is left to the garbage collector
	newBufferBytes  = 256     // capacity of a fresh one: most replies are short
)

// Buffers hands out byte slices on one loop. It needs no lock.
type Buffers struct{ free [][]byte }

// Get answers an empty buffer.
func (p *Buffers) Get() []byte {
	if n := len(p.free); n > 0 {
		b := p.free[n-1]
		p.free = p.free[:n-1]
		return b[:0]
	}
	return make([]byte, 0, newBufferBytes)
}

// Put takes a buffer back that nobody uses any more.
func (p *Buffers) Put(b []byte) {
	if cap(b) == 0 || cap(b) > poolBufferBytes || len(p.free) >= poolBuffers {
		return
	}
	p.free = append(p.free, b)
}
