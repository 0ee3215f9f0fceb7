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

// Linux: one epoll set for each loop. It is level-triggered, because a batch reads from a connection only once and leaves
// the rest for the next batch; with edges, the loop would have to remember which connections have more. All reads of a
// batch are done together, and so are all writes: see many_linux.go.
//
// The frequent calls (recv, send, epoll_wait) do not go through Go's scheduler. To tell it costs time before and after
// each call, and lets it give the loop's processor to another thread. Worse, as long as it finds processors to take from
// system calls, its monitor thread wakes every 20 us, which was a tenth of the cost of a busy cluster.
//
// So a loop under load first waits for quietWait without telling the scheduler, because something comes in that time. A
// signal ends such a wait if the scheduler wants to stop all threads. A longer wait tells the scheduler, and so does every
// wait of an idle loop, which holds no processor then: see quiet. If the loops of the process would use all processors, as
// in tests with several nodes, every wait tells it, too.
//
// Rejected: to yield the processor before each wait (sched_yield), and threads that do not interrupt others (SCHED_BATCH). Both answer some more requests where
// all processors are busy, but the slowest replies take longer. Whoever prefers that can start a node with "chrt --batch 0".

// Portable reports whether the portable transport is compiled in. This one serves only the system's sockets.
const Portable = false

const (
	wakeEvent   = -1 // EpollEvent.Fd of the eventfd
	asideEvent  = -2 // that of the set of connections that are served behind others; see aside_linux.go
	listenEvent = -3 // that of the first listener; the next ones have smaller values. All others are Conn.slot.

	writableEvents = unix.EPOLLOUT | unix.EPOLLERR | unix.EPOLLHUP
	goneEvents     = unix.EPOLLERR | unix.EPOLLHUP

	// longReads is how many reads of readBufferSize a batch makes of a connection with something long on its way: others wait for some 50 us.
	longReads = 4

	// discardReads bounds what is thrown away of a peer's unread bytes before a polite close, in reads of
	// readBufferSize. With unread bytes the kernel would send a reset, and on some systems a reset overtakes the last
	// reply, commonly the error that says why the connection is closed.
	discardReads = 4
)

// poller is a loop's epoll set and what it has to say.
type poller struct {
	epoll int
	event int // eventfd; edge-triggered, so it is written and never read

	quiet  quiet
	sleep  sleeper
	ready  int // events[:ready] are to be dispatched
	events [eventsPerBatch]unix.EpollEvent
	buf    []byte // the shared read buffer
	many   many
	aside  aside

	watching watching

	throttled []int // listeners out of the set until the next tick, as accepting from them failed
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
	if err = p.aside.open(p.epoll); err != nil {
		p.close()
		return err
	}
	p.buf = make([]byte, readBufferSize)
	p.many.open()
	return nil
}

// lastWrites gives peers what they take of outputs that were waiting for their next turn.
func (p *poller) lastWrites(l *Loop) {
	l.Each(func(c *Conn) {
		if c.blocked {
			c.blocked = false
			c.write()
		}
	})
}

func (p *poller) close() {
	p.many.close()
	p.aside.close()
	p.sleep.close()
	unix.Close(p.event)
	unix.Close(p.epoll)
}

// start prepares the loop's goroutine and returns what ends it.
func (p *poller) start() (release func()) {
	running.Add(1)
	runtime.LockOSThread()
	return func() {
		runtime.UnlockOSThread()
		running.Add(-1)
	}
}

// running counts the loops of this process.
var running atomic.Int32

// wake ends the wait of another thread. The eventfd's counter never overflows: it counts to 2^64.
func (p *poller) wake() {
	var one [8]byte
	binary.NativeEndian.PutUint64(one[:], 1)
	_, _ = unix.Write(p.event, one[:])
}

// wait collects events, for at most the given time.
func (p *poller) wait(l *Loop, patience time.Duration) {
	quiet := min(patience, p.quiet.next(l.mono))
	if patience == 0 {
		p.ready = rawEpollWait(p.epoll, p.events[:], 0)
		return
	}
	l.asleep.Store(true)
	if l.posted.Load() == 0 { // looked at after saying that we sleep: a post from here on wakes us
		p.ready = rawEpollWait(p.epoll, p.events[:], millis(quiet))
		p.quiet.vain = p.ready == 0
		if p.ready == 0 && patience > quiet && l.posted.Load() == 0 {
			p.ready = p.sleep.wait(p.events[:], patience-quiet)
		}
	}
	l.asleep.Store(false)
	p.sleep.count(p.ready)
}

// idle says whether wait found no events.
func (p *poller) idle() bool { return p.ready == 0 }

// dispatch handles the events of a batch.
func (p *poller) dispatch(l *Loop) {
	p.watching.begin(l, p.events[:p.ready])
	p.many.deliverKept()
	p.serve(l, p.events[:p.ready])
	p.watching.end()
	if p.aside.waits {
		p.serve(l, p.aside.next(p.events[:], p.ready))
	}
	p.ready = 0
}

func (p *poller) serve(l *Loop, all []unix.EpollEvent) {
	for from := 0; from < len(all); from += readsPerCall {
		events := all[from:min(from+readsPerCall, len(all))]
		p.readMany(l, events)
		for i := range events {
			ev := &events[i]
			switch {
			case ev.Fd == wakeEvent:
			case ev.Fd == asideEvent:
				p.aside.waits = true
			case ev.Fd <= listenEvent:
				p.acceptable(l, int(listenEvent-ev.Fd))
			default:
				if c := l.connOf(ev); c != nil {
					c.ready(ev.Events, i)
				}
			}
		}
	}
}

// connOf returns the connection that an event belongs to, or nil if that is closed or no connection.
func (l *Loop) connOf(ev *unix.EpollEvent) *Conn {
	if ev.Fd < 0 || int(ev.Fd) >= len(l.conns) {
		return nil
	}
	// A descriptor is closed only after a batch's events were looked at, and taken out of the set before, so the
	// generation always fits. It is checked nevertheless: the price of a stranger's bytes is too high.
	if c := l.conns[ev.Fd]; c != nil && c.generation == uint32(ev.Pad) && !c.closed {
		return c
	}
	return nil
}

// tick listens again where accepting had failed, and checks whether the loops leave processors to other threads.
func (p *poller) tick(l *Loop) {
	p.quiet.allowed = runtime.GOMAXPROCS(0) > int(running.Load())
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
	fd       int32
	interest uint32 // events asked for; 0 = not in the set
	aside    bool   // the set is poller.aside
	halfShut bool   // EPOLLRDHUP has been seen, and is not worth seeing again
	hungUp   bool   // EPOLLHUP has been, of a unix socket
	gone     bool   // fd is closed

	host                uint8 // see hostBit
	watched, inWatchSet bool  // see Conn.Watch
}

func (s *sock) inFlight() int { return 0 }
func (s *sock) number() int   { return int(s.fd) }

// unread is how many bytes the peer's system has not acknowledged of what was written.
func (s *sock) unread() int {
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
	return c.control(unix.EPOLL_CTL_ADD, unix.EPOLLIN)
}

// release removes the descriptor from the set and closes it. Closing alone would remove it too, if there were no copies of
// the descriptor. A child process has one between fork and exec, and events would go on arriving.
func (c *Conn) release() {
	if c.sock.interest != 0 {
		_ = unix.EpollCtl(c.set(), unix.EPOLL_CTL_DEL, int(c.sock.fd), nil) // it is in the set: this cannot fail
	}
	c.syncWatch(0)
	c.sock.gone = true
	unix.Close(int(c.sock.fd))
}

// want brings the events asked for up to date with the connection's state.
func (c *Conn) want() {
	var events uint32
	switch {
	case c.reads():
		events = unix.EPOLLIN
	case !c.sock.halfShut && !c.closing && !c.eof:
		events = unix.EPOLLRDHUP
	}
	if c.blocked {
		events |= unix.EPOLLOUT
	}
	if events == 0 {
		events = goneEvents // always reported; here so that interest is never 0
	}
	if c.sock.hungUp && !c.reads() {
		events |= unix.EPOLLET // else it is reported without end
	}
	if !c.closed && events != c.sock.interest {
		if err := c.control(unix.EPOLL_CTL_MOD, events); err != nil {
			c.Close(err)
		}
	}
}

func (c *Conn) control(op int, events uint32) error {
	ev := unix.EpollEvent{Events: events, Fd: c.slot, Pad: int32(c.generation)}
	if err := unix.EpollCtl(c.set(), op, int(c.sock.fd), &ev); err != nil {
		return os.NewSyscallError("epoll_ctl", err)
	}
	c.sock.interest = events
	c.syncWatch(events)
	return nil
}

// resumed completes Resume. Pause itself changes nothing in epoll. Only if the peer sends something meanwhile does an
// event come, and then reading is turned off. So a shorter pause costs no system call.
func (c *Conn) resumed() {
	c.want()
	c.loop.poll.many.resumed(c)
}

// ready handles one event, the one at that place among those that were read together.
func (c *Conn) ready(events uint32, at int) {
	if c.blocked && events&writableEvents != 0 {
		c.blocked = false
		c.write()
		c.flushed(false)
		if !c.blocked && !c.closed {
			c.drained()
		}
		c.want()
	}
	switch {
	case c.closed:
	case c.reads():
		// A hang-up is met by reading, too: what the peer sent before it is still to be read.
		if readable(events) && !c.loop.poll.many.keeps(c) {
			c.read(at)
		}
	case c.loop.poll.many.keep(c, at):
	case events&goneEvents != 0 && !c.hangsUp(events):
		c.Close(c.failure())
	default:
		if events&unix.EPOLLRDHUP != 0 {
			c.peerShut()
		}
		c.want() // an unwanted EPOLLIN is what brought us here
	}
}

// hangsUp reports whether a peer on this machine has closed its unix socket and left nothing unread. The system reports
// that like a broken TCP connection. But it only means that the peer sends no more: what it sent before still has to be
// read and run, as for a TCP peer.
func (c *Conn) hangsUp(events uint32) bool {
	if !c.isUnix || events&unix.EPOLLERR != 0 {
		return false
	}
	c.sock.hungUp = true
	return true
}

// readable reports whether an event is a reason to read.
func readable(events uint32) bool { return events&^unix.EPOLLOUT != 0 }

// read reads once, or takes what was read already with others.
func (c *Conn) read(at int) {
	if buf, n, errno, done := c.loop.poll.many.taken(at); done {
		c.received(buf, n, errno)
		if n < len(buf) || !c.reads() {
			return
		}
	}
	for reads := 1; ; reads++ {
		buf := c.shorten(c.loop.poll.buf)
		n, errno := rawRecv(c.sock.fd, buf)
		c.received(buf, n, errno)
		if !c.long || reads == longReads || n < len(buf) || !c.reads() {
			return
		}
	}
}

// shorten is the part of a buffer that one read may fill.
func (c *Conn) shorten(buf []byte) []byte {
	if c.short {
		return buf[:ShortRead]
	}
	return buf
}

// received takes the result of a read.
func (c *Conn) received(buf []byte, n int, errno syscall.Errno) {
	switch {
	case n > 0:
		c.deliver(buf[:n])
	case errno == unix.EAGAIN || errno == unix.EINTR:
	case errno != 0:
		c.Close(os.NewSyscallError("read", errno))
	default:
		c.shut()
	}
}

// shut handles the end of what the peer sends. If the connection does not stay open, the output of this batch is written
// once, as far as the peer takes it, and the connection is closed.
func (c *Conn) shut() {
	if c.ended() {
		c.want()
	}
	c.Dirty()
}

// peerShut handles the end of what a peer sends while nothing is read from it. If all its bytes have been read, the peer
// is gone, and whoever waits for it must know. Otherwise this will be found again after the rest has been read.
func (c *Conn) peerShut() {
	var b [1]byte
	n, _, err := unix.Recvfrom(int(c.sock.fd), b[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
	if n == 0 && err == nil {
		c.shut()
		return
	}
	c.sock.halfShut = true
	if h, ok := c.handler.(ShutWatcher); ok {
		h.Shut(c)
	}
}

// failure is why the connection broke.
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
