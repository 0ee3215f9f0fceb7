//go:build linux && !front_portable

package netloop

import (
	"net/netip"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Watched connections.
//
// Each loop reads its connections at its own pace, so a request can overtake one that arrived earlier on another
// connection. For the few connections where that matters, every loop can find out whether they have input that their
// handler has not got yet. Such input is either in the kernel, which an epoll set of the whole group tells, or is being
// read, which its loop announces before it reads.
//
// Hosts are hashed to the bits of a mask. A batch costs one system call if the group has several loops and the
// batch has input from a host with a watched connection, and none otherwise.

const hostBits = 64

// hostBit hashes an address to a number below hostBits.
func hostBit(addr netip.Addr) uint8 {
	var sum uint8
	for _, b := range addr.As16() {
		sum = sum*31 + b
	}
	return sum % hostBits
}

// watchSet is the epoll set of a group's watched connections.
type watchSet struct {
	epoll int // its events have the loop's index in Fd, and the host's bit in Pad
	count [hostBits]atomic.Int32
}

func (w *watchSet) open() (err error) {
	w.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	return os.NewSyscallError("epoll_create1", err)
}

func (w *watchSet) close() { unix.Close(w.epoll) }

// watchState is a loop's state for watched connections.
type watchState struct {
	conns   int           // number of this loop's connections in the watchSet
	reading atomic.Uint64 // mask of the hosts whose watched connections this batch reads

	undelivered []uint64 // per loop: mask of hosts with undelivered input; empty until poll
	events      [16]unix.EpollEvent
}

// Watch sets whether [Conn.Overtakes] considers this connection's input.
func (c *Conn) Watch(on bool) {
	if c.sock.watched != on {
		c.sock.watched = on
		c.loop.poll.watch.sync(c, c.sock.interest)
	}
}

// sync keeps a watched connection in the watchSet only while it is read. A paused one would stay readable.
func (w *watchState) sync(c *Conn, events uint32) {
	in := c.sock.watched && events&unix.EPOLLIN != 0 && !c.closed
	if in == c.sock.inWatchSet {
		return
	}
	set, op, more := &c.loop.group.watched, unix.EPOLL_CTL_DEL, -1
	if in {
		op, more = unix.EPOLL_CTL_ADD, 1
	}
	ev := unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(c.loop.Index), Pad: int32(c.sock.host)}
	if err := unix.EpollCtl(set.epoll, op, int(c.sock.fd), &ev); err != nil && in {
		c.Close(os.NewSyscallError("epoll_ctl", err))
		return
	}
	c.sock.inWatchSet = in
	w.conns += more
	set.count[c.sock.host].Add(int32(more))
}

// begin announces which watched connections a batch is about to read.
func (w *watchState) begin(l *Loop, events []unix.EpollEvent) {
	if w.undelivered = w.undelivered[:0]; w.conns == 0 {
		return
	}
	var hosts uint64
	for i := range events {
		if c := l.connOf(&events[i]); c != nil && c.sock.inWatchSet && readable(events[i].Events) {
			hosts |= 1 << c.sock.host
		}
	}
	w.reading.Store(hosts)
}

// end clears the announcement after the batch's input is delivered.
func (w *watchState) end() {
	if w.reading.Load() != 0 {
		w.reading.Store(0)
	}
}

// poll fills undelivered. It asks the kernel first, because input that has left the kernel is announced by then.
func (w *watchState) poll(g *Group) {
	w.undelivered = append(w.undelivered, make([]uint64, len(g.loops))...)
	ready := 0
	if len(g.loops) > 1 {
		ready = rawEpollWait(g.watched.epoll, w.events[:], 0)
	}
	for _, ev := range w.events[:ready] {
		w.undelivered[ev.Fd] |= 1 << ev.Pad
	}
	for i, l := range g.loops {
		if w.undelivered[i] |= l.poll.watch.reading.Load(); ready == len(w.events) {
			w.undelivered[i] = ^uint64(0) // the event buffer was full, so assume that every host has input
		}
	}
}

// MayOvertake reports whether a call of [Conn.Overtakes] can find anything. It costs an atomic load.
func (c *Conn) MayOvertake() bool {
	return c.loop.group.watched.count[c.sock.host].Load() > 0 && !c.sock.watched
}

// Overtakes calls fn with each loop that may not have delivered earlier input of a watched connection from the same
// host. It is for Handler.Data. [Loop.PostAfterRead] waits for that input.
func (c *Conn) Overtakes(fn func(*Loop)) {
	w, g := &c.loop.poll.watch, c.loop.group
	if len(w.undelivered) == 0 {
		w.poll(g)
	}
	for i, hosts := range w.undelivered {
		if hosts>>c.sock.host&1 != 0 {
			fn(g.loops[i])
		}
	}
}
