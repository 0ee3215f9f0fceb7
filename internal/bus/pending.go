package bus

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// maxPending bounds the accepted connections that have not finished their handshake: each costs a goroutine and a
	// descriptor. A cluster of 1000 nodes that starts at once stays below it, as a handshake takes about a millisecond.
	maxPending = 256
	// ipv6PrefixBits is the IPv6 prefix length that counts as one source, because a host usually controls a whole /64.
	ipv6PrefixBits = 64
)

// pending tracks connections during their handshake. When it is full, it evicts the oldest unauthenticated connection
// of the source with the most connections, so idle connections cannot lock nodes out. There is no per-source limit,
// because many nodes may share an address and connect at once.
type pending struct {
	sync.Mutex
	conns     []*pendingConn // oldest first
	perSource map[netip.Prefix]int
	closed    bool
}

// pendingConn is a connection during its handshake. The mutex of pending guards its fields.
type pendingConn struct {
	nc            net.Conn
	from          netip.Prefix
	authenticated bool
	evicted       bool
}

func sourcePrefix(a net.Addr) netip.Prefix {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	ip := tcp.AddrPort().Addr().Unmap().WithZone("")
	bits := ip.BitLen()
	if ip.Is6() {
		bits = ipv6PrefixBits
	}
	p, _ := ip.Prefix(bits)
	return p
}

// add registers a connection and sets its deadline. It returns nil after close, or if p is full and cannot evict.
func (p *pending) add(nc net.Conn, deadline time.Time) *pendingConn {
	c := &pendingConn{nc: nc, from: sourcePrefix(nc.RemoteAddr())}
	p.Lock()
	defer p.Unlock()
	if p.closed || len(p.conns) >= maxPending && !p.evict() {
		return nil
	}
	p.conns = append(p.conns, c)
	if p.perSource == nil {
		p.perSource = map[netip.Prefix]int{}
	}
	p.perSource[c.from]++
	_ = nc.SetDeadline(deadline)
	return c
}

// evict closes one unauthenticated connection, and reports whether there was one. The caller must hold the lock.
func (p *pending) evict() bool {
	var out *pendingConn
	for _, c := range p.conns {
		if !c.authenticated && (out == nil || p.perSource[c.from] > p.perSource[out.from]) {
			out = c
		}
	}
	if out == nil {
		return false
	}
	out.evicted = true
	_ = out.nc.Close()
	p.removeLocked(out)
	return true
}

func (p *pending) removeLocked(c *pendingConn) {
	for i, o := range p.conns {
		if o == c {
			p.conns = append(p.conns[:i], p.conns[i+1:]...)
			if p.perSource[c.from]--; p.perSource[c.from] == 0 {
				delete(p.perSource, c.from)
			}
			return
		}
	}
}

// markAuthenticated protects a connection from eviction. It returns false if the connection was already evicted.
func (p *pending) markAuthenticated(c *pendingConn) bool {
	p.Lock()
	defer p.Unlock()
	c.authenticated = true
	return !c.evicted
}

// finish unregisters a connection after its handshake, and reports whether it was evicted or p was closed meanwhile.
func (p *pending) finish(c *pendingConn) (evicted, closed bool) {
	p.Lock()
	defer p.Unlock()
	p.removeLocked(c)
	return c.evicted, p.closed
}

// close aborts all handshakes and rejects new ones.
func (p *pending) close() {
	p.Lock()
	defer p.Unlock()
	p.closed = true
	for _, c := range p.conns {
		_ = c.nc.Close()
	}
}
