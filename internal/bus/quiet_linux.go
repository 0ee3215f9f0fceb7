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

// quietConn is a connection that reads and writes without telling Go's scheduler of the system calls. They never wait.
type quietConn struct {
	net.Conn
	raw syscall.RawConn
}

// quietMost is how many bytes one system call takes at most, since nothing can interrupt it.
const quietMost = 64 << 10

// Quiet returns a connection for short messages that come when the process has nothing else to do. An ordinary system call would wake the thread that watches
// over Go's scheduler, which costs more than the message.
func Quiet(nc net.Conn) net.Conn {
	if tcp, ok := nc.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &quietConn{nc, raw}
		}
	}
	return nc
}

// Read implements net.Conn.
func (c *quietConn) Read(p []byte) (n int, err error) {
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
	return n, c.failure("read", errno, err)
}

// Write implements net.Conn.
func (c *quietConn) Write(p []byte) (n int, err error) {
	var errno syscall.Errno
	err = c.raw.Write(func(fd uintptr) bool {
		for errno = 0; errno == 0 && n < len(p); {
			var some int
			some, errno = transfer(unix.SYS_SENDTO, fd, p[n:], unix.MSG_NOSIGNAL)
			n += some
		}
		return errno != unix.EAGAIN
	})
	return n, c.failure("write", errno, err)
}

// failure is the error of a call as package net gives it, or nil.
func (c *quietConn) failure(op string, errno syscall.Errno, waiting error) error {
	if waiting != nil || errno == 0 {
		return waiting
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}

// transfer is recv(2) or send(2). n is 0 if errno is not.
func transfer(call, fd uintptr, p []byte, flags uintptr) (n int, errno syscall.Errno) {
	for {
		r, _, errno := unix.RawSyscall6(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(min(len(p), quietMost)), flags|unix.MSG_DONTWAIT, 0, 0)
		if errno == 0 {
			return int(r), 0
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}
