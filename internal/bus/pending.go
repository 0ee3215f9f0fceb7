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
	wholeNetwork = 64
)

// pending tracks connections during their handshake. When it is full, it evicts the oldest unauthenticated connection
// of the source with the most connections, so idle connections cannot lock nodes out. There is no per-source limit,
// because many nodes may share an address and connect at once.
type pending struct {
	sync.Mutex
	guests []*guest // oldest first
	of     map[netip.Prefix]int
	closed bool
}

// pendingConn is a connection during its handshake. The mutex of pending guards its fields.
type guest struct {
	nc     net.Conn
	from   netip.Prefix
	proved bool
	ousted bool
}

func network(a net.Addr) netip.Prefix {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	ip := tcp.AddrPort().Addr().Unmap().WithZone("")
	bits := ip.BitLen()
	if ip.Is6() {
		bits = wholeNetwork
	}
	p, _ := ip.Prefix(bits)
	return p
}

// add registers a connection and sets its deadline. It returns nil after close, or if p is full and cannot evict.
func (p *pending) enter(nc net.Conn, deadline time.Time) *guest {
	g := &guest{nc: nc, from: network(nc.RemoteAddr())}
	p.Lock()
	defer p.Unlock()
	if p.closed || len(p.guests) >= maxPending && !p.oust() {
		return nil
	}
	p.guests = append(p.guests, g)
	if p.of == nil {
		p.of = map[netip.Prefix]int{}
	}
	p.of[g.from]++
	_ = nc.SetDeadline(deadline)
	return g
}

// evict closes one unauthenticated connection, and reports whether there was one. The caller must hold the lock.
func (p *pending) oust() bool {
	var out *guest
	for _, g := range p.guests {
		if !g.proved && (out == nil || p.of[g.from] > p.of[out.from]) {
			out = g
		}
	}
	if out == nil {
		return false
	}
	out.ousted = true
	_ = out.nc.Close()
	p.drop(out)
	return true
}

func (p *pending) drop(g *guest) {
	for i, o := range p.guests {
		if o == g {
			p.guests = append(p.guests[:i], p.guests[i+1:]...)
			if p.of[g.from]--; p.of[g.from] == 0 {
				delete(p.of, g.from)
			}
			return
		}
	}
}

// markAuthenticated protects a connection from eviction. It returns false if the connection was already evicted.
func (p *pending) prove(g *guest) bool {
	p.Lock()
	defer p.Unlock()
	g.proved = true
	return !g.ousted
}

// finish unregisters a connection after its handshake, and reports whether it was evicted or p was closed meanwhile.
func (p *pending) leave(g *guest) (ousted, closed bool) {
	p.Lock()
	defer p.Unlock()
	p.drop(g)
	return g.ousted, p.closed
}

// close aborts all handshakes and rejects new ones.
func (p *pending) close() {
	p.Lock()
	defer p.Unlock()
	p.closed = true
	for _, g := range p.guests {
		_ = g.nc.Close()
	}
}
