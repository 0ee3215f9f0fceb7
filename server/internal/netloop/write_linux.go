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
	maxWritePerBatch = 256 << 10

	// compactRatio is the ratio of written to unwritten bytes at which Out is compacted.
	compactRatio = 4
)

// flush makes one attempt to write the output that is not held. epoll triggers the write of any remainder.
func (c *Conn) flush() {
	c.write()
	c.flushed(true)
}

func (c *Conn) write() {
	if c.zeroCopy != nil && (c.blocked || !c.flushZeroCopy()) {
		return
	}
	if p := c.nextWrite(); len(p) > 0 {
		c.wrote(c.send(p))
	}
}

// send writes the next bytes of output without blocking, and returns how many count as written.
func (c *Conn) send(p []byte) (n int, errno syscall.Errno) {
	if !c.IsTLS() {
		return rawSend(c.sock.fd, p)
	}
	n, errno, err := c.sock.tls.send(c.sock.fd, &c.loop.pool, p)
	if err != nil {
		c.Close(err)
	}
	return n, errno
}

// TryWriteFrom lets another loop write to the socket, which saves waking c's loop. It never blocks, and returns how
// many bytes count as written; Produced and Written exclude them. The rest of p must be c's next output, whose write
// also reports any error. The caller must ensure that, throughout the call, c has no backlog and no other writer, and
// that its handler's Close has not returned.
func (c *Conn) TryWriteFrom(from *Loop, p []byte) int {
	if c.IsTLS() {
		return c.sock.tls.trySend(c.sock.fd, &from.pool, p)
	}
	n, _ := rawSend(c.sock.fd, p)
	return n
}

// WriteOnPanic makes a best-effort write of the output and p before a panic ends the process; c is unusable afterwards.
// It does nothing if output is held, because nothing after a hold may be sent.
func (c *Conn) WriteOnPanic(p []byte) {
	if !c.closed && c.zeroCopy == nil && c.writableLen() == len(c.Out) {
		_, _ = c.send(append(c.Out[c.sent:], p...))
	}
}

// nextWrite returns the part of Out to write now.
func (c *Conn) nextWrite() []byte {
	end := c.writableLen()
	if c.blocked || c.sent >= end || c.zeroCopy != nil {
		return nil
	}
	if end-c.sent > maxWritePerBatch {
		end = c.sent + min(end-c.sent, c.writeQuota())
	}
	return c.Out[c.sent:end]
}

// writeQuota returns how many bytes may be written now. Adopted connections and final writes have no limit.
func (c *Conn) writeQuota() int {
	if c.ln == nil || c.loop.stopping || c.eof && !c.keepOpen {
		return math.MaxInt
	}
	return maxWritePerBatch
}

// checkWrite handles a fatal write error, and returns n.
func (c *Conn) checkWrite(n int, errno syscall.Errno) int {
	if errno != 0 && errno != unix.EAGAIN && errno != unix.EINTR && errno != unix.ENOBUFS {
		c.fail(os.NewSyscallError("write", errno))
	}
	return n
}

// wrote handles the result of writing nextWrite.
func (c *Conn) wrote(n int, errno syscall.Errno) {
	c.sent += c.checkWrite(n, errno)
	// A short write means a full socket buffer or an exhausted quota. Either way, wait for EPOLLOUT.
	c.blocked = c.sent < c.writableLen()
}

// flushed updates the connection's state after a write. grown means that output may have been added since the last one.
func (c *Conn) flushed(grown bool) {
	switch {
	case c.closed:
		return
	case c.zeroCopy != nil:
	case c.sent == len(c.Out):
		c.recycleOut()
		if c.closing {
			if c.sock.discardInput(c.loop.poll.buf); !c.loop.linger || c.ln == nil || c.sock.unacked() == 0 {
				c.Close(nil)
			}
			return
		}
		if c.notifyDrained {
			c.loop.postAlways(func() { // yield between the pieces of a long stream
				if c.notifyDrained && c.Backlog() == 0 { // otherwise the next flush posts again
					c.drained()
				}
			})
		}
	case grown && c.sent >= readBufferSize && c.sent >= compactRatio*(len(c.Out)-c.sent):
		// Compacting only a small remainder keeps the total copying far cheaper than the writes. A single large reply
		// is never moved.
		c.base += int64(c.sent)
		c.Out = c.Out[:longcopy.Copy(c.Out, c.Out[c.sent:])]
		c.sent = 0
	}
	switch {
	case c.eof && !c.keepOpen:
		c.Close(io.EOF)
	case c.blocked:
		c.updateInterest()
	}
}

// WriteZeroCopy appends buf to the output, and releases it once it is written or c is closed. It replaces Out.
func (c *Conn) WriteZeroCopy(buf *longcopy.Borrowed) {
	if c.closed {
		buf.Release()
		return
	}
	c.seal()
	c.queue(buf, buf.OwnLen())
	c.Dirty()
}

// seal moves Out to the queue, so that further output begins a new buffer.
func (c *Conn) seal() {
	out := c.Out
	c.base += int64(c.sent)
	c.queue(&longcopy.Borrowed{Parts: [][]byte{out[c.sent:]}, Release: func() { c.loop.pool.Put(out) }}, cap(out))
	c.Out, c.sent = nil, 0
}

func (c *Conn) queue(buf *longcopy.Borrowed, own int) {
	if c.zeroCopy == nil {
		c.zeroCopy = new(zeroCopyQueue)
	}
	q, n := c.zeroCopy, buf.Len()
	q.bufs, q.bytes, q.own = append(q.bufs, queuedBuffer{buf, own}), q.bytes+n, q.own+own
	c.base += int64(n)
}

// flushZeroCopy writes one quota of the zero-copy queue, and reports whether the queue is now empty.
func (c *Conn) flushZeroCopy() (all bool) {
	q := c.zeroCopy
	for quota := c.writeQuota(); len(q.bufs) > 0; {
		buf := q.bufs[0]
		if len(buf.Parts) == 0 {
			buf.Release()
			q.bufs[0], q.bufs, q.own = queuedBuffer{}, q.bufs[1:], q.own-buf.own
			continue
		}
		p := buf.Parts[0]
		if len(p) == 0 {
			buf.Parts = buf.Parts[1:]
			continue
		}
		some := min(len(p), quota)
		if c.held {
			if c.heldFrom <= c.Written() {
				return false
			}
			some = int(min(int64(some), c.heldFrom-c.Written()))
		}
		n := 0
		if some > 0 {
			n = c.checkWrite(c.send(p[:some]))
		}
		buf.Parts[0], q.bytes, quota = p[n:], q.bytes-n, quota-n
		if n < some || some == 0 {
			c.blocked = true // wait for EPOLLOUT
			return false
		}
	}
	c.zeroCopy = nil
	return true
}
