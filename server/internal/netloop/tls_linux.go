//go:build linux && !front_portable

package netloop

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"

	"github.com/ringcache/ringcache/internal/bufpool"
	"github.com/ringcache/ringcache/internal/tlsconn"
)

// TLS records on the loop.
//
// The layer sits directly above recv and send, so holds, quotas, offsets and Backlog all count plaintext.
//
// Input is decrypted as soon as it is read. Plaintext that the handler cannot take yet is buffered, and the socket is
// not read until that is delivered, except by Conn.readsAhead. epoll knows nothing of buffered plaintext, so the loop
// lists such connections itself.

// tlsReadAhead is the read size of a paused connection, in bytes. See Conn.readsAhead.
const tlsReadAhead = 4 << 10

// tlsState is the TLS layer of one connection. It has no buffers while the connection is idle.
type tlsState struct {
	tlsWriter

	in        []byte // in[delivered:] is buffered plaintext
	delivered int
	end       error // what follows the buffered plaintext: io.EOF, or a protocol error
	scheduled bool  // in tlsLoop.ready
}

// tlsLoop decrypts and delivers the input of a loop's TLS connections.
type tlsLoop struct {
	plaintext    []byte  // the buffer for decryption; allocated for the first connection
	ready, spare []*Conn // connections whose buffered input the next batch delivers
}

// acceptedSocket is an accepted descriptor as a net.Conn for the handshake. net.FileConn would duplicate it.
type acceptedSocket struct {
	*os.File
	local, remote net.Addr
}

func (s *acceptedSocket) LocalAddr() net.Addr  { return s.local }
func (s *acceptedSocket) RemoteAddr() net.Addr { return s.remote }

// detachTLS is detach for a TLS connection.
func detachTLS(tc *tlsconn.Conn) (sock, error) {
	codec, unread, err := tc.Detach()
	if err != nil {
		return sock{}, err
	}
	s, err := detach(tc.NetConn())
	s.tls = &tlsState{tlsWriter: tlsWriter{Codec: codec}, in: unread, end: codec.Err()}
	return s, err
}

// buffered reports whether plaintext, or its end, awaits delivery. t may be nil.
func (t *tlsState) buffered() bool { return t != nil && (len(t.in) > 0 || t.end != nil) }

// readsAhead reports whether a connection is read although it is paused. Only decryption reveals close_notify, so a
// TLS connection is read until tlsReadAhead bytes are buffered. Behind more input, only a TCP half-close is noticed.
func (c *Conn) readsAhead() bool {
	t := c.sock.tls
	return t != nil && c.paused && t.end == nil && len(t.in) < tlsReadAhead && !c.closing && !c.eof && !c.closed
}

// received handles the bytes of a read. None mean that the peer has closed the socket, which many clients do
// without close_notify. That counts as a normal EOF, because the protocols above delimit their messages.
func (s *tlsLoop) received(c *Conn, records []byte) {
	t := c.sock.tls
	if s.plaintext == nil {
		s.plaintext = make([]byte, 0, readBufferSize+2*tlsconn.MaxRecord)
	}
	t.mu.Lock()
	p := t.Decrypt(s.plaintext, records)
	if t.end = t.Err(); len(records) == 0 {
		t.end = cmp.Or(t.end, io.EOF)
	}
	if t.HasOutput() {
		t.sendControl(c.sock.fd, &c.loop.pool)
	}
	t.mu.Unlock()
	if len(p) == 0 {
		s.deliverEnd(c)
		return
	}
	if rest := p[s.deliver(c, p):]; len(rest) > 0 {
		if t.in == nil {
			t.in = c.loop.pool.Get(len(rest))
		}
		t.in = append(t.in, rest...)
	}
	s.schedule(c)
}

// deliver passes as much of p to the handler as it may get in this batch, and returns the byte count.
func (*tlsLoop) deliver(c *Conn, p []byte) (n int) {
	for n < len(p) && c.canRead() && (n == 0 || !c.short) {
		size := readBufferSize
		if c.short {
			size = ShortRead
		}
		size = min(size, len(p)-n)
		c.deliver(p[n : n+size])
		n += size
	}
	return n
}

// schedule makes the next batch look at c's buffered input, if there is any.
func (s *tlsLoop) schedule(c *Conn) {
	if t := c.sock.tls; t.buffered() && !t.scheduled {
		t.scheduled, c.loop.poll.hasInput = true, true
		s.ready = append(s.ready, c)
	}
}

// deliverBuffered serves the scheduled connections. It runs before a batch reads any socket.
func (s *tlsLoop) deliverBuffered() {
	list := s.ready
	s.ready = s.spare[:0]
	for _, c := range list {
		t := c.sock.tls
		t.scheduled = false
		if len(t.in) == 0 || !c.canRead() {
			s.deliverEnd(c)
			continue
		}
		if t.delivered += s.deliver(c, t.in[t.delivered:]); t.delivered == len(t.in) {
			c.loop.pool.Put(t.in)
			t.in, t.delivered = nil, 0
		}
		s.schedule(c)
	}
	clear(list)
	s.spare = list
}

// deliverEnd tells the handler if the input has ended.
func (*tlsLoop) deliverEnd(c *Conn) {
	switch t := c.sock.tls; {
	case t.end == nil || c.closing || c.eof || c.closed:
	case !errors.Is(t.end, io.EOF):
		c.Close(t.end)
	case len(t.in) > 0:
		c.notifyHalfClose()
	default:
		c.handleEOF()
	}
}

// release frees the buffers.
func (t *tlsState) release(pool *bufpool.Pool) {
	pool.Put(t.in)
	pool.Put(t.out)
	t.in, t.delivered, t.out, t.sent = nil, 0, nil, 0
}
