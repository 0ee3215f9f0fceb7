//go:build !race

package bus

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// rawSyscallConn reads and writes with non-blocking system calls that bypass the Go scheduler.
type rawSyscallConn struct {
	net.Conn
	raw syscall.RawConn
}

// maxRawTransfer limits the bytes per system call, because a raw call cannot be preempted.
const maxRawTransfer = 64 << 10

// withRawSyscalls is WithRawSyscalls for a connection without a TLS layer.
func withRawSyscalls(nc net.Conn) net.Conn {
	if tcp, ok := unguarded(nc).(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &rawSyscallConn{nc, raw}
		}
	}
	return nc
}

func (c *rawSyscallConn) Read(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	var errno syscall.Errno
	err = c.raw.Read(func(fd uintptr) bool {
		n, errno = transfer(unix.SYS_RECVFROM, fd, p, 0)
		return errno != unix.EAGAIN
	})
	if n == 0 && errno == 0 && err == nil {
		return 0, io.EOF
	}
	return n, c.opError("read", errno, err)
}

func (c *rawSyscallConn) Write(p []byte) (n int, err error) {
	var errno syscall.Errno
	err = c.raw.Write(func(fd uintptr) bool {
		for errno = 0; errno == 0 && n < len(p); {
			var some int
			some, errno = transfer(unix.SYS_SENDTO, fd, p[n:], unix.MSG_NOSIGNAL)
			n += some
		}
		return errno != unix.EAGAIN
	})
	return n, c.opError("write", errno, err)
}

// opError converts the result of a call to the error that package net would return.
func (c *rawSyscallConn) opError(op string, errno syscall.Errno, waiting error) error {
	if waiting != nil || errno == 0 {
		return waiting
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}

// transfer calls recv(2) or send(2). n is 0 on error.
func transfer(call, fd uintptr, p []byte, flags uintptr) (n int, errno syscall.Errno) {
	for {
		r, _, errno := unix.RawSyscall6(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(min(len(p), maxRawTransfer)), flags|unix.MSG_DONTWAIT, 0, 0)
		if errno == 0 {
			return int(r), 0
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}

// rawSend writes as much of p as the socket accepts, unless p is too long for a raw call.
func rawSend(fd uintptr, p []byte) (n int, tried bool) {
	if tried = len(p) <= maxRawTransfer; tried {
		n, _ = transfer(unix.SYS_SENDTO, fd, p, unix.MSG_NOSIGNAL)
	}
	return n, tried
}
