package netloop

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// A Conn is one connection. It belongs to its loop: unless said otherwise, its fields and methods may be used on the
// loop's goroutine only. An idle Conn owns no buffer. After Close was called all methods are harmless.
type Conn struct {
	// Out is the output buffer. Append to it, then call Dirty; never modify its existing bytes. During Data it has
	// pooled capacity. Elsewhere, call Reserve first unless the output is tiny.
	Out []byte

	// User is for the caller's own state.
	User any

	handler Handler
	loop    *Loop
	err     error // why the connection was closed; passed to Handler.Close
	sock    sock
	ln      *listener // the accepting listener; nil for a connection from Loop.Adopt
	remote  netip.AddrPort

	zeroCopy   *zeroCopyQueue // output that precedes Out; usually nil
	sent       int            // bytes at the front of Out that are written already
	base       int64          // offset of Out's first byte in all output
	heldFrom   int64          // if held, the offset from which output waits for Release
	slot       int32          // index in Loop.conns; unrelated to hash slots
	generation uint32         // distinguishes connections that reuse a slot

	flushProgress
	flushState

	isUnix        bool
	blocked       bool // waiting for the socket to become writable
	held          bool // some output waits for Release
	reset         bool // nothing can be written, but the ResetHandler keeps the connection open
	paused        bool
	closing       bool // CloseAfterFlush was called
	eof           bool // the peer will send no more
	keepOpen      bool // after EOF, the EOFHandler closes the connection itself
	closed        bool // Close was called
	short         bool // ReadShort is on
	long          bool // ReadLong is on
	notifyDrained bool // a Drained call was requested by NotifyDrained
}

// flushState says when a connection's output is written.
type flushState struct {
	cork       corkState
	dirty      bool // in Loop.dirty
	coalescing bool // in Loop.coalescer
}

// flushProgress times out a closing connection whose peer has stopped reading.
type flushProgress struct {
	deadline time.Duration // Loop.Mono time at which CloseAfterFlush gives up without progress
	unacked  int           // unacknowledged bytes when deadline was set
}

// zeroCopyQueue is output in borrowed memory. See [Conn.WriteZeroCopy].
type zeroCopyQueue struct {
	bufs  []queuedBuffer // the unwritten remainder
	bytes int
	own   int // the memory that bufs alone keep alive
}

type queuedBuffer struct {
	*longcopy.Borrowed
	own int
}

func (q *zeroCopyQueue) len() int {
	if q == nil {
		return 0
	}
	return q.bytes
}

// releaseZeroCopy releases the borrowed buffers that will never be written.
func (c *Conn) releaseZeroCopy() {
	if c.zeroCopy != nil {
		for _, buf := range c.zeroCopy.bufs {
			buf.Release()
		}
		c.base -= int64(c.zeroCopy.bytes)
		c.zeroCopy = nil
	}
}

// Loop returns the loop that serves the connection. It may be called from any goroutine.
func (c *Conn) Loop() *Loop { return c.loop }

// Dirty schedules Out to be written at the end of the current batch. Repeated calls are cheap.
func (c *Conn) Dirty() {
	if c.dirty {
		return
	}
	if c.closed {
		c.base += int64(len(c.Out)) // Written must not decrease
		c.Out, c.sent = nil, 0
		return
	}
	c.dirty = true
	c.loop.dirty = append(c.loop.dirty, c)
}

// NotifyDrained requests a Drained call once the output is written, even if no write blocks. It is for streaming.
func (c *Conn) NotifyDrained() { c.notifyDrained = true }

// Produced returns the total number of bytes ever appended to the output.
func (c *Conn) Produced() int64 { return c.base + int64(len(c.Out)) }

// Written returns the offset up to which the output has been written, counted as by Produced.
func (c *Conn) Written() int64 { return c.base + int64(c.sent-c.zeroCopy.len()) }

// Hold withholds the output from that offset on until Release. An existing hold is left unchanged.
func (c *Conn) Hold(from int64) {
	if !c.held {
		c.held, c.heldFrom = true, from
	}
}

// Release lets held output be written up to an offset. What comes after it stays held.
func (c *Conn) Release(upTo int64) {
	if !c.held {
		return
	}
	c.held, c.heldFrom = upTo < c.Produced(), upTo
	c.Dirty()
}

// writableLen returns the length of the prefix of Out that is not held.
func (c *Conn) writableLen() int {
	if c.held {
		return min(len(c.Out), int(max(0, c.heldFrom-c.base)))
	}
	return len(c.Out)
}

// Backlog returns the number of bytes of output that are not written yet.
func (c *Conn) Backlog() int { return c.zeroCopy.len() + len(c.Out) - c.sent + c.sock.inFlight() }

// OutputMemory returns the capacity of the buffers that hold the backlog, except shared ones.
func (c *Conn) OutputMemory() int {
	n := c.sock.inFlight()
	if len(c.Out) > 0 {
		n += cap(c.Out)
	}
	if c.zeroCopy != nil {
		n += c.zeroCopy.own
	}
	return n
}

// Blocked reports whether output waits for the socket to become writable.
func (c *Conn) Blocked() bool { return c.blocked || c.sock.inFlight() > 0 }

// Unacked returns Backlog plus the written bytes that TCP has not acknowledged. It costs a system call.
func (c *Conn) Unacked() int { return c.Backlog() + max(0, c.sock.unacked()) }

// ReadShort limits each Data call to ShortRead bytes, which bounds the time that it takes.
func (c *Conn) ReadShort(on bool) { c.short = on }

// LongInput is the size in bytes from which a partly received value or frame should turn on [Conn.ReadLong]. Reads
// then usually hold few requests. At worst, a pipeline of mixed sizes gets a few times its share of a batch.
const LongInput = 4 << 10

// ReadLong allows several reads per batch, to speed up a large transfer. The portable transport ignores it.
func (c *Conn) ReadLong(on bool) { c.long = on }

// LimitReads shortens the reads of accepted connections without ReadLong, so that little input is buffered before a
// handler can pause. The portable transport ignores it.
func (l *Loop) LimitReads(on bool) { l.limitReads = on }

// SetLowPriority makes the loop serve c last, with a few such connections per batch. The portable transport ignores it.
func (c *Conn) SetLowPriority(on bool) { c.loop.poll.setLowPriority(c, on) }

// Pause stops Data calls until Resume, so TCP applies backpressure. Unless input is unread, EOF is still noticed.
func (c *Conn) Pause() { c.paused = true }

// Resume ends Pause. Data is called in a later batch.
func (c *Conn) Resume() {
	if c.paused {
		c.paused = false
		c.resumed()
	}
}

// Paused reports whether reading is paused.
func (c *Conn) Paused() bool { return c.paused }

// CloseAfterFlush stops reading, and closes c once its output is written or has made no progress for FlushTimeout.
func (c *Conn) CloseAfterFlush() {
	if c.reset {
		c.Close(c.err)
	}
	if c.closed || c.closing {
		return
	}
	c.closing = true
	c.setDeadline(c.Backlog() + c.sock.unacked())
	c.loop.lingering = append(c.loop.lingering, c)
	c.Dirty()
}

func (c *Conn) setDeadline(unacked int) {
	c.deadline, c.unacked = c.loop.mono+FlushTimeout, unacked
}

// lingers reports whether a closing connection may keep flushing. The timeout restarts while the peer makes progress,
// and while the output is held, which may last longer than FlushTimeout.
func (c *Conn) lingers() bool {
	if c.held && c.sent >= c.writableLen() && (c.zeroCopy == nil || !c.blocked) {
		c.setDeadline(c.Backlog() + c.sock.unacked())
		return true
	}
	if c.loop.mono < c.deadline {
		return true
	}
	now := c.Backlog() + c.sock.unacked()
	if now >= c.unacked {
		return false
	}
	c.setDeadline(now)
	return true
}

// Close closes the connection without writing what is left of its output. The handler's Close gets err, later in
// the same batch. Only the first call counts.
func (c *Conn) Close(err error) {
	if c.closed {
		return
	}
	c.closed = true
	c.err = err
	c.loop.dead = append(c.loop.dead, c)
}

// Abort is like Close, but also discards the output that the kernel has not delivered. After Close, the kernel keeps
// retransmitting that for a minute or more.
func (c *Conn) Abort(err error) {
	if !c.closed {
		c.sock.resetOnClose()
		c.Close(err)
	}
}

// fail closes the connection after an I/O error, unless the peer has reset it and a [ResetHandler] keeps it open.
// err is io.EOF if an earlier system call has consumed the socket's error.
func (c *Conn) fail(err error) {
	h, ok := c.handler.(ResetHandler)
	byPeer := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF)
	if ok && byPeer && !c.closed && !c.closing && (c.reset || h.OnReset(c, c.hasUnread())) {
		c.reset, c.err = true, err
		return
	}
	c.Close(err)
}

// WasReset reports whether a [ResetHandler] has kept the connection open.
func (c *Conn) WasReset() bool { return c.reset }

// Closed reports whether Close was called. Only the handler's Close callback may still follow.
func (c *Conn) Closed() bool { return c.closed }

// IsUnix reports whether this is a unix socket. It may be called from any goroutine.
func (c *Conn) IsUnix() bool { return c.isUnix }

// RemoteAddr returns the peer's "host:port", or "path:0" for a unix socket, as Redis does. It may be called from any
// goroutine, and allocates.
func (c *Conn) RemoteAddr() string {
	if c.isUnix {
		return c.unixAddr()
	}
	return c.remote.String()
}

// RemoteIP returns the peer's IP address, or the zero Addr for a unix socket.
func (c *Conn) RemoteIP() netip.Addr { return c.remote.Addr().Unmap() }

// LocalAddr returns this side's "host:port", or what RemoteAddr returns for a unix socket. After the handler's Close
// returned it is "".
func (c *Conn) LocalAddr() string {
	if c.isUnix {
		return c.unixAddr()
	}
	return c.sock.localAddr()
}

// Secondary reports whether the connection was accepted by a listener from [Group.ListenSecondary].
func (c *Conn) Secondary() bool { return c.ln != nil && c.ln.secondary }

// FD returns the file descriptor for display, or -1 if there is none.
func (c *Conn) FD() int { return c.sock.number() }

func (c *Conn) unixAddr() string {
	if c.ln != nil {
		return c.ln.path + ":0"
	}
	return "unix:0"
}

// canRead reports whether Data may be called.
func (c *Conn) canRead() bool { return !c.paused && !c.closing && !c.eof && !c.closed }

// deliver calls Data, with a pooled buffer in Out for the replies.
func (c *Conn) deliver(p []byte) {
	pool := &c.loop.pool
	if cap(c.Out) == 0 {
		c.Out = pool.Get(minOutput)
	}
	c.handler.Data(c, p)
	if len(c.Out) == 0 {
		pool.Put(c.Out)
		c.Out = nil
	}
	if c.loop.unrelayed += len(p); c.loop.unrelayed >= relayInterval {
		c.loop.relay()
	}
}

// recycleOut returns Out to the pool after it is completely written.
func (c *Conn) recycleOut() {
	c.loop.pool.Put(c.Out)
	c.base += int64(len(c.Out))
	c.Out, c.sent = nil, 0
}

// notifyEOF records the EOF, and reports whether the handler keeps the connection open for output.
func (c *Conn) notifyEOF() bool {
	c.eof = true
	e, ok := c.handler.(EOFHandler)
	c.keepOpen = ok && e.OnEOF(c)
	return c.keepOpen
}

// drained tells the handler that a backlog is gone.
func (c *Conn) drained() {
	c.notifyDrained = false
	if c.handler != nil && !c.closed && !c.closing && (!c.eof || c.keepOpen) {
		c.handler.Drained(c)
	}
}

func addrPortOf(a net.Addr) (addr netip.AddrPort, isUnix bool) {
	switch a := a.(type) {
	case *net.TCPAddr:
		ap := a.AddrPort()
		return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port()), false
	case *net.UnixAddr:
		return netip.AddrPort{}, true
	}
	return netip.AddrPort{}, false
}

// addrString is a.String() that accepts nil.
func addrString(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}
