// Package tlsconn runs an unmodified crypto/tls where blocking is not allowed. It must not choose certificates or
// interpret the plaintext.
//
// A [Conn] starts as a blocking net.Conn, so that its handshake can run on a goroutine. [Conn.Detach] then separates
// the socket from the [Codec], which encrypts and decrypts byte slices for an event loop. An [Acceptor] limits the
// handshakes of a public port.
package tlsconn

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// writeChunk is how many bytes a Conn encrypts for one write to its socket.
const writeChunk = 2 * MaxRecord

// A Conn is a blocking TLS connection. It is safe for concurrent use. It deliberately is no syscall.Conn, so that
// nothing can write plaintext to its descriptor by mistake.
type Conn struct {
	codec  *Codec
	socket net.Conn
	raw    syscall.RawConn // nil if socket has no descriptor

	handshake    sync.Once
	handshakeErr error
	established  atomic.Bool

	// writing is locked while records are written to the socket after the handshake. It comes before transport.mu.
	writing struct {
		sync.Mutex
		spare []byte
		err   error // permanent, because a record may be incomplete
	}
}

// Server returns the server side of a TLS connection over nc.
func Server(nc net.Conn, config *tls.Config) *Conn { return newConn(nc, config, tls.Server) }

// Client returns the client side of a TLS connection over nc.
func Client(nc net.Conn, config *tls.Config) *Conn { return newConn(nc, config, tls.Client) }

func newConn(nc net.Conn, config *tls.Config, side func(net.Conn, *tls.Config) *tls.Conn) *Conn {
	c := &Conn{socket: nc, codec: &Codec{transport: transport{Conn: nc, handshaking: true}}}
	c.codec.tls = side(&c.codec.transport, config)
	if sc, ok := nc.(syscall.Conn); ok {
		c.raw, _ = sc.SyscallConn() // without it, TryWrite accepts nothing
	}
	return c
}

// Unread gives back the bytes that the caller has read from the socket to detect TLS. It must precede the handshake.
func (c *Conn) Unread(p []byte) { c.codec.transport.in = p }

// WrapSocket makes blocking reads and writes go through wrap(socket), which must not buffer. c must not be in use.
func (c *Conn) WrapSocket(wrap func(net.Conn) net.Conn) { c.codec.transport.Conn = wrap(c.socket) }

// NetConn returns the socket, for setting options. Reading or writing it corrupts the session.
func (c *Conn) NetConn() net.Conn { return c.socket }

// Handshake runs the handshake, unless it has run. Read and Write call it.
func (c *Conn) Handshake() error { return c.HandshakeContext(context.Background()) }

// HandshakeContext is like Handshake, but closes the socket and returns the cause if ctx ends first.
func (c *Conn) HandshakeContext(ctx context.Context) error {
	c.handshake.Do(func() {
		stop := context.AfterFunc(ctx, func() { c.socket.Close() })
		err := c.codec.tls.Handshake()
		if last := c.codec.transport.endHandshake(); err == nil {
			err = last
		}
		if !stop() {
			err = context.Cause(ctx)
		}
		c.handshakeErr = err
		c.established.Store(err == nil)
	})
	return c.handshakeErr
}

// ConnectionState returns the negotiated parameters.
func (c *Conn) ConnectionState() tls.ConnectionState { return c.codec.tls.ConnectionState() }

// PeerName is [Codec.PeerName].
func (c *Conn) PeerName() string { return c.codec.PeerName() }

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if err := c.Handshake(); err != nil {
		return 0, err
	}
	n, err := c.codec.read(p)
	if c.codec.transport.queued() > 0 {
		c.TryWrite(nil) // an alert, or the answer to a key update; otherwise it precedes the next write
	}
	return n, err
}

// Write implements net.Conn. After an error, including a timeout, all writes fail.
func (c *Conn) Write(p []byte) (n int, err error) {
	if err := c.Handshake(); err != nil {
		return 0, err
	}
	w := &c.writing
	w.Lock()
	defer w.Unlock()
	for n < len(p) && w.err == nil {
		chunk := p[n:min(len(p), n+writeChunk)]
		if _, w.err = c.codec.tls.Write(chunk); w.err == nil {
			_, w.err = c.codec.transport.Conn.Write(c.takeRecords())
		}
		if w.err == nil {
			n += len(chunk)
		}
	}
	return n, w.err
}

// TryWrite is like write(2) on a non-blocking socket: it returns how many bytes of p it accepted, possibly none. If the
// socket takes only a part of their records, a goroutine writes the rest ahead of any later write.
func (c *Conn) TryWrite(p []byte) int {
	w := &c.writing
	if c.raw == nil || !c.established.Load() || !w.TryLock() {
		return 0
	}
	p = p[:min(len(p), writeChunk)]
	if w.err == nil && len(p) > 0 {
		_, w.err = c.codec.tls.Write(p)
	}
	if w.err != nil {
		w.Unlock()
		return 0
	}
	rest := c.takeRecords()
	if rest = rest[writeNow(c.raw, rest):]; len(rest) == 0 {
		w.Unlock()
		return len(p)
	}
	go func() {
		defer w.Unlock()
		if _, w.err = c.socket.Write(rest); w.err != nil {
			c.socket.Close() // accepted bytes are lost, and there may be no later write to report that
		}
	}()
	return len(p)
}

// takeRecords dequeues the output, which is valid until the next call. The caller must hold c.writing.
func (c *Conn) takeRecords() []byte {
	c.writing.spare = c.codec.transport.swap(c.writing.spare[:0])
	return c.writing.spare
}

// Close closes the socket. It sends close_notify first if that is possible without blocking.
func (c *Conn) Close() error {
	if w := &c.writing; c.raw != nil && c.established.Load() && w.TryLock() {
		if w.err == nil && c.codec.tls.CloseWrite() == nil {
			writeNow(c.raw, c.takeRecords())
		}
		w.err = net.ErrClosed
		w.Unlock()
	}
	return c.socket.Close()
}

// Detach ends the blocking use of c. The caller takes over NetConn, and passes its bytes through the Codec. unread is
// the plaintext that has already left the socket, so that no poller will report it. No Read may be in progress.
func (c *Conn) Detach() (codec *Codec, unread []byte, err error) {
	if !c.established.Load() {
		return nil, nil, errors.New("the TLS handshake is not complete")
	}
	w := &c.writing
	w.Lock()
	defer w.Unlock()
	if w.err != nil {
		return nil, nil, w.err
	}
	w.err = net.ErrClosed
	return c.codec, c.codec.detach(), nil
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.socket.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error { return c.socket.SetDeadline(t) }

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.socket.SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.socket.SetWriteDeadline(t) }
