//go:build linux && !front_portable

package netloop

import (
	"runtime"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestModerationFollowsTheLoad(t *testing.T) {
	const us, limit = time.Microsecond, 150 * time.Microsecond
	among := func(clients int32) func(int32) int32 { return func(i int32) int32 { return i % clients } }
	m := moderator{limit: limit}
	var now time.Duration
	for _, phase := range []struct {
		name      string
		client    func(event int32) int32
		gap, want time.Duration
	}{
		{"many clients", among(1000), 10 * us, limit},
		{"one client", among(1), 10 * us, 0},
		{"32 clients", among(32), 10 * us, 64 * us},
		{"eight clients", among(8), 10 * us, 0},
		{"64 clients", among(64), 20 * us, limit},
		{"a low rate", among(1000), 50 * us, 0},
		{"one quick client among many", func(i int32) int32 { return i * min(1, i%10) }, 10 * us, 0},
	} {
		for i := range int32(3 * moderationWindow) {
			now += phase.gap
			m.count(phase.client(i))
			m.adjust(now)
		}
		if m.interval != phase.want {
			t.Errorf("%s: the interval is %v, want %v", phase.name, m.interval, phase.want)
		}
	}
	m.interval = limit
	if m.adjust(now + time.Second); m.interval != 0 {
		t.Errorf("after an idle second, the interval is %v", m.interval)
	}
}

// The test waits on the futex itself, because the runtime's preemption signal would soon end the raw call in pause.
func TestInterruptWakesTheFutex(t *testing.T) {
	var m moderator
	ended := make(chan unix.Errno, 1)
	go func() {
		errno, timeout := unix.EAGAIN, unix.NsecToTimespec(int64(time.Minute))
		for errno == unix.EAGAIN || errno == unix.EINTR {
			m.pausing.Store(1)
			_, _, errno = unix.Syscall6(unix.SYS_FUTEX, uintptr(unsafe.Pointer(&m.pausing)), futexWait, 1, uintptr(unsafe.Pointer(&timeout)), 0, 0)
		}
		ended <- errno
	}()
	for len(ended) == 0 {
		m.interrupt()
		runtime.Gosched()
	}
	if errno := <-ended; errno != 0 {
		t.Error(errno)
	}
	if m.pausing.Store(1); !m.interrupt() || m.interrupt() {
		t.Error("a pause must be interrupted exactly once")
	}
}

// Each batch starts a new interval. So if a post skipped the poll, frequent posts would starve the connections.
func TestPauseEndedByPostStillPolls(t *testing.T) {
	l := &Loop{opts: &Options{Origin: time.Now()}}
	p := &l.poll
	if err := p.open(); err != nil {
		t.Fatal(err)
	}
	defer p.close()
	p.rawWait = rawWait{allowed: true, quick: rawWaitAfter}
	p.moderator.limit, p.moderator.interval = time.Minute, time.Minute
	p.wake() // stands for a readable connection
	l.Post(func() {})
	if p.wait(l, time.Minute); p.noEvents() {
		t.Error("the batch lacks an event that was ready before the pause")
	}
}
