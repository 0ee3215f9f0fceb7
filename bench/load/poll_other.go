//go:build !linux

package load

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// poller waits for connections that have something to read.
type poller struct {
	fds     []unix.PollFd
	numbers []int // connection index for each of fds
	ready   []int
}

func newPoller() (*poller, error) { return new(poller), nil }

func (p *poller) close() {}

// add registers fd as connection i.
func (p *poller) add(fd, i int) error {
	p.fds, p.numbers = append(p.fds, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN}), append(p.numbers, i)
	return nil
}

// wait returns the readable connections, waiting d rounded up to 1 ms. The result is valid until the next call.
func (p *poller) wait(d time.Duration) ([]int, error) {
	if _, err := unix.Poll(p.fds, int((d+time.Millisecond-1)/time.Millisecond)); err != nil && !isRetryable(err) {
		return nil, os.NewSyscallError("poll", err)
	}
	p.ready = p.ready[:0]
	for i := range p.fds {
		if p.fds[i].Revents != 0 {
			p.ready = append(p.ready, p.numbers[i])
		}
	}
	return p.ready, nil
}
