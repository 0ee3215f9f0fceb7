package netloop

import (
	"crypto/tls"
	"errors"
	"net"

	"github.com/ringcache/ringcache/internal/tlsconn"
)

// ListenTLS is like ListenTCP for TLS clients. Options.NewConn sees a connection only after its handshake. config is
// called for each handshake, on any goroutine; if it returns nil, the client is refused.
func (g *Group) ListenTLS(addr string, config func() *tls.Config) (net.Addr, error) {
	return g.listenTLS(addr, &listener{tls: config})
}

// ListenSecondaryTLS is like ListenTLS, but [Conn.Secondary] is true for its connections.
func (g *Group) ListenSecondaryTLS(addr string, config func() *tls.Config) (net.Addr, error) {
	return g.listenTLS(addr, &listener{tls: config, secondary: true})
}

func (g *Group) listenTLS(addr string, ln *listener) (net.Addr, error) {
	if ln.tls == nil { // the listener would serve plaintext
		return nil, errors.New("a TLS listener needs a configuration")
	}
	return g.listenTCP(addr, ln)
}

// TLSStats counts the handshakes of all TLS listeners.
func (g *Group) TLSStats() tlsconn.Stats { return g.handshakes.Stats() }

// handshake starts the handshake of an accepted connection, which goes to a loop if that succeeds.
func (g *Group) handshake(ln *listener, nc net.Conn) {
	g.handshakes.Accept(nc, ln.tls, func(tc *tlsconn.Conn) {
		if ln.isClosed() {
			tc.Close()
		} else if l := g.pick(); !l.adopt(tc, ln, g.opts.NewConn, nil) {
			l.load.Add(-1)
		}
	})
}

// IsTLS reports whether the connection is encrypted. It may be called from any goroutine.
func (c *Conn) IsTLS() bool { return c.sock.tls != nil }

// PeerName returns the common name of the peer's verified TLS certificate, or "" if there is none.
func (c *Conn) PeerName() string {
	if !c.IsTLS() {
		return ""
	}
	return c.sock.tls.PeerName()
}
