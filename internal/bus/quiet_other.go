//go:build !linux || race

package bus

import "net"

// Quiet returns the connection as it is. Only Linux has a cheaper way, and the race detector must see what goes through a connection.
func Quiet(nc net.Conn) net.Conn { return nc }
