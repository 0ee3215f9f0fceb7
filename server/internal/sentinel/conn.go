package sentinel

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/resp"
)

// conn is one client. One goroutine runs its commands, and a second one writes its events once it has subscribed.
type conn struct {
	s      *Server
	nc     net.Conn
	id     int64
	isTLS  bool
	bucket uint8
	route  route
	opened time.Time

	published  atomic.Pointer[state] // for other goroutines, which must not wait for mu
	loggedIn   atomic.Bool
	subscribed atomic.Bool // the second goroutine runs
	changes    chan change
	done       chan struct{} // closed when no more commands run
	pushing    sync.WaitGroup

	mu      sync.Mutex // guards what follows, and writes to nc
	out     resp.Writer
	closing bool
	replies replyMode
	muted   bool // the running command gets no reply, so it must not flush
	state
}

// state is what CLIENT LIST shows of a client.
type state struct {
	user, name, libName, libVersion string
	proto                           int
	noEvict                         bool
	tracking                        tracking
	channels, patterns              []string
	lastCommand                     string
	lastActive                      time.Time
}

func newConn(s *Server, nc net.Conn, id int64, isTLS bool) *conn {
	c := &conn{
		s: s, nc: nc, id: id, isTLS: isTLS, bucket: bucketOf(nc.RemoteAddr()),
		changes: make(chan change, maxQueued), done: make(chan struct{}), out: resp.Writer{Proto: 2},
		route: routeOf(nc.LocalAddr(), s.opt.ReplaceLoopback), opened: time.Now(),
	}
	c.state = state{user: acl.DefaultName, proto: c.out.Proto, lastCommand: "NULL", lastActive: c.opened}
	c.publish()
	c.loggedIn.Store(s.opt.Settings().Password == "")
	return c
}

// publish shows a copy of the state to other goroutines. The caller must hold c.mu.
func (c *conn) publish() {
	st := c.state
	st.channels, st.patterns = slices.Clone(st.channels), slices.Clone(st.patterns)
	c.published.Store(&st)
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
		c.run(args)
		if c.publish(); len(c.out.B) >= flushAt {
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
			for _, e := range ch.events(c.s.opt.Names, c.bucket, c.isTLS, c.route) {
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
