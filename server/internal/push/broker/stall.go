package broker

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
)

// A long command stalls its loop, and so silences that loop's connections, although the node has not failed. Before
// either end drops the other, the receiver dials again and resumes the stream. An end whose loop is still stalled
// serves the new connection with goroutines.

// maxProbeTime limits how long a new connection waits for its loop.
const maxProbeTime = 100 * time.Millisecond

var errStalled = errors.New("the connection has stalled")

// responds reports whether the loop runs a posted function in time. It must not be called on a loop.
func (l *Loop) responds(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, l.broker.probeTimeout)
	defer cancel()
	l.ev.PostWait(ctx, cancel)
	<-ctx.Done()
	return !errors.Is(ctx.Err(), context.DeadlineExceeded)
}

// countTick advances the source's timeouts, and ends a stalled connection without dropping the peer. While reading is
// paused, only unwritten heartbeats reveal a stall.
func (s *source) countTick() {
	s.out.Lock()
	defer s.out.Unlock()
	silent := !s.blocked.Load() && s.silentTicks.Add(1) == redialTicks
	if c := s.out.conn; c != nil && (silent || c.due.Load() && c.dueTicks.Add(1) == redialTicks) {
		c.close(errStalled)
		s.disconnect()
		s.stalled = true
	}
}

// serveWithoutLoop is serve with blocking reads and writes.
func (c *conn) serveWithoutLoop(nc net.Conn) error {
	var writer sync.WaitGroup
	defer writer.Wait()
	defer bus.CloseWith(c.ctx, nc)()
	writer.Go(func() { c.close(c.writeTo(nc)) })
	for buf := make([]byte, maxChunk); c.ctx.Err() == nil; {
		n, err := nc.Read(buf)
		if n > 0 && c.ctx.Err() == nil {
			err = errors.Join(c.receive(buf[:n]), err)
		}
		if err != nil {
			c.close(err)
		}
	}
	return context.Cause(c.ctx)
}

// writeTo writes the output until the connection ends.
func (c *conn) writeTo(nc net.Conn) (err error) {
	for err == nil {
		ack, p, more := c.out.take(c)
		if ack > 0 {
			_, err = nc.Write(controlFrame(frameAck, ack, 0).appendTo(nil))
		}
		if err == nil && len(p) > 0 {
			_, err = nc.Write(p)
		}
		if err == nil && !more {
			select {
			case <-c.wakeWriter:
			case <-c.ctx.Done():
				err = c.ctx.Err()
			}
		}
	}
	return err
}
