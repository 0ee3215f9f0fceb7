package persistence

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv/memnet"
)

// direction names a sender and a receiver.
type direction struct{ from, to *node }

// links injects faults between the nodes. Clients are not affected.
type links struct {
	mu       sync.Mutex             // guards what follows
	conns    map[net.Conn]direction // the dialing ends
	cutUntil map[direction]time.Time
	latency  time.Duration // one way
}

func newLinks(rtt time.Duration) *links {
	return &links{conns: map[net.Conn]direction{}, cutUntil: map[direction]time.Time{}, latency: rtt / 2}
}

// nodeAt returns the node with that bus address, or nil.
func (c *cluster) nodeAt(addr string) *node {
	at, _ := netip.ParseAddrPort(addr)
	for _, n := range c.nodes {
		if netip.MustParseAddrPort(n.addr).Port()+config.BusPortOffset == at.Port() {
			return n
		}
	}
	return nil
}

// change runs fn under the lock, and applies the result to all connections.
func (l *links) change(fn func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn()
	for nc, d := range l.conns {
		memnet.SetLatency(nc, l.latency)
		memnet.Stall(nc, l.cutUntil[direction{d.to, d.from}], l.cutUntil[d])
	}
}

func (l *links) add(nc net.Conn, d direction) { l.change(func() { l.conns[nc] = d }) }

func (l *links) remove(nc net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, nc)
}

// cut drops the packets in one direction for some time. Connections deliver their data afterwards.
func (l *links) cut(from, to *node, lasts time.Duration) {
	l.change(func() { l.cutUntil[direction{from, to}] = time.Now().Add(lasts) })
}

func (l *links) isCut(d direction) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.cutUntil[d])
}

// reset breaks the connections that one node has opened to another.
func (l *links) reset(from, to *node) {
	l.change(func() {
		for nc, d := range l.conns {
			if d == (direction{from, to}) {
				memnet.Reset(nc)
			}
		}
	})
}
