//go:build !linux || race

package bus

import "net"

// withRawSyscalls returns nc unchanged. The optimization needs Linux, and would hide I/O from the race detector.
func withRawSyscalls(nc net.Conn) net.Conn { return nc }

func rawSend(uintptr, []byte) (n int, tried bool) { return 0, false }
