//go:build !linux

package bus

import (
	"net"
	"time"
)

// RoundTripTime returns TCP's round-trip time of a bus connection, which is known only on Linux.
func RoundTripTime(net.Conn) (rtt time.Duration, known bool) { return 0, false }
