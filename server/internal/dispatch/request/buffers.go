package request

// Limits of an event loop's reply buffer pool.
const (
	poolBuffers     = 4096    // maximum number of pooled buffers
	poolBufferBytes = 4 << 10 // a larger buffer is left to the garbage collector
	newBufferBytes  = 64      // initial capacity; most replies are short
)

// Buffers is a pool of byte slices for one event loop. It is not safe for concurrent use.
type Buffers struct{ free [][]byte }

// Get returns an empty buffer.
func (p *Buffers) Get() []byte {
	if n := len(p.free); n > 0 {
		b := p.free[n-1]
		p.free = p.free[:n-1]
		return b[:0]
	}
	return make([]byte, 0, newBufferBytes)
}

// Put returns b to the pool. The caller must not use b afterwards.
func (p *Buffers) Put(b []byte) {
	if cap(b) == 0 || cap(b) > poolBufferBytes || len(p.free) >= poolBuffers {
		return
	}
	p.free = append(p.free, b)
}
