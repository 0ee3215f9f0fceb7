//go:build linux && !front_portable

package netloop

import (
	"encoding/binary"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Each loop has one epoll set. It is level-triggered, because a batch reads a connection only once, and would otherwise
// have to remember which ones have more input.
//
// The frequent calls (recv, send, epoll_wait) are raw system calls that bypass Go's scheduler. Ordinary ones have
// overhead, let the scheduler take the loop's P, and keep sysmon waking every 20 us, a tenth of a busy cluster's CPU.
//
// So a busy loop first waits for rawWaitTimeout in a raw call, which a preemption signal can interrupt. Longer waits go
// through the scheduler. So do all waits of an idle loop, or if the loops would occupy every P, as in tests.
//
// Rejected: sched_yield before each wait, and SCHED_BATCH. Both raise throughput a little on saturated CPUs, but worsen
// tail latency. To make that trade, start the node with "chrt --batch 0".

// Portable reports whether the portable transport is compiled in. The epoll transport serves only real sockets.
const Portable = false

const (
	wakeEvent        = -1 // EpollEvent.Fd of the eventfd
	lowPriorityEvent = -2 // EpollEvent.Fd of the lowPrioritySet
	listenEvent      = -3 // EpollEvent.Fd of the first listener; later ones count down. Values >= 0 are Conn.slot.

	writableEvents = unix.EPOLLOUT | unix.EPOLLERR | unix.EPOLLHUP
	goneEvents     = unix.EPOLLERR | unix.EPOLLHUP
)

// poller is a loop's epoll set and its I/O buffers.
type poller struct {
	epoll int
	event int // eventfd; edge-triggered, so it is written and never read

	rawWait     rawWait
	moderator   moderator
	sleep       sleeper
	ready       int // events[:ready] are to be dispatched
	events      [eventsPerBatch]unix.EpollEvent
	buf         []byte // the shared read buffer
	batch       batchIO
	lowPriority lowPrioritySet
	tls         tlsLoop
	hasInput    bool // input that has left its socket awaits the next batch

	watch watchState

	throttled []int // listeners removed from the set until the next tick, after a failed accept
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
	if err = p.lowPriority.open(p.epoll); err != nil {
		p.close()
		return err
	}
	p.buf = make([]byte, readBufferSize)
	p.batch.open()
	return nil
}

// lastWrites makes a final attempt to write blocked output at shutdown.
func (p *poller) lastWrites(l *Loop) {
	l.Each(func(c *Conn) {
		if c.blocked {
			c.blocked = false
			c.write()
		}
	})
}

func (p *poller) close() {
	p.batch.close()
	p.lowPriority.close()
	p.sleep.close()
	unix.Close(p.event)
	unix.Close(p.epoll)
}

// start locks the loop's goroutine to its thread, and returns the function that undoes that.
func (p *poller) start() (release func()) {
	running.Add(1)
	runtime.LockOSThread()
	setTimerSlack(timerSlack)
	return func() {
		setTimerSlack(0)
		runtime.UnlockOSThread()
		running.Add(-1)
	}
}

// running counts the loops of this process.
var running atomic.Int32

// wake interrupts wait from another thread. The eventfd's 64-bit counter never overflows.
func (p *poller) wake() {
	if p.moderator.interrupt() {
		return
	}
	var one [8]byte
	binary.NativeEndian.PutUint64(one[:], 1)
	_, _ = unix.Write(p.event, one[:])
}

// wait collects events, for at most the given time.
func (p *poller) wait(l *Loop, timeout time.Duration) {
	raw := min(timeout, p.rawWait.next(l.mono))
	if timeout == 0 {
		p.ready = rawEpollWait(p.epoll, p.events[:], 0)
		return
	}
	l.asleep.Store(true)
	if p.moderator.interval > 0 && raw > 0 {
		p.moderator.pause(l)
	}
	if l.posted.Load() == 0 { // checked after setting asleep, so no wake-up is lost
		p.ready = rawEpollWait(p.epoll, p.events[:], millis(raw))
		p.rawWait.timedOut = p.ready == 0
		if p.ready == 0 && timeout > raw && l.posted.Load() == 0 {
			p.ready = p.sleep.wait(p.events[:], timeout-raw)
		}
	} else { // frequent posts would otherwise end every pause, and starve the connections
		p.ready = rawEpollWait(p.epoll, p.events[:], 0)
	}
	l.asleep.Store(false)
	p.sleep.count(p.ready)
}

func (p *poller) noEvents() bool { return p.ready == 0 }
func (p *poller) pending() bool  { return p.hasInput }

// dispatch handles the events of a batch.
func (p *poller) dispatch(l *Loop) {
	p.watch.begin(l, p.events[:p.ready])
	p.moderator.adjust(l.mono)
	p.hasInput = false
	p.batch.deliverKept()
	if len(p.tls.ready) > 0 {
		p.tls.deliverBuffered()
	}
	p.serve(l, p.events[:p.ready])
	p.watch.end()
	if p.lowPriority.ready {
		p.serve(l, p.lowPriority.next(p.events[:], p.ready))
	}
	p.ready = 0
}

func (p *poller) serve(l *Loop, all []unix.EpollEvent) {
	for from := 0; from < len(all); from += readsPerCall {
		events := all[from:min(from+readsPerCall, len(all))]
		p.readBatch(l, events)
		for i := range events {
			ev := &events[i]
			switch {
			case ev.Fd == wakeEvent:
			case ev.Fd == lowPriorityEvent:
				p.lowPriority.ready = true
			case ev.Fd <= listenEvent:
				p.acceptReady(l, int(listenEvent-ev.Fd))
			default:
				if c := l.connOf(ev); c != nil {
					if c.ln != nil {
						p.moderator.count(c.slot)
					}
					c.handleEvent(ev.Events, i)
				}
			}
		}
	}
}

// connOf returns the open connection that an event belongs to, or nil.
func (l *Loop) connOf(ev *unix.EpollEvent) *Conn {
	if ev.Fd < 0 || int(ev.Fd) >= len(l.conns) {
		return nil
	}
	// The generation should always match, because descriptors are closed only after a batch's events. It is checked
	// anyway, since mixing up two clients' data would be severe.
	if c := l.conns[ev.Fd]; c != nil && c.generation == uint32(ev.Pad) && !c.closed {
		return c
	}
	return nil
}

// tick re-enables throttled listeners, and checks whether the loops leave a P for other goroutines.
func (p *poller) tick(l *Loop) {
	p.rawWait.allowed = runtime.GOMAXPROCS(0) > int(running.Load())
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

// setOf returns the epoll set that a descriptor belongs in.
func (p *poller) setOf(s *sock) int {
	if s.lowPriority {
		return p.lowPriority.epoll
	}
	return p.epoll
}

// control adds c to its epoll set, or changes its event mask.
func (p *poller) control(c *Conn, op int, events uint32) error {
	ev := unix.EpollEvent{Events: events, Fd: c.slot, Pad: int32(c.generation)}
	if err := unix.EpollCtl(p.setOf(&c.sock), op, int(c.sock.fd), &ev); err != nil {
		return os.NewSyscallError("epoll_ctl", err)
	}
	c.sock.interest = events
	p.watch.sync(c, events)
	return nil
}

// remove takes a descriptor out of its epoll set, if it is in one.
func (p *poller) remove(s *sock) {
	if s.interest != 0 {
		_ = unix.EpollCtl(p.setOf(s), unix.EPOLL_CTL_DEL, int(s.fd), nil) // it is in the set: this cannot fail
		s.interest = 0
	}
}
