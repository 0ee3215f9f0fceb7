//go:build linux && !front_portable

package netloop

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// How a connection asks for epoll events, and handles them.

// longReads is the number of reads per batch under Conn.ReadLong. They delay other connections by about 50 us.
const longReads = 4

// register puts the connection into its loop's epoll set.
func (c *Conn) register() error {
	c.sock.host = hostBit(c.RemoteIP())
	c.loop.poll.tls.schedule(c)
	return c.loop.poll.control(c, unix.EPOLL_CTL_ADD, unix.EPOLLIN)
}

// release removes the descriptor from epoll and closes it. Closing alone would not stop events while a child process
// has a duplicate, between fork and exec.
func (c *Conn) release() {
	c.loop.poll.remove(&c.sock)
	c.loop.poll.watch.sync(c, 0)
	if t := c.sock.tls; t != nil {
		if c.Backlog() == 0 { // close_notify would make dropped output look complete
			t.CloseNotify()
			t.sendControl(c.sock.fd, &c.loop.pool)
		}
		t.release(&c.loop.pool)
	}
	c.sock.gone = true
	unix.Close(int(c.sock.fd))
}

// updateInterest makes the epoll event mask match the connection's state.
func (c *Conn) updateInterest() {
	var events uint32
	switch {
	case c.canRead() || c.readsAhead():
		events = unix.EPOLLIN
	case !c.sock.halfClosed && !c.closing && !c.eof:
		events = unix.EPOLLRDHUP
	}
	if c.blocked {
		events |= unix.EPOLLOUT
	}
	if events == 0 {
		events = goneEvents // epoll reports these anyway, but an interest of 0 would mean "not registered"
	}
	if (c.sock.hungUp || c.reset) && !c.canRead() {
		events |= unix.EPOLLET // a level-triggered EPOLLHUP would fire forever
	}
	if !c.closed && events != c.sock.interest {
		if err := c.loop.poll.control(c, unix.EPOLL_CTL_MOD, events); err != nil {
			c.Close(err)
		}
	}
}

// resumed completes Resume. Pause changes the epoll mask only once input arrives, so short pauses cost no system call.
func (c *Conn) resumed() {
	c.updateInterest()
	c.loop.poll.batch.resumed(c)
	c.loop.poll.tls.schedule(c)
}

// handleEvent handles one epoll event. at is its index in the batched read.
func (c *Conn) handleEvent(events uint32, at int) {
	if c.blocked && events&writableEvents != 0 {
		c.blocked = false
		c.write()
		c.flushed(false)
		if !c.blocked && !c.closed {
			c.drained()
		}
		c.updateInterest()
	}
	switch {
	case c.closed:
	case c.canRead() || c.readsAhead():
		// Read on a hangup too, because earlier input may remain.
		if readable(events) && (c.readsAhead() || !c.loop.poll.batch.keeps(c)) {
			c.read(at)
		}
	case c.loop.poll.batch.keep(c, at):
	case events&goneEvents != 0 && !c.isUnixHangup(events):
		c.fail(c.sock.failure())
		c.updateInterest()
	default:
		if events&unix.EPOLLRDHUP != 0 {
			c.handleHalfClose()
		}
		c.updateInterest() // turns off the EPOLLIN that caused this event
	}
}

// isUnixHangup reports whether the peer closed a unix socket cleanly. epoll reports that like a broken TCP connection,
// but the remaining input must still be read, as after a half-close.
func (c *Conn) isUnixHangup(events uint32) bool {
	if !c.isUnix || events&unix.EPOLLERR != 0 {
		return false
	}
	c.sock.hungUp = true
	return true
}

func readable(events uint32) bool { return events&^unix.EPOLLOUT != 0 }

// read delivers the result of the batched read, and reads directly if there was none or it filled its buffer.
func (c *Conn) read(at int) {
	if buf, n, errno, done := c.loop.poll.batch.result(at); done {
		c.received(buf, n, errno)
		if n < len(buf) || !c.canRead() || c.sock.tls.buffered() {
			return
		}
	}
	for reads := 1; ; reads++ {
		buf := c.limitRead(c.loop.poll.buf)
		n, errno := rawRecv(c.sock.fd, buf)
		c.received(buf, n, errno)
		if !c.long || reads == longReads || n < len(buf) || !c.canRead() || c.sock.tls.buffered() {
			return
		}
	}
}

// limitRead truncates buf under ReadShort and LimitReads, and for reading ahead.
func (c *Conn) limitRead(buf []byte) []byte {
	switch {
	case c.short:
		return buf[:ShortRead]
	case c.paused:
		return buf[:tlsReadAhead]
	case c.loop.limitReads && !c.long && c.ln != nil:
		return buf[:limitedRead]
	}
	return buf
}

// received handles the result of a read.
func (c *Conn) received(buf []byte, n int, errno syscall.Errno) {
	switch {
	case c.IsTLS() && errno == 0:
		c.loop.poll.tls.received(c, buf[:n])
	case n > 0:
		c.deliver(buf[:n])
	case errno == unix.EAGAIN || errno == unix.EINTR:
	case errno != 0:
		c.fail(os.NewSyscallError("read", errno)) // if c stays open, the next read finds EOF
	default:
		c.handleEOF()
	}
}

// handleEOF handles the end of input. Unless the handler keeps it open, the connection closes after one last write.
func (c *Conn) handleEOF() {
	if c.notifyEOF() {
		c.updateInterest()
	}
	c.Dirty()
}

// handleHalfClose handles EPOLLRDHUP while reading is paused. Without unread input, that is an immediate EOF.
func (c *Conn) handleHalfClose() {
	var b [1]byte
	n, _, err := unix.Recvfrom(int(c.sock.fd), b[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
	if n == 0 && err == nil && !c.loop.poll.batch.keeps(c) {
		c.handleEOF()
		return
	}
	c.notifyHalfClose()
}

// hasUnread reports whether input has arrived that the handler has not got. Linux keeps it readable after a reset.
func (c *Conn) hasUnread() bool {
	n, err := unix.IoctlGetInt(int(c.sock.fd), unix.SIOCINQ)
	return !c.eof && (err == nil && n > 0 || c.loop.poll.batch.keeps(c))
}

// notifyHalfClose tells the handler, once, that the unread input is the last.
func (c *Conn) notifyHalfClose() {
	if c.sock.halfClosed || c.eof {
		return
	}
	c.sock.halfClosed = true
	if h, ok := c.handler.(HalfCloseHandler); ok {
		h.OnHalfClose(c)
	}
}
