package replicator

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
)

// PeerConn is a connection that delivers forwarded requests. Except for stale, only its event loop uses it.
type PeerConn struct {
	Since    time.Duration // monotonic time at which it was accepted
	Replaced func()        // called, on any loop, when a newer connection supersedes this one

	origins [2]uint64   // IDs under which the sending event loop issues write IDs; it has two
	stale   atomic.Bool // the sender has opened a newer connection, so writes on this one are refused
}

// RegisterConn records that b is an origin's connection number conn, and reports whether it is the newest.
func (rep *Replicator) RegisterConn(b *PeerConn, origin uint64, conn uint16) bool {
	if b.stale.Load() {
		return false
	}
	for i := range b.origins {
		switch b.origins[i] {
		case origin:
			return true
		case 0:
			b.origins[i] = origin
			old, ok := rep.origins.join(b, origin, conn)
			if old != nil {
				old.Replaced()
			}
			return ok
		}
	}
	return false // protocol violation: an event loop issues write IDs under only two origins
}

// UnregisterConn records that a connection has closed.
func (rep *Replicator) UnregisterConn(b *PeerConn) { rep.origins.leave(b) }

// origins tracks the newest connection of each issuer of write IDs. Requests on an older one have been resent.
type origins struct {
	sync.Mutex // leaf lock
	newest     map[uint64]originConn
}

type originConn struct {
	b     *PeerConn // nil once closed
	conn  uint16    // the origin's connection number, modulo 2^16
	since time.Duration
}

// maxOvertaking bounds how long after its successor an older connection can arrive. A later one counts as newer
// regardless of its number, because numbers wrap around, and a loop shares one counter among all peers.
const maxOvertaking = 2 * bus.DialLost

// maxKnownOrigins bounds the origins that are remembered though their connections are closed.
const maxKnownOrigins = 4096

// join makes b the origin's newest connection, and returns the one it replaces. ok is false if b is outdated.
func (o *origins) join(b *PeerConn, origin uint64, conn uint16) (replaced *PeerConn, ok bool) {
	o.Lock()
	defer o.Unlock()
	if old, known := o.newest[origin]; known {
		if int16(conn-old.conn) < 0 && b.Since < old.since+maxOvertaking { // the counters wrap around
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

func (o *origins) leave(b *PeerConn) {
	o.Lock()
	defer o.Unlock()
	for _, origin := range b.origins {
		if c := o.newest[origin]; origin != 0 && c.b == b {
			o.newest[origin] = originConn{nil, c.conn, c.since}
		}
	}
}
