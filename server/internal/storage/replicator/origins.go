package replicator

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
)

// Caller is a connection by which requests of another node come. But for what is atomic it is used by its loop alone.
type Caller struct {
	Since    time.Duration // monotonic: when it came
	Replaced func()        // is called on any loop when the other node has opened a connection in its place

	origins [2]uint64   // whose requests have come, of the other node's own: a loop has two
	stale   atomic.Bool // it has been replaced
}

// Joined reports whether a connection is the newest of an origin of requests, by the origin's count of its connections.
func (c *Replicator) Joined(b *Caller, origin uint64, conn uint16) bool {
	if b.stale.Load() {
		return false
	}
	for i := range b.origins {
		switch b.origins[i] {
		case origin:
			return true
		case 0:
			b.origins[i] = origin
			old, ok := c.origins.join(b, origin, conn)
			if old != nil {
				old.Replaced()
			}
			return ok
		}
	}
	return false // more than a link has
}

// Left notes that a connection is closed.
func (c *Replicator) Left(b *Caller) { c.origins.leave(b) }

// origins knows the newest connection of each origin of requests. What is still read from an older one was sent again on the newer.
type origins struct {
	sync.Mutex // leaf
	newest     map[uint64]originConn
}

type originConn struct {
	b     *Caller       // nil once it is closed
	conn  uint16        // the origin's count of its connections, modulo 2^16
	since time.Duration // when it came
}

// maxOvertaking is by how much later than its successor a connection may come: its origin has given it up by then. One that comes later still is newer,
// whatever the counts say: they go round, and each loop has one for its connections to all nodes.
const maxOvertaking = 2 * bus.DialLost

// maxKnownOrigins bounds the origins that are remembered though their connections are closed.
const maxKnownOrigins = 4096

// join notes that b is the origin's connection of that number, and reports false where a newer one has come before. It answers the one that b replaces.
func (o *origins) join(b *Caller, origin uint64, conn uint16) (replaced *Caller, ok bool) {
	o.Lock()
	defer o.Unlock()
	if old, known := o.newest[origin]; known {
		if int16(conn-old.conn) < 0 && b.Since < old.since+maxOvertaking { //nolint:gosec // a distance on the circle of 2^16
			return nil, false
		}
		if old.b != nil && old.b != b {
			replaced = old.b
			replaced.stale.Store(true)
		}
	} else if len(o.newest) >= maxKnownOrigins {
		for id, c := range o.newest {
			if c.b == nil {
				delete(o.newest, id)
				break
			}
		}
	}
	if o.newest == nil {
		o.newest = map[uint64]originConn{}
	}
	o.newest[origin] = originConn{b, conn, b.Since}
	return replaced, true
}

// leave notes that b is closed.
func (o *origins) leave(b *Caller) {
	o.Lock()
	defer o.Unlock()
	for _, origin := range b.origins {
		if c := o.newest[origin]; origin != 0 && c.b == b {
			o.newest[origin] = originConn{nil, c.conn, c.since}
		}
	}
}
