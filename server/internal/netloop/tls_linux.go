//go:build linux && !front_portable

package netloop

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"

	"github.com/ringcache/ringcache/internal/bufpool"
	"github.com/ringcache/ringcache/internal/tlsconn"
)

// TLS records on the loop.
//
// The layer sits directly above recv and send, so holds, quotas, offsets and Backlog all count plaintext.
//
// Output is encrypted one chunk at a time, when it would otherwise be sent. If the socket takes a part of the chunk's
// records, as many bytes of plaintext count as written, but never the last. So a connection has a backlog for as long
// as it has unsent records, and the peer cannot have decrypted more than Conn.Written.
//
// Input is decrypted as soon as it is read. Plaintext that the handler cannot take yet is buffered, and the socket is
// not read until that is delivered, except by Conn.readsAhead. epoll knows nothing of buffered plaintext, so the loop
// lists such connections itself.

const (
	// tlsChunk is how much plaintext is encrypted for one write, in bytes. With tlsOverhead, which allows for the
	// records' headers and tags, it fills a pooled buffer.
	tlsChunk    = 64<<10 - tlsOverhead
	tlsOverhead = 512

	// tlsReadAhead is the read size of a paused connection, in bytes. See Conn.readsAhead.
	tlsReadAhead = 4 << 10
)

// tlsState is the TLS layer of one connection. It has no buffers while the connection is idle.
type tlsState struct {
	*tlsconn.Codec
	mu sync.Mutex // keeps trySend apart from decryption, which can produce output

	in        []byte // in[delivered:] is buffered plaintext
	delivered int
	end       error // what follows the buffered plaintext: io.EOF, or a protocol error
	scheduled bool  // in tlsLoop.ready

	out       []byte // out[sent:] is unsent ciphertext
	sent      int
	encrypted int // bytes of output after Conn.Written that are already encrypted
}

// tlsLoop is what the TLS connections of a loop share.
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
	s.tls = &tlsState{Codec: codec, in: unread, end: codec.Err()}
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

// receivedRecords handles the bytes of a read. None mean that the peer has closed the socket, which many clients do
// without close_notify. That counts as a normal EOF, because the protocols above delimit their messages.
func (c *Conn) receivedRecords(records []byte) {
	t, shared := c.sock.tls, &c.loop.poll.tls
	if shared.plaintext == nil {
		shared.plaintext = make([]byte, 0, readBufferSize+2*tlsconn.MaxRecord)
	}
	t.mu.Lock()
	p := t.Decrypt(shared.plaintext, records)
	if t.end = t.Err(); len(records) == 0 {
		t.end = cmp.Or(t.end, io.EOF)
	}
	if t.HasOutput() {
		c.sendControl()
	}
	t.mu.Unlock()
	if len(p) == 0 {
		c.deliverEnd()
		return
	}
	if rest := p[c.deliverPlaintext(p):]; len(rest) > 0 {
		if t.in == nil {
			t.in = c.loop.pool.Get(len(rest))
		}
		t.in = append(t.in, rest...)
	}
	c.scheduleBuffered()
}

// deliverPlaintext passes as much of p to the handler as it may get in this batch, and returns the byte count.
func (c *Conn) deliverPlaintext(p []byte) (n int) {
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

// scheduleBuffered makes the next batch look at the connection's buffered input, if there is any.
func (c *Conn) scheduleBuffered() {
	if t, p := c.sock.tls, &c.loop.poll; t.buffered() && !t.scheduled {
		t.scheduled, p.hasInput = true, true
		p.tls.ready = append(p.tls.ready, c)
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
			c.deliverEnd()
			continue
		}
		if t.delivered += c.deliverPlaintext(t.in[t.delivered:]); t.delivered == len(t.in) {
			c.loop.pool.Put(t.in)
			t.in, t.delivered = nil, 0
		}
		c.scheduleBuffered()
	}
	clear(list)
	s.spare = list
}

// deliverEnd tells the handler if the input has ended.
func (c *Conn) deliverEnd() {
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

// sendRecords is rawSend through the TLS layer. p must start at Conn.Written.
func (c *Conn) sendRecords(p []byte) (n int, errno syscall.Errno) {
	for {
		var sent int
		if records := c.records(p[n:]); len(records) > 0 {
			sent, errno = rawSend(c.sock.fd, records)
		}
		if n += c.sentRecords(sent, len(p)-n); n == len(p) || c.sock.tls.out != nil || c.closed {
			return n, errno
		}
	}
}

// trySend is Conn.TryWriteFrom through the TLS layer. It leaves unsent records to sendRecords.
func (t *tlsState) trySend(fd int32, pool *bufpool.Pool, p []byte) (written int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.out != nil || t.encrypted > 0 || len(p) == 0 || len(p) > tlsChunk {
		return 0
	}
	out, err := t.Encrypt(pool.Get(len(p)+tlsOverhead), p)
	if err != nil {
		return 0
	}
	n, _ := rawSend(fd, out)
	if n == len(out) {
		pool.Put(out)
		return len(p)
	}
	written = min(n, len(p)-1)
	t.out, t.sent, t.encrypted = out, n, len(p)-written
	return written
}

// records returns the ciphertext to send next. Once the previous chunk is done, it encrypts the first chunk of p.
func (c *Conn) records(p []byte) []byte {
	t := c.sock.tls
	if t.out == nil && t.encrypted == 0 {
		p = p[:min(len(p), tlsChunk)]
		out, err := t.Encrypt(c.loop.pool.Get(len(p)+tlsOverhead), p)
		if err != nil {
			c.Close(err)
			return nil
		}
		t.out, t.encrypted = out, len(p)
	}
	return t.out[t.sent:]
}

// sentRecords notes that the socket took n bytes of ciphertext, and returns how many bytes of plaintext, up to limit,
// now count as written.
func (c *Conn) sentRecords(n, limit int) (written int) {
	t := c.sock.tls
	if t.sent += n; t.sent < len(t.out) {
		written = min(n, max(0, t.encrypted-1), limit)
	} else {
		c.loop.pool.Put(t.out)
		t.out, t.sent, written = nil, 0, min(t.encrypted, limit)
	}
	t.encrypted -= written
	return written
}

// sendControl makes one attempt to send alerts and answers to key updates. If the socket is full, they precede the next
// chunk of output, which is all that TLS requires.
func (c *Conn) sendControl() {
	if c.sock.tls.encrypted == 0 {
		_, _ = c.sendRecords(nil) // the next read or write reports a broken socket
	}
}

// releaseTLS frees the buffers. It sends close_notify, unless output is being dropped.
func (c *Conn) releaseTLS() {
	t := c.sock.tls
	if c.Backlog() == 0 {
		t.CloseNotify()
		c.sendControl()
	}
	c.loop.pool.Put(t.in)
	c.loop.pool.Put(t.out)
	t.in, t.delivered, t.out, t.sent = nil, 0, nil, 0
}
