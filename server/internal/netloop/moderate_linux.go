//go:build linux && !front_portable

package netloop

import (
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// moderationWindow is the number of events after which the interval is recomputed.
	moderationWindow = 256
	// cycleDivisor limits the interval to a fraction of the time between two events of the busiest client.
	cycleDivisor = 5
	// minGathered is how many events must be expected in an interval. Fewer would not pay for the timer.
	minGathered = 4
	// minPause is the shortest pause that is worth a timer, and timerSlack how much longer the kernel may make it.
	minPause, timerSlack = 25 * time.Microsecond, 5 * time.Microsecond

	futexWait, futexWake = 128, 129 // with FUTEX_PRIVATE_FLAG
)

// moderator keeps a minimum interval between batches, like the interrupt moderation of a network card.
//
// A loop that is faster than its clients sleeps and wakes for every few requests, which takes a third of its CPU time.
// So while many clients are busy, it pauses on a timer, and then finds a larger batch. One client that sends requests
// in quick succession turns this off. Links between nodes do not count: their traffic follows that of the clients.
type moderator struct {
	limit    time.Duration // see Loop.SetBatchDelay
	interval time.Duration // 0 = off
	pausing  atomic.Uint32 // a futex: 1 during a pause

	// The current window.
	began  time.Duration
	events int
	counts [256]uint16 // events by Conn.slot, modulo the length
}

func (p *poller) setBatchDelay(d time.Duration) { p.moderator.limit = d }

// count records an event of the accepted connection in that slot.
func (m *moderator) count(slot int32) {
	m.counts[uint8(slot)]++
	m.events++
}

// adjust recomputes the interval if the window is full or too old.
func (m *moderator) adjust(now time.Duration) {
	elapsed := now - m.began
	if m.events < moderationWindow && (m.limit == 0 || elapsed <= m.limit*moderationWindow/minGathered) {
		return
	}
	m.interval = min(m.limit, elapsed/time.Duration(max(1, slices.Max(m.counts[:])))/cycleDivisor)
	if m.interval*time.Duration(m.events) < minGathered*elapsed {
		m.interval = 0
	}
	m.began, m.events = now, 0
	clear(m.counts[:])
}

// pause waits until the interval since the start of the loop's last batch is over, or a function is posted.
func (m *moderator) pause(l *Loop) {
	left := l.mono + min(m.interval, m.limit) - l.opts.mono(time.Now())
	if left < minPause {
		return
	}
	if m.pausing.Store(1); l.posted.Load() == 0 {
		timeout := unix.NsecToTimespec(int64(left))
		_, _, _ = unix.RawSyscall6(unix.SYS_FUTEX, uintptr(unsafe.Pointer(&m.pausing)), futexWait, 1, uintptr(unsafe.Pointer(&timeout)), 0, 0)
	}
	m.pausing.Store(0)
}

// interrupt ends a pause from another thread, and reports whether there was one.
func (m *moderator) interrupt() bool {
	if !m.pausing.CompareAndSwap(1, 0) {
		return false
	}
	_, _, _ = unix.RawSyscall(unix.SYS_FUTEX, uintptr(unsafe.Pointer(&m.pausing)), futexWake, 1)
	return true
}

// setTimerSlack sets the slack of this thread's timers. 0 restores the default, usually 50 µs.
func setTimerSlack(d time.Duration) {
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(d), 0, 0, 0) // on failure, pauses are just less precise
}
