//go:build !linux || front_portable

package netloop

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/tlsconn"
)

// The portable transport uses one reader goroutine per connection and one goroutine per write, which post their results
// to the loop. They are exempt from MaxPosted, because a connection has at most one of each in flight.

const (
	// portableBuffer is the size of each connection's read buffer. A larger write also triggers Drained.
	portableBuffer = 16 << 10

	// acceptPause is the backoff after a failed accept, for example for lack of descriptors.
	acceptPause = TickInterval

	// lastWriteTime limits the final writes in Group.Close, so that a peer that does not read cannot delay it.
	lastWriteTime = TickInterval
)

// Portable reports whether the portable transport is compiled in. It serves any net.Conn with a TCP or unix address.
const Portable = true

type poller struct {
	woken chan struct{}
	timer *time.Timer
}

func (p *poller) open() error {
	p.woken = make(chan struct{}, 1)
	p.timer = time.NewTimer(0)
	return nil
}

func (p *poller) close()           { p.timer.Stop() }
func (p *poller) start() func()    { return func() {} }
func (p *poller) noEvents() bool   { return true }
func (p *poller) pending() bool    { return false }
func (p *poller) dispatch(*Loop)   {}
func (p *poller) tick(*Loop)       {}
func (p *poller) idle() bool       { return false }
func (p *poller) becameBusy() bool { return false }
func (s *sock) inFlight() int      { return s.writing }
func (s *sock) unacked() int       { return -int(s.written.Load()) }
func (s *sock) number() int        { return -1 }
func (s *sock) discard()           { s.nc.Close() }
func (s *listenSock) close()       { s.nl.Close() }
func (c *Conn) resumed()           { c.loop.postAlways(c.arrived) }

func (p *poller) setLowPriority(*Conn, bool) {}

// watchSet is empty: this transport cannot tell what another connection has received.
type watchSet struct{}

func (watchSet) open() error { return nil }
func (watchSet) close()      {}

// Watch does nothing on this transport.
func (c *Conn) Watch(bool) {}

// MayOvertake is always false on this transport.
func (c *Conn) MayOvertake() bool { return false }

// Overtakes finds nothing on this transport.
func (c *Conn) Overtakes(func(*Loop)) {}

func limitMode(syscall.RawConn, os.FileMode) error { return nil }

// WriteZeroCopy appends buf to the output. This transport copies it.
func (c *Conn) WriteZeroCopy(buf *longcopy.Borrowed) {
	c.Reserve(buf.Len())
	c.Out = buf.AppendTo(c.Out)
	c.Dirty()
}

// seal does nothing on this transport, whose output is one buffer.
func (c *Conn) seal() {}

// TryWriteFrom writes nothing on this transport.
func (c *Conn) TryWriteFrom(*Loop, []byte) int { return 0 }

// Acked always returns false on this transport.
func (c *Conn) Acked() (upTo int64, ok bool) { return 0, false }

// MinRTT always returns false on this transport.
func (c *Conn) MinRTT() (_ time.Duration, ok bool) { return 0, false }

// Silence always returns false on this transport.
func (c *Conn) Silence() (d time.Duration, awaitingAck bool) { return 0, false }

func (s *sock) resetOnClose() {
	if tcp, ok := s.nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
}

// lastWrites waits up to lastWriteTime for the writes in flight.
func (p *poller) lastWrites(l *Loop) {
	deadline := time.Now().Add(lastWriteTime)
	l.Each(func(c *Conn) { c.sock.nc.SetWriteDeadline(deadline) })
	l.Each(func(c *Conn) {
		if c.sock.writing > 0 {
			<-c.sock.writeDone
		}
	})
}

func (p *poller) flush(list []*Conn) {
	for _, c := range list {
		if !c.closed {
			c.flush()
		}
	}
}

func (p *poller) wake() {
	select {
	case p.woken <- struct{}{}:
	default:
	}
}

func (p *poller) wait(l *Loop, timeout time.Duration) {
	if timeout == 0 {
		return
	}
	l.asleep.Store(true)
	if l.posted.Load() == 0 { // checked after setting asleep, so no wake-up is lost
		p.timer.Reset(timeout)
		select {
		case <-p.woken:
		case <-p.timer.C:
		}
	}
	l.asleep.Store(false)
}

// sock is the net.Conn of a Conn, and its I/O in flight.
type sock struct {
	nc        net.Conn
	tls       *tlsconn.Conn // nc, if it is encrypted
	onRelease func()        // see Revocable; may be nil
	next      chan struct{} // tells the reader that its buffer is free; closed on release
	got       []byte        // input not yet delivered to the handler
	err       error         // the reader's final error
	writing   int           // size of the write in flight
	written   *atomic.Int64 // progress of that write, in bytes
	writeDone chan struct{} // closed when that write ends
}

func detach(nc net.Conn) (sock, error) {
	switch nc.LocalAddr().(type) {
	case *net.TCPAddr, *net.UnixAddr:
		tc, _ := nc.(*tlsconn.Conn)
		return sock{nc: nc, tls: tc}, nil
	}
	return sock{}, errors.New("neither a TCP nor a unix connection")
}

func (s *sock) localAddr() string {
	addr, ok := addrPortOf(s.nc.LocalAddr())
	if ok || addr == (netip.AddrPort{}) {
		return ""
	}
	return addr.String()
}

// register starts the reader.
func (c *Conn) register() error {
	c.sock.next, c.sock.written = make(chan struct{}, 1), new(atomic.Int64)
	nc, next := c.sock.nc, c.sock.next
	c.loop.group.wg.Go(func() {
		buf := make([]byte, portableBuffer)
		for {
			n, err := nc.Read(buf)
			ok := c.loop.postAlways(func() {
				c.sock.got, c.sock.err = buf[:n], err
				c.arrived()
			})
			if _, open := <-next; !open || !ok || err != nil {
				return
			}
		}
	})
	return nil
}

// release closes the connection, which ends its goroutines.
func (c *Conn) release() {
	c.sock.nc.Close()
	if c.sock.next != nil {
		close(c.sock.next)
	}
}

// arrived delivers the reader's input or error. It runs after each read, and after Resume.
func (c *Conn) arrived() {
	s := &c.sock
	if c.closed || c.closing || c.eof {
		return
	}
	if len(s.got) > 0 && !c.paused {
		p := s.got
		s.got = nil
		c.deliver(p)
		if s.err == nil && !c.closed {
			s.next <- struct{}{}
		}
	}
	switch {
	case len(s.got) > 0 || s.err == nil || c.closed:
	case errors.Is(s.err, io.EOF), errors.Is(s.err, io.ErrUnexpectedEOF): // the latter within a TLS record
		// Flush the remaining output, subject to FlushTimeout.
		if !c.notifyEOF() {
			c.CloseAfterFlush()
		}
	default:
		if c.fail(s.err); !c.closed && !c.notifyEOF() {
			c.Close(s.err)
		}
	}
}

// hasUnread reports whether the reader may deliver more input.
func (c *Conn) hasUnread() bool { return len(c.sock.got) > 0 || c.sock.err == nil }

// flush starts a goroutine that writes the output, unless a write is in flight.
func (c *Conn) flush() {
	switch {
	case c.sock.writing > 0, c.reset:
		c.blocked = true
	case c.writableLen() > 0:
		buf := c.takeWritable()
		writeDone := make(chan struct{})
		c.sock.writing, c.sock.writeDone = len(buf), writeDone
		c.loop.group.wg.Go(func() {
			err := c.sock.write(buf)
			close(writeDone)
			c.loop.postAlways(func() { c.wrote(buf, err) })
		})
	case c.closing && len(c.Out) == 0:
		c.finish()
	}
}

// write writes buf in pieces, so that a slow peer's progress is visible.
func (s *sock) write(buf []byte) error {
	for len(buf) > 0 {
		n, err := s.nc.Write(buf[:min(len(buf), readBufferSize)])
		if err != nil {
			return err
		}
		s.written.Add(int64(n))
		buf = buf[n:]
	}
	return nil
}

// WriteOnPanic makes a best-effort write of the output and p before a panic ends the process; c is unusable afterwards.
// It does nothing if output is held, or if a write is in flight that it could interleave with.
func (c *Conn) WriteOnPanic(p []byte) {
	if !c.closed && c.sock.writing == 0 && c.writableLen() == len(c.Out) {
		c.sock.nc.SetWriteDeadline(time.Now().Add(panicWriteTimeout))
		c.sock.nc.Write(append(c.Out, p...))
	}
}

const panicWriteTimeout = 100 * time.Millisecond

// takeWritable removes and returns the part of Out that is not held.
func (c *Conn) takeWritable() []byte {
	end := c.writableLen()
	buf, rest := c.Out[:end], c.Out[end:]
	c.base += int64(end)
	c.Out = nil
	if len(rest) > 0 {
		c.Out = append(c.loop.pool.Get(len(rest)), rest...)
	}
	return buf
}

// wrote is called on the loop when a write is done.
func (c *Conn) wrote(buf []byte, err error) {
	c.sock.writing = 0
	c.sock.written.Store(0)
	// Every write is asynchronous here. Call Drained only for those that a handler may have seen as a backlog.
	waited := c.blocked || c.notifyDrained || len(buf) > portableBuffer
	c.loop.pool.Put(buf)
	switch {
	case c.closed:
	case err != nil:
		c.fail(err)
	case c.writableLen() > 0:
		c.blocked = waited
		c.flush()
	case c.closing && len(c.Out) == 0:
		c.finish()
	default:
		c.blocked = false
		if waited {
			c.drained()
		}
	}
}

// finish closes a connection whose last byte is written.
func (c *Conn) finish() {
	if c.eof {
		c.Close(io.EOF)
	} else {
		c.Close(nil)
	}
}

type listenSock struct{ nl net.Listener }

func (s *listenSock) open(nl net.Listener) error {
	s.nl = nl
	return nil
}

// accept starts the listener's goroutine.
func (g *Group) accept(ln *listener, _ int) error {
	nl := ln.mu.sock.nl
	g.wg.Go(func() {
		for {
			nc, err := nl.Accept()
			switch {
			case err == nil:
				g.accepted(ln, nc)
			case errors.Is(err, net.ErrClosed):
				return
			default:
				g.acceptFailed(ln, err)
				time.Sleep(acceptPause)
			}
		}
	})
	return nil
}

func (g *Group) accepted(ln *listener, nc net.Conn) {
	if tcp, ok := nc.(*net.TCPConn); ok {
		if d := time.Duration(g.keepAlive.Load()); d > 0 {
			tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: d, Interval: max(time.Second, d/3), Count: 3})
		}
	}
	if ln.tls != nil {
		g.handshake(ln, nc)
		return
	}
	l := g.pick()
	c := &Conn{loop: l, ln: ln, sock: sock{nc: nc}}
	c.remote, c.isUnix = addrPortOf(nc.RemoteAddr())
	if !l.postAlways(func() { l.open(c, g.opts.NewConn) }) {
		l.load.Add(-1)
		nc.Close()
	}
}

func (p *poller) setBatchDelay(time.Duration) {}
