package proxy

import "github.com/ringcache/ringcache/internal/longcopy"

// ChunkBytes is the size of the chunks in which a link stores unanswered requests. A larger request gets its own.
const ChunkBytes = 64 << 10

// chunk stores the bytes of requests in flight, until all of them are answered.
type chunk struct {
	buf    []byte
	long   *longcopy.Borrowed // one zero-copy request, instead of buf
	refs   int
	pooled bool // buf is from the loop's pool
}

// flatten copies a zero-copy request into buf, as a retry requires.
func (c *chunk) flatten() {
	if c.long != nil {
		c.buf, c.long = c.long.AppendTo(nil), nil
	}
}

// chunkFor returns a chunk with n free bytes. A blocking request gets its own, so that it does not pin 64 KB.
func (l *Link) chunkFor(n int, blocking bool) *chunk {
	if blocking {
		return &chunk{buf: make([]byte, 0, n)}
	}
	if l.cur == nil || l.cur.refs > 0 && len(l.cur.buf)+n > cap(l.cur.buf) {
		l.cur = &chunk{pooled: true}
	}
	if l.cur.refs == 0 {
		l.cur.buf = l.proxy.req.Buffers.Get(max(n, ChunkBytes))
	}
	return l.cur
}

// release removes one request from c, and frees its memory after the last.
func (l *Link) release(c *chunk) {
	switch c.refs--; {
	case c.refs > 0:
	case c.long != nil:
		c.long.Release()
	case c.pooled:
		l.proxy.req.Buffers.Put(c.buf)
		c.buf = nil
	}
}
