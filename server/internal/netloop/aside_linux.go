//go:build linux && !front_portable

package netloop

import (
	"os"

	"golang.org/x/sys/unix"
)

// aside is an epoll set for connections that are served behind others, inside the loop's own set: however many of them are ready, it is one event there.
type aside struct {
	epoll int
	waits bool // one of them at least is ready
}

func (a *aside) open(outer int) (err error) {
	if a.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	ev := unix.EpollEvent{Events: unix.EPOLLIN, Fd: asideEvent}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(outer, unix.EPOLL_CTL_ADD, a.epoll, &ev))
}

func (a *aside) close() {
	if a.epoll > 0 {
		unix.Close(a.epoll)
	}
}

// next returns events of some of these connections, for a batch that has so many events of others. The rest comes with the
// next batch, because the outer set reports them again.
func (a *aside) next(events []unix.EpollEvent, others int) []unix.EpollEvent {
	a.waits = false
	return events[:rawEpollWait(a.epoll, events[:max(others, asidePerBatch)], 0)]
}

// set is the epoll set that the connection belongs to.
func (c *Conn) set() int {
	if c.sock.aside {
		return c.loop.poll.aside.epoll
	}
	return c.loop.poll.epoll
}

func (c *Conn) moveAside(on bool) {
	if c.closed || c.sock.aside == on {
		return
	}
	events := c.sock.interest
	_ = unix.EpollCtl(c.set(), unix.EPOLL_CTL_DEL, int(c.sock.fd), nil) // it is in the set: this cannot fail
	c.sock.interest, c.sock.aside = 0, on
	if err := c.control(unix.EPOLL_CTL_ADD, events); err != nil {
		c.Close(err)
	}
}
