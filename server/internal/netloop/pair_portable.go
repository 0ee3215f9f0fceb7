//go:build !linux || front_portable

package netloop

import "net"

// Pair returns the two ends of a connection that has no address. [Loop.Adopt] takes either. It uses no socket, so it
// also works in virtual time.
func Pair() (a, b net.Conn, err error) {
	a, b = net.Pipe()
	return pipeEnd{a}, pipeEnd{b}, nil
}

// pipeEnd poses as an unnamed Unix socket.
type pipeEnd struct{ net.Conn }

func (pipeEnd) LocalAddr() net.Addr  { return &net.UnixAddr{Net: "unix"} }
func (pipeEnd) RemoteAddr() net.Addr { return &net.UnixAddr{Net: "unix"} }
