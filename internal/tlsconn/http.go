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
	return httpConn{Server(nc, config), a}
}

type httpConn struct {
	*Conn
	acceptor *Acceptor
}

// ConnectionState runs the handshake. net/http calls it once, on the connection's goroutine, before the first read.
func (c httpConn) ConnectionState() tls.ConnectionState {
	_ = c.SetDeadline(time.Now().Add(HandshakeTimeout)) // if the socket is closed, the handshake says so
	if err := c.acceptor.Handshake(c.Conn); err != nil {
		if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) { // a TCP health check, or a shutdown
			c.acceptor.explain(c.socket, err)
		}
		c.socket.Close()
		return tls.ConnectionState{}
	}
	_ = c.SetDeadline(time.Time{})
	return c.Conn.ConnectionState()
}
