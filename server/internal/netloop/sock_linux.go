//go:build linux && !front_portable

package netloop

import (
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// discardReads limits the reads that drain input before a graceful close. Unread input causes a TCP reset, which on
// some systems discards the last reply, often the error that explains the close.
const discardReads = 4

// sock is the descriptor of a Conn.
type sock struct {
	tls       *tlsState // nil for plaintext
	onRelease func()    // see Revocable; may be nil

	fd          int32
	interest    uint32 // the requested epoll events; 0 = not registered
	lowPriority bool   // registered in poller.lowPriority
	halfClosed  bool   // the peer has half-closed, so interest omits EPOLLRDHUP
	hungUp      bool   // the peer has closed this unix socket (EPOLLHUP)
	gone        bool   // fd is closed

	host                uint8 // hash of the remote IP address; see hostBit
	watched, inWatchSet bool  // Conn.Watch is on; the descriptor is currently in the watchSet
}

func (s *sock) inFlight() int { return 0 }
func (s *sock) number() int   { return int(s.fd) }

// unacked returns the number of written bytes that the peer has not acknowledged.
func (s *sock) unacked() int {
	n, err := unix.IoctlGetInt(int(s.fd), unix.SIOCOUTQ)
	if err != nil {
		return 0
	}
	return n
}

func (s *sock) discard() { unix.Close(int(s.fd)) }

func (s *sock) localAddr() string {
	if s.gone {
		return ""
	}
	sa, err := unix.Getsockname(int(s.fd))
	if err != nil {
		return ""
	}
	return addrPortOfSockaddr(sa).String()
}

// failure returns the socket's pending error, or io.EOF.
func (s *sock) failure() error {
	errno, err := unix.GetsockoptInt(int(s.fd), unix.SOL_SOCKET, unix.SO_ERROR)
	if err == nil && errno != 0 {
		return os.NewSyscallError("read", syscall.Errno(errno))
	}
	return io.EOF
}

// discardInput drops unread input, using buf as scratch space.
func (s *sock) discardInput(buf []byte) {
	for range discardReads {
		if n, _ := rawRecv(s.fd, buf); n < len(buf) {
			return
		}
	}
}

func (s *sock) resetOnClose() {
	_ = unix.SetsockoptLinger(int(s.fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
}
