package proxy

import "github.com/ringcache/ringcache/internal/longcopy"

// Limits of the chunks in which a link stores unanswered requests.
const (
	ChunkBytes = 64 << 10 // a larger request gets its own chunk
	poolChunks = 64       // free chunks kept per event loop
)

// chunk stores the bytes of requests in flight. It is reused once all of them are answered.
type chunk struct {
	buf  []byte
	long *longcopy.Borrowed // one zero-copy request, instead of buf
	refs int
}

// flatten copies a zero-copy request into buf, as a retry requires.
func (c *chunk) flatten() {
	if c.long != nil {
		c.buf, c.long = c.long.AppendTo(nil), nil
	}
}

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
