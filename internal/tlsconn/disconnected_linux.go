package tlsconn

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// disconnected reports whether either side has closed the socket, even if input is unread, or its deadline has passed.
func disconnected(raw syscall.RawConn) bool {
	var ready int
	err := raw.Read(func(fd uintptr) bool {
		ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		return true
	})
	return err != nil || ready > 0
}
