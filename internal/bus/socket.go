package bus

import (
	"net"
	"syscall"

	"github.com/ringcache/ringcache/internal/tlsconn"
)

// A bus connection has up to three layers: guardedConn, tlsconn.Conn and the socket. This file reaches through them.

func unguarded(nc net.Conn) net.Conn {
	if c, ok := nc.(*guardedConn); ok {
		return c.Conn
	}
	return nc
}

// Socket returns the socket of a bus connection, for setting options. It must not be read or written.
func Socket(nc net.Conn) net.Conn {
	nc = unguarded(nc)
	if c, ok := nc.(*tlsconn.Conn); ok {
		return c.NetConn()
	}
	return nc
}

// rawConn returns nil if socket has no file descriptor.
func rawConn(socket net.Conn) syscall.RawConn {
	if sc, ok := socket.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// TryWriter returns a function that writes as much of p as nc accepts without blocking, and returns that count. It
// leaves errors to the next blocking write. The function must not run concurrently with any write to nc.
func TryWriter(nc net.Conn) func(p []byte) int {
	nc = unguarded(nc)
	if c, ok := nc.(*tlsconn.Conn); ok {
		return c.TryWrite
	}
	if raw := rawConn(nc); raw != nil {
		return rawTryWriter(raw)
	}
	return writeNothing
}

func writeNothing([]byte) int { return 0 }

// WithRawSyscalls wraps a connection that carries short messages while the process is idle. An ordinary system call
// would wake the runtime's sysmon thread, which costs more than the message. nc must not be in use yet.
func WithRawSyscalls(nc net.Conn) net.Conn {
	if c, ok := unguarded(nc).(*tlsconn.Conn); ok {
		c.WrapSocket(withRawSyscalls)
		return nc
	}
	return withRawSyscalls(nc)
}
