//go:build linux && !front_portable

package netloop

import (
	"io"
	"math"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/ringcache/ringcache/internal/longcopy"
)

const (
	// writeTurn is how many bytes are written to a client in one batch, at most: others wait for some 50 us.
	writeTurn = 256 << 10

	// moveFrom is how many times as long as the rest that is written of an output must be, when the rest is moved to the front.
	moveFrom = 4
)

// flush writes the output that is not held, once, and waits for the peer if it does not take all of it.
func (c *Conn) flush() {
	c.write()
	c.flushed(true)
}

func (c *Conn) write() {
	if c.lent != nil && (c.blocked || !c.writeLent()) {
		return
	}
	if p := c.due(); len(p) > 0 {
		c.wrote(rawSend(c.sock.fd, p))
	}
}

// LastWords writes p after the output, as far as the peer takes it at once. It is for a process that ends because of a
// panic, and nothing else works on the connection afterwards. It does nothing if output is held, because neither that nor
// anything after it may leave.
func (c *Conn) LastWords(p []byte) {
	if !c.closed && c.lent == nil && c.free() == len(c.Out) {
		_, _ = rawSend(c.sock.fd, append(c.Out[c.sent:], p...))
	}
}

// due is what is to be written now of Out.
func (c *Conn) due() []byte {
	end := c.free()
	if c.blocked || c.sent >= end || c.lent != nil {
		return nil
	}
	if end-c.sent > writeTurn {
		end = c.sent + min(end-c.sent, c.turn())
	}
	return c.Out[c.sent:end]
}

// turn is how many bytes may be written now. A client gets a long output in turns, unless there will be no next batch for its connection.
func (c *Conn) turn() int {
	if c.ln == nil || c.loop.stopping || c.eof && !c.stays {
		return math.MaxInt
	}
	return writeTurn
}

// sends takes the result of a write, and returns how many bytes that were.
func (c *Conn) sends(n int, errno syscall.Errno) int {
	if errno != 0 && errno != unix.EAGAIN && errno != unix.EINTR && errno != unix.ENOBUFS {
		c.Close(os.NewSyscallError("write", errno))
	}
	return n
}

// wrote takes the result of writing what was due.
func (c *Conn) wrote(n int, errno syscall.Errno) {
	c.sent += c.sends(n, errno)
	// Less than all means that the socket's buffer is full, or that the turn is over. epoll says when to go on.
	c.blocked = c.sent < c.free()
}

// flushed looks after the connection once its output was written, as far as the peer takes it. grown: it may have got more since the last time.
func (c *Conn) flushed(grown bool) {
	switch {
	case c.closed:
		return
	case c.lent != nil:
	case c.sent == len(c.Out):
		c.written()
		if c.closing {
			if c.discardInput(); !c.loop.linger || c.ln == nil || c.sock.unread() == 0 {
				c.Close(nil)
			}
			return
		}
		if c.tells {
			c.loop.postAlways(func() { // others get their turn between the pieces of a long stream
				if c.tells && c.Backlog() == 0 { // else this comes again when the rest is written
					c.drained()
				}
			})
		}
	case grown && c.sent >= readBufferSize && c.sent >= moveFrom*(len(c.Out)-c.sent):
		// Moving the rest to the front only once it is a small part keeps the cost of all moves together far below
		// the cost of the writes. One long reply, behind which nothing comes, is not moved at all.
		c.base += int64(c.sent)
		c.Out = c.Out[:longcopy.Copy(c.Out, c.Out[c.sent:])]
		c.sent = 0
	}
	switch {
	case c.eof && !c.stays:
		c.Close(io.EOF)
	case c.blocked:
		c.want()
	}
}

// Lend adds long bytes to the output without copying them, and ends the loan when they are written or the connection is closed. It moves Out, as Reserve may.
func (c *Conn) Lend(loan *longcopy.Loan) {
	if c.closed {
		loan.End()
		return
	}
	if c.lent == nil {
		c.lent = new(lent)
	}
	out := c.Out
	c.base += int64(c.sent)
	for _, l := range []*longcopy.Loan{{Parts: [][]byte{out[c.sent:]}, End: func() { c.loop.pool.put(out) }}, loan} {
		c.lent.loans = append(c.lent.loans, l)
		c.lent.bytes += l.Len()
		c.base += int64(l.Len())
	}
	c.Out, c.sent = nil, 0
	c.Dirty()
}

// writeLent writes a turn of what is lent, and reports whether that was all of it.
func (c *Conn) writeLent() (all bool) {
	q := c.lent
	for turn := c.turn(); len(q.loans) > 0; {
		loan := q.loans[0]
		if len(loan.Parts) == 0 {
			loan.End()
			q.loans[0], q.loans = nil, q.loans[1:]
			continue
		}
		p := loan.Parts[0]
		if len(p) == 0 {
			loan.Parts = loan.Parts[1:]
			continue
		}
		some := min(len(p), turn)
		if c.held {
			if c.heldFrom <= c.Written() {
				return false
			}
			some = int(min(int64(some), c.heldFrom-c.Written()))
		}
		n := 0
		if some > 0 {
			n = c.sends(rawSend(c.sock.fd, p[:some]))
		}
		loan.Parts[0], q.bytes, turn = p[n:], q.bytes-n, turn-n
		if n < some || some == 0 {
			c.blocked = true // epoll says when to go on
			return false
		}
	}
	c.lent = nil
	return true
}
