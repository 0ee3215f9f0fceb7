package broker

import (
	"net"
	"sync"
)

// outbox is a queue of frames that any goroutine may fill, and that an event loop writes to a connection.
type outbox struct {
	sync.Mutex
	queue
	keep bool  // written frames stay queued, until the peer acknowledges them
	conn *conn // nil while disconnected
}

// attach sets the connection, which will write from offset at. The caller must hold the mutex.
func (o *outbox) attach(c *conn, at uint64) { o.conn, c.out, c.at = c, o, at }

// detach closes the connection, if there is one. The caller must hold the mutex.
func (o *outbox) detach() {
	if o.conn != nil {
		o.conn.close(net.ErrClosed)
		o.conn = nil
	}
}

// put queues a frame and has it written. The caller must hold the mutex.
func (o *outbox) put(ev *Event) {
	o.add(ev)
	o.requestFlush(nil)
}

// requestFlush is [conn.requestFlush] if there are unwritten frames. The caller must hold the mutex.
func (o *outbox) requestFlush(from *Loop) {
	if c := o.conn; c != nil && c.at < o.end {
		c.requestFlush(from)
	}
}

// flushFrom is requestFlush for a loop's Work. That loop writes small output itself, instead of waking another. The
// caller must hold the mutex.
func (o *outbox) flushFrom(l *Loop) {
	c := o.conn
	if c != nil && c.loop != l && c.drained.Load() && o.start <= c.at && c.at < o.end && o.end-c.at <= maxChunk {
		for full := false; c.at < o.end && !full; {
			p := o.from(c.at)
			n := c.sock.TryWriteFrom(l.ev, p)
			c.at, full = c.at+uint64(n), n < len(p)
		}
	}
	o.requestFlush(l)
}

// take returns what c must write next: an acknowledgement unless ack is 0, and then p, whose bytes never change.
func (o *outbox) take(c *conn) (ack uint64, p []byte, more bool) {
	o.Lock()
	defer o.Unlock()
	if o.conn != c {
		return 0, nil, false
	}
	ack, c.ack = c.ack, 0
	c.at = max(c.at, o.start) // guards against a peer that acknowledges unsent bytes
	p = o.from(c.at)
	p = p[:min(len(p), maxBacklog)]
	if ack > 0 || len(p) > 0 {
		c.drained.Store(false)
	}
	if c.at += uint64(len(p)); !o.keep {
		o.drop(c.at)
	}
	return ack, p, c.at < o.end
}
