package sentinel

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/resp"
)

// conn is one client. One goroutine runs its commands, and a second one writes its events once it has subscribed.
type conn struct {
	s      *Server
	nc     net.Conn
	id     int64
	isTLS  bool
	bucket uint8

	loggedIn   atomic.Bool
	subscribed atomic.Bool // the second goroutine runs
	changes    chan change
	done       chan struct{} // closed when no more commands run
	pushing    sync.WaitGroup

	mu                 sync.Mutex // guards what follows, and writes to nc
	out                resp.Writer
	name               string
	closing            bool
	channels, patterns []string
}

func newConn(s *Server, nc net.Conn, id int64, isTLS bool) *conn {
	c := &conn{
		s: s, nc: nc, id: id, isTLS: isTLS, bucket: bucketOf(nc.RemoteAddr()),
		changes: make(chan change, maxQueued), done: make(chan struct{}), out: resp.Writer{Proto: 2},
	}
	c.loggedIn.Store(s.opt.Settings().Password == "")
	return c
}

// serve runs the connection until it ends.
func (c *conn) serve() {
	defer c.nc.Close()
	if !c.loggedIn.Load() {
		_ = c.nc.SetReadDeadline(time.Now().Add(loginTimeout))
	}
	defer context.AfterFunc(c.s.ctx, func() {
		_ = c.nc.SetReadDeadline(time.Now())
		time.AfterFunc(closeTimeout, func() { _ = c.nc.Close() })
	})()
	defer c.pushing.Wait()
	defer close(c.done)

	var requests resp.Reader
	requests.SetLimits(requestLimits)
	defer requests.Release()
	buf := make([]byte, 1<<10)
	for {
		n, err := c.nc.Read(buf)
		requests.Feed(buf[:n])
		if !c.runAll(&requests) || err != nil {
			return
		}
		requests.Keep()
	}
}

// runAll answers the complete requests, and reports whether the connection stays open.
func (c *conn) runAll(requests *resp.Reader) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.closing {
		cmd, ok, err := requests.Next()
		if err != nil {
			c.out.Error("ERR " + err.Error())
			c.closing = true
		}
		if !ok {
			break
		}
		args := make([]string, len(cmd.Args))
		for i, arg := range cmd.Args {
			args[i] = string(arg)
		}
		if c.run(args); len(c.out.B) >= flushAt {
			c.flush()
		}
	}
	c.flush()
	return !c.closing
}

// flush writes the output. While it waits, no more requests are read. The caller must hold c.mu.
func (c *conn) flush() {
	if len(c.out.B) == 0 {
		return
	}
	_ = c.nc.SetWriteDeadline(time.Now().Add(writeTimeout))
	if _, err := c.nc.Write(c.out.B); err != nil {
		c.closing = true
		_ = c.nc.Close()
	}
	c.out.B = nil
}

// notify queues a change without blocking. It disconnects a subscriber that lags too far, which then looks up again.
func (c *conn) notify(ch change) {
	if !c.subscribed.Load() {
		return
	}
	select {
	case c.changes <- ch:
	default:
		_ = c.nc.Close()
	}
}

// push writes the events of queued changes.
func (c *conn) push() {
	for {
		select {
		case ch := <-c.changes:
			c.mu.Lock()
			for _, e := range ch.events(c.s.opt.Names, c.bucket, c.isTLS) {
				if c.deliver(e); len(c.out.B) >= flushAt {
					c.flush()
				}
			}
			c.flush()
			c.mu.Unlock()
		case <-c.done:
			if len(c.changes) == 0 {
				return
			}
		}
	}
}

// strings writes bulk strings.
func (c *conn) strings(texts ...string) {
	for _, text := range texts {
		c.out.BulkString(text)
	}
}
