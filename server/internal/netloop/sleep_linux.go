//go:build linux && !front_portable

package netloop

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// sleeper waits for a loop that has next to nothing to do.
//
// A goroutine in a system call keeps its place among those that run, in case the call ends soon. While no other goroutine
// wants the place, the scheduler's monitor thread takes it back only after ten milliseconds, and wakes some sixty times
// until then. A loop that only ticks would spend most of its time on that. So it waits as goroutines wait for connections:
// the runtime watches the epoll set. Then nothing runs, and the monitor sleeps, too. It takes two switches of threads more to begin a
// batch, so a loop that has clients waits in the system call.
type sleeper struct {
	epoll int             // the loop's epoll set
	set   *os.File        // a copy of its descriptor, which the runtime watches while the loop is calm; else nil
	raw   syscall.RawConn // of set

	look   func(epoll uintptr) bool // collects events, and reports whether there are any; kept, so that a wait allocates nothing
	events []unix.EpollEvent        // where look puts them
	ready  int                      // how many it has found

	batches int // with events, since the last tick
}

// calmBatches is how many batches with events there may be between two ticks of a calm loop (a count). Other nodes cause some,
// though no client does.
const calmBatches = 10

// open takes the descriptor of an epoll set, and leaves it to the caller to close it.
func (s *sleeper) open(epoll int) error {
	if err := unix.SetNonblock(epoll, true); err != nil { // or the runtime does not watch it
		return os.NewSyscallError("fcntl", err)
	}
	s.epoll = epoll
	s.look = func(epoll uintptr) bool {
		s.ready = rawEpollWait(int(epoll), s.events, 0)
		return s.ready > 0
	}
	return nil
}

// close ends the watch.
func (s *sleeper) close() {
	if s.set != nil {
		s.set.Close()
		s.set, s.raw = nil, nil
	}
}

// tick decides how the loop waits until the next tick. The runtime watches the set of a calm loop only: it would wake a thread
// of its own for each event, also while the loop waits in the system call.
func (s *sleeper) tick() {
	calm := s.batches <= calmBatches
	s.batches = 0
	switch {
	case !calm:
		s.close()
	case s.set == nil:
		s.watch()
	}
}

// watch has the runtime watch the set. If it can't, the loop goes on waiting in the system call.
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

// count notes how many events a batch begins with.
func (s *sleeper) count(events int) {
	if events > 0 {
		s.batches++
	}
}

// calm reports whether the loop had next to nothing to do between the last two ticks.
func (p *poller) calm() bool { return p.sleep.set != nil }

// stirs reports whether a calm loop has got more to do.
func (p *poller) stirs() bool { return p.sleep.set != nil && p.sleep.batches > calmBatches }

func millis(d time.Duration) int { return int((d + time.Millisecond - 1) / time.Millisecond) }

// wait collects events, for at most the given time.
func (s *sleeper) wait(events []unix.EpollEvent, patience time.Duration) (ready int) {
	if s.set == nil {
		ready, _ = unix.EpollWait(s.epoll, events, millis(patience))
		return max(0, ready) // it can only have been interrupted
	}
	if s.set.SetReadDeadline(time.Now().Add(patience)) != nil {
		return 0
	}
	s.events, s.ready = events, 0
	_ = s.raw.Read(s.look) // it fails when the time is over
	return s.ready
}
