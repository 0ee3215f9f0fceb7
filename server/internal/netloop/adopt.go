package netloop

import "net"

// A Revocable wraps a connection whose first owner must still be able to close it after [Loop.Adopt].
type Revocable interface {
	// Handover returns the connection to adopt. abort closes it with a non-nil error, and may be called at any time,
	// from any goroutine. release is called once, when the connection is closed or cannot be adopted.
	Handover(abort func(error)) (inner net.Conn, release func())
}

// Adopt takes ownership of nc: a *net.TCPConn or *net.UnixConn with nothing buffered, a *tlsconn.Conn over one after
// its handshake, or a [Revocable] of any of these. h creates its handler, as Options.NewConn does. On failure, or if
// the loop has stopped, nc is closed and h is never called. Adopt may be called from any goroutine.
func (l *Loop) Adopt(nc net.Conn, h func(*Conn) Handler) {
	r, ok := nc.(Revocable)
	if !ok {
		l.adopt(nc, nil, h, nil)
		return
	}
	var ( // owned by the loop; either may be set first
		conn    *Conn
		aborted error
	)
	inner, release := r.Handover(func(err error) {
		l.postAlways(func() {
			if aborted = err; conn != nil {
				conn.Close(err)
			}
		})
	})
	open := func(c *Conn) Handler {
		handler := h(c)
		if conn = c; aborted != nil {
			c.Close(aborted)
		}
		return handler
	}
	if !l.adopt(inner, nil, open, release) {
		release()
	}
}

// adopt hands nc to the loop, and reports whether that succeeded. ln and onRelease may be nil.
func (l *Loop) adopt(nc net.Conn, ln *listener, h func(*Conn) Handler, onRelease func()) bool {
	s, err := detach(nc)
	if err != nil {
		nc.Close()
		l.group.notServed(addrString(nc.RemoteAddr()), err)
		return false
	}
	s.onRelease = onRelease
	remote, isUnix := addrPortOf(nc.RemoteAddr())
	c := &Conn{loop: l, ln: ln, sock: s, remote: remote, isUnix: isUnix}
	if !l.postAlways(func() { l.open(c, h) }) {
		c.sock.discard()
		return false
	}
	return true
}
