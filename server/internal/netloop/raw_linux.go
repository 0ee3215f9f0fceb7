//go:build linux && !front_portable

package netloop

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringcache/ringcache/internal/tlsconn"
)

// rawEpollWait is epoll_wait(2) as a raw system call. It returns 0 on an error, which can only be EINTR.
func rawEpollWait(epoll int, events []unix.EpollEvent, millis int) int {
	n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(epoll), uintptr(unsafe.Pointer(unsafe.SliceData(events))),
		uintptr(len(events)), uintptr(millis), 0, 0)
	if errno != 0 {
		return 0
	}
	return int(n)
}

// rawRecv is recv(2) as a raw system call. n is 0 on an error.
func rawRecv(fd int32, p []byte) (n int, errno syscall.Errno) {
	r, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))),
		uintptr(len(p)), unix.MSG_DONTWAIT, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(r), 0
}

// rawSend is send(2) as a raw system call, without SIGPIPE. n is 0 on an error.
func rawSend(fd int32, p []byte) (n int, errno syscall.Errno) {
	r, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))),
		uintptr(len(p)), unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(r), 0
}

// dupSocket duplicates the descriptor of a net.Conn or net.Listener. The duplicate is unknown to Go's netpoller, and
// inherits the non-blocking mode.
func dupSocket(from any) (fd int, err error) {
	sc, ok := from.(syscall.Conn)
	if !ok {
		return -1, errors.New("not a plain socket")
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return -1, err
	}
	cerr := raw.Control(func(old uintptr) { fd, err = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) })
	if cerr != nil {
		return -1, cerr
	}
	if err != nil {
		return -1, os.NewSyscallError("fcntl", err)
	}
	return fd, nil
}

// detach takes the descriptor out of nc, and closes nc.
func detach(nc net.Conn) (sock, error) {
	switch nc := nc.(type) {
	case *tlsconn.Conn:
		return detachTLS(nc)
	case *net.TCPConn, *net.UnixConn, *acceptedSocket:
	default:
		return sock{}, errors.New("neither a TCP nor a unix connection")
	}
	fd, err := dupSocket(nc)
	if err != nil {
		return sock{}, err
	}
	nc.Close()
	return sock{fd: int32(fd)}, nil
}

// addrPortOfSockaddr converts an IP socket address, and returns the zero value for other families.
func addrPortOfSockaddr(sa unix.Sockaddr) netip.AddrPort {
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(sa.Addr), uint16(sa.Port))
	case *unix.SockaddrInet6:
		ip := netip.AddrFrom16(sa.Addr).Unmap()
		if sa.ZoneId != 0 && ip.Is6() {
			ip = ip.WithZone(strconv.Itoa(int(sa.ZoneId)))
		}
		return netip.AddrPortFrom(ip, uint16(sa.Port))
	}
	return netip.AddrPort{}
}
