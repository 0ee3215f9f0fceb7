//go:build !linux || race

package bus

import "net"

// WithRawSyscalls returns nc unchanged. The optimization needs Linux, and would hide I/O from the race detector.
func WithRawSyscalls(nc net.Conn) net.Conn { return nc }
