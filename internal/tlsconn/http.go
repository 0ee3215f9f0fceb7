package tlsconn

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"
)

// ForHTTP returns the server side of a TLS connection for an http.Server, whose handshake runs within a's limits.
func (a *Acceptor) ForHTTP(nc net.Conn, config *tls.Config) net.Conn {
	c := Server(nc, config)
	return httpConn{Conn: c, tls: c, acceptor: a}
}

// httpConn offers only the methods of a net.Conn, and ConnectionState. If net/http found HandshakeContext, it would
// run the handshake itself, outside the Acceptor's limits, and log every failure.
type httpConn struct {
	net.Conn
	tls      *Conn
	acceptor *Acceptor
}

// ConnectionState runs the handshake. net/http calls it once, on the connection's goroutine, before the first read.
func (c httpConn) ConnectionState() tls.ConnectionState {
	_ = c.SetDeadline(time.Now().Add(HandshakeTimeout)) // if the socket is closed, the handshake says so
	if err := c.acceptor.Handshake(c.tls); err != nil {
		if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) { // a TCP health check, or a shutdown
			c.acceptor.explain(c.tls.socket, err)
		}
		c.tls.socket.Close()
		return tls.ConnectionState{}
	}
	_ = c.SetDeadline(time.Time{})
	return c.tls.ConnectionState()
}
