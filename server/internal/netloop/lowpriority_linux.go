//go:build linux && !front_portable

package netloop

import (
	"os"

	"golang.org/x/sys/unix"
)

// lowPrioritySet is a nested epoll set. All its ready connections together are one event in the loop's main set.
type lowPrioritySet struct {
	epoll int
	ready bool // at least one connection has an event
}

func (s *lowPrioritySet) open(outer int) (err error) {
	if s.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	ev := unix.EpollEvent{Events: unix.EPOLLIN, Fd: lowPriorityEvent}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(outer, unix.EPOLL_CTL_ADD, s.epoll, &ev))
}

func (s *lowPrioritySet) close() {
	if s.epoll > 0 {
		unix.Close(s.epoll)
	}
}

// next returns up to max(others, lowPriorityPerBatch) low-priority events. epoll reports the rest in the next batch.
func (s *lowPrioritySet) next(events []unix.EpollEvent, others int) []unix.EpollEvent {
	s.ready = false
	return events[:rawEpollWait(s.epoll, events[:max(others, lowPriorityPerBatch)], 0)]
}

func (p *poller) setLowPriority(c *Conn, on bool) {
	if c.closed || c.sock.lowPriority == on {
		return
	}
	events := c.sock.interest
	p.remove(&c.sock)
	c.sock.lowPriority = on
	if err := p.control(c, unix.EPOLL_CTL_ADD, events); err != nil {
		c.Close(err)
	}
}
