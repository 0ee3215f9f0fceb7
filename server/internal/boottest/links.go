package boottest

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv/memnet"
)

// direction names a sender and a receiver.
type direction struct{ from, to *Node }

// Links injects faults between the nodes. Clients are not affected.
type Links struct {
	mu       sync.Mutex             // guards what follows
	conns    map[net.Conn]direction // the dialing ends
	cutUntil map[direction]time.Time
	latency  time.Duration // one way
}

func newLinks(rtt time.Duration) *Links {
	return &Links{conns: map[net.Conn]direction{}, cutUntil: map[direction]time.Time{}, latency: rtt / 2}
}

// nodeAt returns the node with that bus address, or nil.
func (c *Cluster) nodeAt(addr string) *Node {
	at, _ := netip.ParseAddrPort(addr)
	for _, n := range c.Nodes {
		if netip.MustParseAddrPort(n.Addr).Port()+config.BusPortOffset == at.Port() {
			return n
		}
	}
	return nil
}

// change runs fn under the lock, and applies the result to all connections.
func (l *Links) change(fn func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn()
	for nc, d := range l.conns {
		memnet.SetLatency(nc, l.latency)
		memnet.Stall(nc, l.cutUntil[direction{d.to, d.from}], l.cutUntil[d])
	}
}

func (l *Links) add(nc net.Conn, d direction) { l.change(func() { l.conns[nc] = d }) }

func (l *Links) remove(nc net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, nc)
}

// Cut drops the packets in one direction for some time. Connections deliver their data afterwards.
func (l *Links) Cut(from, to *Node, lasts time.Duration) {
	l.change(func() { l.cutUntil[direction{from, to}] = time.Now().Add(lasts) })
}

func (l *Links) isCut(d direction) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.cutUntil[d])
}

// Reset breaks the connections that one node has opened to another.
func (l *Links) Reset(from, to *Node) {
	l.change(func() {
		for nc, d := range l.conns {
			if d == (direction{from, to}) {
				memnet.Reset(nc)
			}
		}
	})
}

// SetLatency sets the one-way delay of all connections between nodes.
func (l *Links) SetLatency(d time.Duration) { l.change(func() { l.latency = d }) }
