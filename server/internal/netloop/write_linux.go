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
	// maxWritePerBatch limits the bytes written to one client per batch. They delay other clients by about 50 us.
	writeTurn = 256 << 10

	// compactRatio is the ratio of written to unwritten bytes at which Out is compacted.
	moveFrom = 4
)

// flush makes one attempt to write the output that is not held. epoll triggers the write of any remainder.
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

// WriteOnPanic makes a best-effort write of the output and p before a panic ends the process; c is unusable afterwards.
// It does nothing if output is held, because nothing after a hold may be sent.
func (c *Conn) LastWords(p []byte) {
	if !c.closed && c.lent == nil && c.free() == len(c.Out) {
		_, _ = rawSend(c.sock.fd, append(c.Out[c.sent:], p...))
	}
}

// nextWrite returns the part of Out to write now.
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

// writeQuota returns how many bytes may be written now. Adopted connections and final writes have no limit.
func (c *Conn) turn() int {
	if c.ln == nil || c.loop.stopping || c.eof && !c.stays {
		return math.MaxInt
	}
	return writeTurn
}

// checkWrite closes the connection on a fatal write error, and returns n.
func (c *Conn) sends(n int, errno syscall.Errno) int {
	if errno != 0 && errno != unix.EAGAIN && errno != unix.EINTR && errno != unix.ENOBUFS {
		c.Close(os.NewSyscallError("write", errno))
	}
	return n
}

// wrote handles the result of writing nextWrite.
func (c *Conn) wrote(n int, errno syscall.Errno) {
	c.sent += c.sends(n, errno)
	// A short write means a full socket buffer or an exhausted quota. Either way, wait for EPOLLOUT.
	c.blocked = c.sent < c.free()
}

// flushed updates the connection's state after a write. grown means that output may have been added since the last one.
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
			c.loop.postAlways(func() { // yield between the pieces of a long stream
				if c.tells && c.Backlog() == 0 { // otherwise the next flush posts again
					c.drained()
				}
			})
		}
	case grown && c.sent >= readBufferSize && c.sent >= moveFrom*(len(c.Out)-c.sent):
		// Compacting only a small remainder keeps the total copying far cheaper than the writes. A single large reply
		// is never moved.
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

// WriteZeroCopy appends buf to the output, and releases it once it is written or c is closed. It replaces Out.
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

// flushZeroCopy writes one quota of the zero-copy queue, and reports whether the queue is now empty.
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
			c.blocked = true // wait for EPOLLOUT
			return false
		}
	}
	c.lent = nil
	return true
}
