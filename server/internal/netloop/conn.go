package netloop

import (
	"net"
	"net/netip"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// A Conn is one connection. It belongs to its loop: unless said otherwise, its fields and methods may be used on the
// loop's goroutine only. An idle Conn owns no buffer. After Close was called all methods are harmless.
type Conn struct {
	// Out is the output. Append to it, then call Dirty; change nothing that is already in it. Inside Data it has some
	// capacity, lent by the loop; elsewhere call Reserve first if the output is not tiny.
	Out []byte

	// User is the server's own.
	User any

	handler Handler
	loop    *Loop
	err     error // for the Close callback
	sock    sock
	ln      *listener // nil if adopted; otherwise it counts in Loop.load
	remote  netip.AddrPort

	lent       *lent         // output that comes before Out; nil mostly
	sent       int           // bytes at the front of Out that are written already
	base       int64         // offset of Out's first byte in all output
	heldFrom   int64         // offset from which on output must wait for Release, if held
	deadline   time.Duration // of CloseAfterFlush, on Loop.Mono
	untaken    int           // bytes that the peer had not taken when that was set
	slot       int32         // in Loop.conns
	generation uint32        // tells apart connections that had the same slot

	usual   usual
	isUnix  bool
	dirty   bool // in Loop.dirty
	inCrowd bool // in Loop.crowd
	blocked bool // the peer takes no more for now: waiting until it does
	held    bool // Hold was called, and Release of all since then was not
	paused  bool // Pause was called
	closing bool // CloseAfterFlush was called
	eof     bool // the peer will send no more
	stays   bool // and the handler closes nevertheless when it is through (Ender)
	closed  bool // in Loop.dead, or past it
	short   bool // ReadShort is on
	long    bool // ReadLong is on
	tells   bool // TellDrained was called, and Drained has not been since
}

// lent is output that lies in the memory of others: see [Conn.Lend].
type lent struct {
	loans []*longcopy.Loan // what is not written of them
	bytes int
}

// len is how many bytes are not written.
func (q *lent) len() int {
	if q == nil {
		return 0
	}
	return q.bytes
}

// endLoans gives back what will never be written.
func (c *Conn) endLoans() {
	if c.lent != nil {
		for _, loan := range c.lent.loans {
			loan.End()
		}
		c.base -= int64(c.lent.bytes)
		c.lent = nil
	}
}

// Loop returns the loop that serves the connection. It may be called from any goroutine.
func (c *Conn) Loop() *Loop { return c.loop }

// Dirty makes sure that Out is written at the end of the current batch. A second call costs next to nothing.
func (c *Conn) Dirty() {
	if c.dirty {
		return
	}
	if c.closed {
		c.Out, c.sent = nil, 0
		return
	}
	c.dirty = true
	c.loop.dirty = append(c.loop.dirty, c)
}

// Reserve makes room for n more bytes in Out, from the loop's pool of buffers where possible. It may move Out: copies
// of the slice made before must not be used any more.
func (c *Conn) Reserve(n int) {
	if cap(c.Out)-len(c.Out) >= n {
		return
	}
	old := c.Out
	room := len(old) + n
	if room > 1<<(poolMinShift+poolClasses-1) {
		room += room / 4 // no size class rounds it up, and a long backlog must not be copied for each small reply
	}
	c.Out = longcopy.Append(c.loop.pool.get(room), old)
	c.loop.pool.put(old)
}

// easeAt is the number of bytes of output from which [Conn.Ease] writes. With a reply of the same length behind them, they
// fill the largest buffer of the pool.
const easeAt = 1 << (poolMinShift + maxLent - 1)

// Ease writes the output now if it is large, and reports whether it was. A handler calls it between the requests of a
// batch. Large replies then leave from a few buffers that are in the processor's cache. Otherwise those of all connections
// would pile up until the end of the batch, in memory that must be found first.
func (c *Conn) Ease() bool {
	if len(c.Out)-c.sent < easeAt && c.lent == nil {
		return false
	}
	c.ease()
	return true
}

// ease is the rare part of Ease, by itself so that the compiler puts the other where it is called.
func (c *Conn) ease() {
	if c.free()-c.sent < easeAt || c.blocked || c.closing || c.eof || c.closed {
		return
	}
	c.flush()
	if cap(c.Out) == 0 && !c.closed {
		c.Out = c.loop.pool.lend(c.usual)
	}
}

// TellDrained has Drained called once the output is written, also if the peer takes all of it at once. Whoever writes a
// long stream in pieces goes on with the next piece there.
func (c *Conn) TellDrained() { c.tells = true }

// Produced returns the offset after the last byte of output, counted from the first that the connection ever had.
func (c *Conn) Produced() int64 { return c.base + int64(len(c.Out)) }

// Written returns the offset up to which the output has been written, counted as by Produced.
func (c *Conn) Written() int64 { return c.base + int64(c.sent-c.lent.len()) }

// Hold keeps the output from that offset on from being written until Release. If output is held already, the earlier
// offset stays.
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

// free is the length of the part of Out that may be written.
func (c *Conn) free() int {
	if c.held {
		return min(len(c.Out), int(max(0, c.heldFrom-c.base)))
	}
	return len(c.Out)
}

// Backlog returns the number of bytes of output that are not written yet.
func (c *Conn) Backlog() int { return c.lent.len() + len(c.Out) - c.sent + c.sock.inFlight() }

// Untaken is Backlog plus the bytes that were written but have not reached the peer's system yet. It costs a system call.
func (c *Conn) Untaken() int { return c.Backlog() + max(0, c.sock.unread()) }

// ReadShort limits the bytes of each call of Data to ShortRead, so that one call takes the loop little time; false ends
// that.
func (c *Conn) ReadShort(on bool) { c.short = on }

// ReadLong has each batch read more than once, up to longReads times: for a connection on which something long is on its way, of which a batch would
// else take a small piece. false ends that. The portable transport ignores it.
func (c *Conn) ReadLong(on bool) { c.long = on }

// Aside makes the loop serve this connection after the others, a few such connections in each batch; false ends that. The
// portable transport ignores it.
func (c *Conn) Aside(on bool) { c.moveAside(on) }

// Pause stops calls of Data until Resume; what the peer sends waits in the operating system, and the peer with it.
// A peer that goes away is noticed nevertheless, unless it left bytes unread.
func (c *Conn) Pause() { c.paused = true }

// Resume ends Pause. Data is called in a later batch.
func (c *Conn) Resume() {
	if c.paused {
		c.paused = false
		c.resumed()
	}
}

// Paused says whether Pause is in force.
func (c *Conn) Paused() bool { return c.paused }

// CloseAfterFlush stops reading and closes the connection once its output is written, or the peer has taken none of it for FlushTimeout.
func (c *Conn) CloseAfterFlush() {
	if c.closed || c.closing {
		return
	}
	c.closing = true
	c.setDeadline(c.Backlog() + c.sock.unread())
	c.loop.lingering = append(c.loop.lingering, c)
	c.Dirty()
}

func (c *Conn) setDeadline(untaken int) {
	c.deadline, c.untaken = c.loop.mono+FlushTimeout, untaken
}

// lingers reports whether a peer gets more time to take its last bytes. A slow peer does, as long as it reads. The time
// begins when there is something to take, because output may be held for longer than FlushTimeout.
func (c *Conn) lingers() bool {
	if c.held && c.sent >= c.free() && (c.lent == nil || !c.blocked) {
		c.setDeadline(c.Backlog() + c.sock.unread())
		return true
	}
	if c.loop.mono < c.deadline {
		return true
	}
	now := c.Backlog() + c.sock.unread()
	if now >= c.untaken {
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

// Closed says whether the connection is closed, or about to be without more callbacks than Close.
func (c *Conn) Closed() bool { return c.closed }

// IsUnix says whether this is a unix socket. It may be called from any goroutine.
func (c *Conn) IsUnix() bool { return c.isUnix }

// RemoteAddr returns the peer's "host:port", and for a unix socket, whose peers have no address, the path that it
// connected to with ":0" appended, as Redis shows it. It may be called from any goroutine and costs an allocation.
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

// Side reports whether the connection was accepted at an address of [Group.ListenSide].
func (c *Conn) Side() bool { return c.ln != nil && c.ln.side }

// FD returns the number of the descriptor, as shown to users; -1 where there is none.
func (c *Conn) FD() int { return c.sock.number() }

func (c *Conn) unixAddr() string {
	if c.ln != nil {
		return c.ln.path + ":0"
	}
	return "unix:0"
}

// reads says whether Data may be called.
func (c *Conn) reads() bool { return !c.paused && !c.closing && !c.eof && !c.closed }

// deliver hands bytes to the handler. During the call, Out has a buffer from the pool, so that handlers need not care
// where the memory for a reply comes from.
func (c *Conn) deliver(p []byte) {
	pool := &c.loop.pool
	if cap(c.Out) == 0 {
		c.Out = pool.lend(c.usual)
	}
	c.handler.Data(c, p)
	if len(c.Out) == 0 {
		pool.put(c.Out)
		c.Out = nil
	}
}

// written is called when the last byte of Out is: the buffer goes back to the pool.
func (c *Conn) written() {
	pool := &c.loop.pool
	c.usual.note(len(c.Out))
	pool.put(c.Out)
	c.base += int64(len(c.Out))
	c.Out, c.sent = nil, 0
}

// ended notes that the peer sends no more, and reports whether the connection stays open for what the handler still has to
// send.
func (c *Conn) ended() bool {
	c.eof = true
	e, ok := c.handler.(Ender)
	c.stays = ok && e.Ended(c)
	return c.stays
}

// drained tells the handler that a backlog is gone.
func (c *Conn) drained() {
	c.tells = false
	if c.handler != nil && !c.closed && !c.closing && (!c.eof || c.stays) {
		c.handler.Drained(c)
	}
}

// addrPortOf splits a net.Addr into what a Conn keeps of it.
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

// addrString is a.String(), also where there is no address.
func addrString(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}
