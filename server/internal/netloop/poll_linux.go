//go:build linux && !front_portable

package netloop

import (
	"encoding/binary"
	"io"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Each loop has one epoll set. It is level-triggered, because a batch reads a connection only once, and would otherwise
// have to remember which ones have more input.
//
// The frequent calls (recv, send, epoll_wait) are raw system calls that bypass Go's scheduler. Ordinary ones have
// overhead, let the scheduler take the loop's P, and keep sysmon waking every 20 us, a tenth of a busy cluster's CPU.
//
// So a busy loop first waits for rawWaitTimeout in a raw call, which a preemption signal can interrupt. Longer waits go
// through the scheduler. So do all waits of an idle loop, or if the loops would occupy every P, as in tests.
//
// Rejected: sched_yield before each wait, and SCHED_BATCH. Both raise throughput a little on saturated CPUs, but worsen
// tail latency. To make that trade, start the node with "chrt --batch 0".

// Portable reports whether the portable transport is compiled in. The epoll transport serves only real sockets.
const Portable = false

const (
	wakeEvent        = -1 // EpollEvent.Fd of the eventfd
	lowPriorityEvent = -2 // EpollEvent.Fd of the lowPrioritySet
	listenEvent      = -3 // EpollEvent.Fd of the first listener; later ones count down. Values >= 0 are Conn.slot.

	writableEvents = unix.EPOLLOUT | unix.EPOLLERR | unix.EPOLLHUP
	goneEvents     = unix.EPOLLERR | unix.EPOLLHUP

	// longReads is the number of reads per batch under Conn.ReadLong. They delay other connections by about 50 us.
	longReads = 4

	// discardReads limits the reads that drain input before a graceful close. Unread input causes a TCP reset, which on
	// some systems discards the last reply, often the error that explains the close.
	discardReads = 4
)

// poller is a loop's epoll set and its I/O buffers.
type poller struct {
	epoll int
	event int // eventfd; edge-triggered, so it is written and never read

	rawWait     rawWait
	moderator   moderator
	sleep       sleeper
	ready       int // events[:ready] are to be dispatched
	events      [eventsPerBatch]unix.EpollEvent
	buf         []byte // the shared read buffer
	batch       batchIO
	lowPriority lowPrioritySet
	tls         tlsLoop
	hasInput    bool // input that has left its socket awaits the next batch

	watch watchState

	throttled []int // listeners removed from the set until the next tick, after a failed accept
}

func (p *poller) open() (err error) {
	if p.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	if err = p.sleep.open(p.epoll); err != nil {
		unix.Close(p.epoll)
		return err
	}
	if p.event, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK); err != nil {
		unix.Close(p.epoll)
		return os.NewSyscallError("eventfd", err)
	}
	ev := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: wakeEvent}
	if err = unix.EpollCtl(p.epoll, unix.EPOLL_CTL_ADD, p.event, &ev); err != nil {
		p.close()
		return os.NewSyscallError("epoll_ctl", err)
	}
	if err = p.lowPriority.open(p.epoll); err != nil {
		p.close()
		return err
	}
	p.buf = make([]byte, readBufferSize)
	p.batch.open()
	return nil
}

// lastWrites makes a final attempt to write blocked output at shutdown.
func (p *poller) lastWrites(l *Loop) {
	l.Each(func(c *Conn) {
		if c.blocked {
			c.blocked = false
			c.write()
		}
	})
}

func (p *poller) close() {
	p.batch.close()
	p.lowPriority.close()
	p.sleep.close()
	unix.Close(p.event)
	unix.Close(p.epoll)
}

// start locks the loop's goroutine to its thread, and returns the function that undoes that.
func (p *poller) start() (release func()) {
	running.Add(1)
	runtime.LockOSThread()
	setTimerSlack(timerSlack)
	return func() {
		setTimerSlack(0)
		runtime.UnlockOSThread()
		running.Add(-1)
	}
}

// running counts the loops of this process.
var running atomic.Int32

// wake interrupts wait from another thread. The eventfd's 64-bit counter never overflows.
func (p *poller) wake() {
	if p.moderator.interrupt() {
		return
	}
	var one [8]byte
	binary.NativeEndian.PutUint64(one[:], 1)
	_, _ = unix.Write(p.event, one[:])
}

// wait collects events, for at most the given time.
func (p *poller) wait(l *Loop, timeout time.Duration) {
	raw := min(timeout, p.rawWait.next(l.mono))
	if timeout == 0 {
		p.ready = rawEpollWait(p.epoll, p.events[:], 0)
		return
	}
	l.asleep.Store(true)
	if p.moderator.interval > 0 && raw > 0 {
		p.moderator.pause(l)
	}
	if l.posted.Load() == 0 { // checked after setting asleep, so no wake-up is lost
		p.ready = rawEpollWait(p.epoll, p.events[:], millis(raw))
		p.rawWait.timedOut = p.ready == 0
		if p.ready == 0 && timeout > raw && l.posted.Load() == 0 {
			p.ready = p.sleep.wait(p.events[:], timeout-raw)
		}
	} else { // frequent posts would otherwise end every pause, and starve the connections
		p.ready = rawEpollWait(p.epoll, p.events[:], 0)
	}
	l.asleep.Store(false)
	p.sleep.count(p.ready)
}

func (p *poller) noEvents() bool { return p.ready == 0 }
func (p *poller) pending() bool  { return p.hasInput }

// dispatch handles the events of a batch.
func (p *poller) dispatch(l *Loop) {
	p.watch.begin(l, p.events[:p.ready])
	p.moderator.adjust(l.mono)
	p.hasInput = false
	p.batch.deliverKept()
	if len(p.tls.ready) > 0 {
		p.tls.deliverBuffered()
	}
	p.serve(l, p.events[:p.ready])
	p.watch.end()
	if p.lowPriority.ready {
		p.serve(l, p.lowPriority.next(p.events[:], p.ready))
	}
	p.ready = 0
}

func (p *poller) serve(l *Loop, all []unix.EpollEvent) {
	for from := 0; from < len(all); from += readsPerCall {
		events := all[from:min(from+readsPerCall, len(all))]
		p.readBatch(l, events)
		for i := range events {
			ev := &events[i]
			switch {
			case ev.Fd == wakeEvent:
			case ev.Fd == lowPriorityEvent:
				p.lowPriority.ready = true
			case ev.Fd <= listenEvent:
				p.acceptReady(l, int(listenEvent-ev.Fd))
			default:
				if c := l.connOf(ev); c != nil {
					if c.ln != nil {
						p.moderator.count(c.slot)
					}
					c.handleEvent(ev.Events, i)
				}
			}
		}
	}
}

// connOf returns the open connection that an event belongs to, or nil.
func (l *Loop) connOf(ev *unix.EpollEvent) *Conn {
	if ev.Fd < 0 || int(ev.Fd) >= len(l.conns) {
		return nil
	}
	// The generation should always match, because descriptors are closed only after a batch's events. It is checked
	// anyway, since mixing up two clients' data would be severe.
	if c := l.conns[ev.Fd]; c != nil && c.generation == uint32(ev.Pad) && !c.closed {
		return c
	}
	return nil
}

// tick re-enables throttled listeners, and checks whether the loops leave a P for other goroutines.
func (p *poller) tick(l *Loop) {
	p.rawWait.allowed = runtime.GOMAXPROCS(0) > int(running.Load())
	p.sleep.tick()
	still := p.throttled[:0]
	for _, index := range p.throttled {
		ln := (*l.group.listeners.Load())[index]
		if err := p.listen(ln, index); err != nil {
			l.group.acceptFailed(ln, err)
			still = append(still, index)
		}
	}
	p.throttled = still
}

// sock is the descriptor of a Conn.
type sock struct {
	tls       *tlsState // nil for plaintext
	onRelease func()    // see Revocable; may be nil

	fd          int32
	interest    uint32 // the requested epoll events; 0 = not registered
	lowPriority bool   // registered in poller.lowPriority
	halfClosed  bool   // EPOLLRDHUP was seen, and is no longer requested
	hungUp      bool   // EPOLLHUP was seen on a unix socket
	gone        bool   // fd is closed

	host                uint8 // hash of the remote IP address; see hostBit
	watched, inWatchSet bool  // Conn.Watch is on; the descriptor is currently in the watchSet
}

func (s *sock) inFlight() int { return 0 }
func (s *sock) number() int   { return int(s.fd) }

// unacked returns the number of written bytes that the peer has not acknowledged.
func (s *sock) unacked() int {
	n, err := unix.IoctlGetInt(int(s.fd), unix.SIOCOUTQ)
	if err != nil {
		return 0
	}
	return n
}

func (s *sock) discard() { unix.Close(int(s.fd)) }

func (s *sock) localAddr() string {
	if s.gone {
		return ""
	}
	sa, err := unix.Getsockname(int(s.fd))
	if err != nil {
		return ""
	}
	return addrPortOfSockaddr(sa).String()
}

// register puts the connection into its loop's epoll set.
func (c *Conn) register() error {
	c.sock.host = hostBit(c.RemoteIP())
	c.scheduleBuffered()
	return c.control(unix.EPOLL_CTL_ADD, unix.EPOLLIN)
}

// release removes the descriptor from epoll and closes it. Closing alone would not stop events while a child process
// has a duplicate, between fork and exec.
func (c *Conn) release() {
	if c.sock.interest != 0 {
		_ = unix.EpollCtl(c.epollSet(), unix.EPOLL_CTL_DEL, int(c.sock.fd), nil) // it is in the set: this cannot fail
	}
	c.syncWatch(0)
	if c.IsTLS() {
		c.releaseTLS()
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
		if err := c.control(unix.EPOLL_CTL_MOD, events); err != nil {
			c.Close(err)
		}
	}
}

func (c *Conn) control(op int, events uint32) error {
	ev := unix.EpollEvent{Events: events, Fd: c.slot, Pad: int32(c.generation)}
	if err := unix.EpollCtl(c.epollSet(), op, int(c.sock.fd), &ev); err != nil {
		return os.NewSyscallError("epoll_ctl", err)
	}
	c.sock.interest = events
	c.syncWatch(events)
	return nil
}

// resumed completes Resume. Pause changes the epoll mask only once input arrives, so short pauses cost no system call.
func (c *Conn) resumed() {
	c.updateInterest()
	c.loop.poll.batch.resumed(c)
	c.scheduleBuffered()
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
		c.fail(c.failure())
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

// limitRead truncates buf under ReadShort, and for reading ahead.
func (c *Conn) limitRead(buf []byte) []byte {
	switch {
	case c.short:
		return buf[:ShortRead]
	case c.paused:
		return buf[:tlsReadAhead]
	}
	return buf
}

// received handles the result of a read.
func (c *Conn) received(buf []byte, n int, errno syscall.Errno) {
	switch {
	case c.IsTLS() && errno == 0:
		c.receivedRecords(buf[:n])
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

// failure returns the socket's pending error, or io.EOF.
func (c *Conn) failure() error {
	errno, err := unix.GetsockoptInt(int(c.sock.fd), unix.SOL_SOCKET, unix.SO_ERROR)
	if err == nil && errno != 0 {
		return os.NewSyscallError("read", syscall.Errno(errno))
	}
	return io.EOF
}

func (c *Conn) discardInput() {
	for range discardReads {
		if n, _ := rawRecv(c.sock.fd, c.loop.poll.buf); n < readBufferSize {
			return
		}
	}
}
