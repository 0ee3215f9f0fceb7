package load

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// poller waits for connections that have something to read.
type poller struct {
	epoll  *os.File
	events [256]unix.EpollEvent
	ready  []int
}

func newPoller() (*poller, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	return &poller{epoll: os.NewFile(uintptr(fd), "epoll")}, nil
}

func (p *poller) close() { p.epoll.Close() }

// add registers fd as connection i.
func (p *poller) add(fd, i int) error {
	ev := unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(i)}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(int(p.epoll.Fd()), unix.EPOLL_CTL_ADD, fd, &ev))
}

// wait returns the readable connections, waiting at most d. It overshoots by about 50 µs, whereas runtime timers can be
// 1 ms late. The result is valid until the next call.
func (p *poller) wait(d time.Duration) ([]int, error) {
	fd := int(p.epoll.Fd())
	if d > 0 { // use ppoll, because epoll_wait has only millisecond resolution
		ts := unix.NsecToTimespec(int64(d))
		n, err := unix.Ppoll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, &ts, nil)
		if err != nil && !isRetryable(err) {
			return nil, os.NewSyscallError("ppoll", err)
		}
		if n <= 0 {
			return nil, nil
		}
	}
	n, err := unix.EpollWait(fd, p.events[:], 0)
	if err != nil && !isRetryable(err) {
		return nil, os.NewSyscallError("epoll_wait", err)
	}
	p.ready = p.ready[:0]
	for i := range max(n, 0) {
		p.ready = append(p.ready, int(p.events[i].Fd))
	}
	return p.ready, nil
}
