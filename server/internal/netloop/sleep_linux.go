//go:build linux && !front_portable

package netloop

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// sleeper lets an idle loop wait in Go's netpoller instead of in epoll_wait.
//
// A goroutine in a system call keeps its P for up to 10 ms, during which sysmon wakes about sixty times. That would
// dominate the CPU time of a loop that only ticks. Parked in the netpoller, the loop lets sysmon sleep too. Waking from
// there costs two more thread switches, so a busy loop still uses the system call.
type sleeper struct {
	epoll int             // the loop's epoll set
	set   *os.File        // a duplicate of epoll, registered with the netpoller; nil unless idle
	raw   syscall.RawConn // raw access to set, for waiting in the netpoller

	poll   func(epoll uintptr) bool // collects events and reports whether there are any; stored to avoid allocating
	events []unix.EpollEvent        // output buffer of poll
	ready  int                      // number of events that poll found

	batches int // number of batches that had events since the last tick
}

// maxIdleBatches is how many batches with events an idle loop may have per tick. Peers cause a few even without
// clients.
const maxIdleBatches = 10

// open initializes s for an epoll set, which the caller still owns.
func (s *sleeper) open(epoll int) error {
	if err := unix.SetNonblock(epoll, true); err != nil { // required by the netpoller
		return os.NewSyscallError("fcntl", err)
	}
	s.epoll = epoll
	s.poll = func(epoll uintptr) bool {
		s.ready = rawEpollWait(int(epoll), s.events, 0)
		return s.ready > 0
	}
	return nil
}

// close unregisters the epoll set from the netpoller.
func (s *sleeper) close() {
	if s.set != nil {
		s.set.Close()
		s.set, s.raw = nil, nil
	}
}

// tick chooses how the loop waits until the next tick. A busy loop's set must leave the netpoller, which would
// otherwise wake an extra thread for each event.
func (s *sleeper) tick() {
	idle := s.batches <= maxIdleBatches
	s.batches = 0
	switch {
	case !idle:
		s.close()
	case s.set == nil:
		s.watch()
	}
}

// watch registers the epoll set with the netpoller. On failure, the loop keeps using the system call.
func (s *sleeper) watch() {
	fd, err := unix.FcntlInt(uintptr(s.epoll), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return
	}
	s.set = os.NewFile(uintptr(fd), "epoll")
	if s.raw, err = s.set.SyscallConn(); err != nil || s.set.SetReadDeadline(time.Time{}) != nil {
		s.close()
	}
}

func (s *sleeper) count(events int) {
	if events > 0 {
		s.batches++
	}
}

// idle reports whether the loop had almost no work between the last two ticks.
func (p *poller) idle() bool { return p.sleep.set != nil }

func (p *poller) becameBusy() bool { return p.sleep.set != nil && p.sleep.batches > maxIdleBatches }

func millis(d time.Duration) int { return int((d + time.Millisecond - 1) / time.Millisecond) }

// wait collects events, for at most the given time.
func (s *sleeper) wait(events []unix.EpollEvent, timeout time.Duration) (ready int) {
	if s.set == nil {
		ready, _ = unix.EpollWait(s.epoll, events, millis(timeout))
		return max(0, ready) // the only possible error is EINTR
	}
	if s.set.SetReadDeadline(time.Now().Add(timeout)) != nil {
		return 0
	}
	s.events, s.ready = events, 0
	_ = s.raw.Read(s.poll) // an error means that the deadline passed
	return s.ready
}
