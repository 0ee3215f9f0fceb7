package load

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// conn is one connection of a Load. It belongs to the Load's goroutine.
type conn struct {
	fd   int // non-blocking socket
	addr net.Addr
	out  []byte      // unsent requests
	in   []byte      // partial reply
	due  []time.Time // scheduled send times of requests; those in due[head:] await replies
	head int

	tls       *tls.Conn // nil on a plain connection
	transport *transport
	encrypted int // leading bytes of out that are TLS records already
}

// maxPending limits in-flight requests per connection. Time spent waiting at the limit counts as latency.
const maxPending = 1 << 16

// blockedPoll is how long to wait before retrying a connection that accepts no more requests.
const blockedPoll = 100 * time.Microsecond

// newConn takes over a connection from Go's poller, which would wake a thread for each reply.
func newConn(nc net.Conn) (*conn, error) {
	c := &conn{addr: nc.RemoteAddr()}
	if secured, ok := nc.(*tls.Conn); ok {
		c.tls, c.transport = secured, secured.NetConn().(*transport)
		nc, c.transport.detached = c.transport.Conn, true
	}
	defer nc.Close()
	raw, err := nc.(*net.TCPConn).SyscallConn()
	if err != nil {
		return nil, err
	}
	var dupErr error
	err = raw.Control(func(fd uintptr) { c.fd, dupErr = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	return c, errors.Join(err, os.NewSyscallError("fcntl", dupErr))
}

// run sends request i at time i/Rate, or as soon as possible after, and reads the replies. It uses a single thread,
// because it competes with the server for CPU time.
func (l *Load) run(ctx context.Context) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began, next := time.Now(), uint64(0)
	due := func(i uint64) time.Time {
		return began.Add(time.Duration(float64(i) / l.opt.Rate * float64(time.Second)))
	}
	var end time.Time // time of Stop; later requests are not sent
	for {
		now := time.Now()
		if end.IsZero() && ctx.Err() != nil {
			end = now
		}
		last := now
		if !end.IsZero() {
			last = end
		}
		next = l.enqueueDue(next, last, due)
		more := end.IsZero() || !due(next).After(end)
		if left := l.pending(); !more && left == 0 {
			return
		} else if !end.IsZero() && now.Sub(end) > l.opt.Timeout {
			for ; !due(next).After(end); next++ {
				left++
			}
			l.fail(fmt.Errorf("%d requests were not answered within %v after the last: %w", left, l.opt.Timeout, os.ErrDeadlineExceeded))
			return
		}
		blocked, err := l.flush()
		if err != nil {
			l.fail(err)
			return
		}
		wait := time.Second / 10 // short enough to notice Stop
		if blocked || more && l.connFor(next).full() {
			wait = blockedPoll
		} else if more {
			wait = min(wait, max(0, time.Until(due(next))))
		}
		ready, err := l.poll.wait(wait)
		for _, i := range ready {
			if err == nil {
				err = l.receive(l.conns[i])
			}
		}
		if err != nil {
			l.fail(err)
			return
		}
	}
}

func (l *Load) connFor(i uint64) *conn { return l.conns[i%uint64(len(l.conns))] }

func (c *conn) full() bool { return len(c.due)-c.head >= maxPending || len(c.out) >= maxBatch }

func (l *Load) pending() (n int) {
	for _, c := range l.conns {
		n += len(c.due) - c.head
	}
	return n
}

// enqueueDue buffers the requests from i on that are due by last, and returns the next index.
func (l *Load) enqueueDue(i uint64, last time.Time, due func(uint64) time.Time) uint64 {
	for at := due(i); !at.After(last); at = due(i) {
		c := l.connFor(i)
		if c.full() {
			break
		}
		if c.head > 0 && len(c.due) == cap(c.due) {
			c.due, c.head = c.due[:copy(c.due, c.due[c.head:])], 0
		}
		if len(c.out) == 0 {
			l.dirty = append(l.dirty, c)
		}
		c.due, c.out = append(c.due, at), l.opt.Request(c.out, i)
		i++
	}
	return i
}

// flush writes buffered requests, and reports whether a socket would block.
func (l *Load) flush() (blocked bool, err error) {
	left := l.dirty[:0]
	for _, c := range l.dirty {
		if err := c.encrypt(); err != nil {
			return false, fmt.Errorf("a request to %v: %w", c.addr, err)
		}
		n, err := unix.Write(c.fd, c.out)
		if n = max(n, 0); err != nil && !isRetryable(err) {
			return false, fmt.Errorf("a request to %v: %w", c.addr, err)
		}
		if c.out = c.out[:copy(c.out, c.out[n:])]; len(c.out) > 0 {
			left = append(left, c)
		}
		c.encrypted = len(c.out)
	}
	clear(l.dirty[len(left):])
	l.dirty = left
	return len(left) > 0, nil
}

func isRetryable(err error) bool { return errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) }

// receive reads replies from c and records their latencies.
func (l *Load) receive(c *conn) error {
	n, err := unix.Read(c.fd, l.buf)
	switch {
	case isRetryable(err):
		return nil
	case err == nil && n == 0:
		err = io.ErrUnexpectedEOF
	case err == nil && c.tls != nil:
		err = l.decrypt(c, l.buf[:n])
	case err == nil:
		err = l.parse(c, l.buf[:n])
	}
	if err != nil {
		return fmt.Errorf("a reply from %v: %w", c.addr, err)
	}
	return nil
}

// parse handles the complete replies in p and buffers the remainder.
func (l *Load) parse(c *conn, p []byte) error {
	if len(c.in) > 0 {
		c.in = append(c.in, p...)
		p = c.in
	}
	l.src.Reset(p)
	l.rd.Reset(&l.src)
	now, parsed := time.Now(), 0
	for parsed < len(p) {
		message, err := l.opt.Reply(l.rd)
		if errors.Is(err, io.EOF) {
			break // incomplete reply
		}
		if err != nil {
			return err
		}
		if c.head == len(c.due) {
			return fmt.Errorf("%w: no request is pending", errReply)
		}
		l.record(c.due[c.head], now, message)
		if c.head++; c.head == len(c.due) {
			c.due, c.head = c.due[:0], 0
		}
		parsed = len(p) - l.src.Len() - l.rd.Buffered()
	}
	c.in = append(c.in[:0], p[parsed:]...)
	return nil
}

// record adds a reply's latency to the window in which its request was due.
func (l *Load) record(due, now time.Time, message string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := len(l.windows) - 1
	l.windows[at].Replies++
	for at > 0 && due.Before(l.windows[at].from) {
		at--
	}
	l.windows[at].record(now.Sub(due), message)
}

// reading holds the buffers that all connections share.
type reading struct {
	buf, plaintext []byte
	src            bytes.Reader
	rd             *bufio.Reader
}

const readSize = 64 << 10

func newReading() reading {
	return reading{buf: make([]byte, readSize), plaintext: make([]byte, readSize), rd: bufio.NewReaderSize(nil, readSize)}
}
