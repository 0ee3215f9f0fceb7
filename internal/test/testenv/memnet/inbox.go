package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// maxUnreadBytes bounds an inbox. Writes never block, so a write beyond it fails with ENOBUFS.
const maxUnreadBytes = 64 << 20

// message is one write, one packet, or the end of a connection.
type message struct {
	data    []byte
	from    net.Addr // sender; set only for packets
	eof     bool
	arrives time.Time
}

// inbox is the receive buffer of a connection or packet socket, with its deadlines.
type inbox struct {
	mu              sync.Mutex // guards what follows
	changed         sync.Cond
	queue           []message
	unread          int // bytes in queue
	latency         time.Duration
	stalledUntil    time.Time // see Stall
	closed          bool
	readBy, writeBy time.Time // zero for no deadline
}

func (n *Network) newInbox() *inbox {
	b := &inbox{latency: Latency + n.ExtraLatency}
	b.changed.L = &b.mu
	return b
}

// put queues a copy of m, which arrives after the latency.
func (b *inbox) put(m message) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed:
		return syscall.EPIPE
	case b.unread+len(m.data) > maxUnreadBytes:
		return syscall.ENOBUFS
	}
	m.data, m.arrives = bytes.Clone(m.data), time.Now().Add(max(b.latency, time.Until(b.stalledUntil)))
	b.queue, b.unread = append(b.queue, m), b.unread+len(m.data)
	b.changed.Broadcast()
	return nil
}

// take waits for the next message and copies it to p. A stream keeps what does not fit, and a packet loses it.
func (b *inbox) take(p []byte, stream bool) (int, net.Addr, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for {
		switch {
		case b.closed:
			return 0, nil, net.ErrClosed
		case passed(b.readBy):
			return 0, nil, os.ErrDeadlineExceeded
		case len(b.queue) == 0 || !passed(b.queue[0].arrives):
			b.wait()
			continue
		case b.queue[0].eof:
			return 0, nil, io.EOF
		}
		m := b.queue[0]
		n := copy(p, m.data)
		if stream && n < len(m.data) {
			b.queue[0].data, b.unread = m.data[n:], b.unread-n
		} else {
			b.queue, b.unread = b.queue[1:], b.unread-len(m.data)
		}
		return n, m.from, nil
	}
}

// wait blocks until the inbox changes, its first message arrives, or the read deadline passes. The caller holds mu.
func (b *inbox) wait() {
	until := b.readBy
	if len(b.queue) > 0 && (until.IsZero() || b.queue[0].arrives.Before(until)) {
		until = b.queue[0].arrives
	}
	if !until.IsZero() {
		defer time.AfterFunc(time.Until(until), func() { b.change(func() {}) }).Stop()
	}
	b.changed.Wait()
}

func passed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// change runs fn under the lock, and wakes the readers.
func (b *inbox) change(fn func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fn()
	b.changed.Broadcast()
}

// writable returns the error that a write by the inbox's owner gets, if any.
func (b *inbox) writable() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed:
		return net.ErrClosed
	case passed(b.writeBy):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// close closes the inbox, discards its messages, and reports whether it was open.
func (b *inbox) close() (wasOpen bool) {
	b.change(func() { wasOpen, b.closed, b.queue = !b.closed, true, nil })
	return wasOpen
}

func (b *inbox) SetDeadline(t time.Time) error {
	b.change(func() { b.readBy, b.writeBy = t, t })
	return nil
}

func (b *inbox) SetReadDeadline(t time.Time) error {
	b.change(func() { b.readBy = t })
	return nil
}

func (b *inbox) SetWriteDeadline(t time.Time) error {
	b.change(func() { b.writeBy = t })
	return nil
}
