package proxy

import "github.com/ringcache/ringcache/internal/longcopy"

// Bounds of the chunks in which a link keeps the requests that have no reply yet.
const (
	ChunkBytes = 64 << 10 // one chunk; a larger request gets a chunk of its own
	poolChunks = 64       // free chunks kept a loop
)

// chunk holds the raw bytes of requests in flight. It is used again once every request in it has its reply.
type chunk struct {
	buf  []byte
	long *longcopy.Loan // instead of buf: one long request
	refs int
}

// join has a long request lie in buf, as others do. Only a request that has to be sent again needs that.
func (c *chunk) join() {
	if c.long != nil {
		c.buf, c.long = c.long.AppendTo(nil), nil
	}
}

// chunkPool hands out chunks on one loop.
type chunkPool struct{ free []*chunk }

func (p *chunkPool) get(atLeast int) *chunk {
	if n := len(p.free); n > 0 && atLeast <= ChunkBytes {
		c := p.free[n-1]
		p.free = p.free[:n-1]
		return c
	}
	return &chunk{buf: make([]byte, 0, max(ChunkBytes, atLeast))}
}

func (p *chunkPool) put(c *chunk) {
	if cap(c.buf) != ChunkBytes || len(p.free) >= poolChunks {
		return
	}
	c.buf = c.buf[:0]
	p.free = append(p.free, c)
}
