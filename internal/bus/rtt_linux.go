package bus

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// RoundTripTime returns TCP's smoothed round-trip time of a bus connection. The peer's kernel acknowledges data within
// about 40 ms, however busy its process is.
func RoundTripTime(nc net.Conn) (rtt time.Duration, known bool) {
	raw := rawConn(Socket(nc))
	if raw == nil {
		return 0, false
	}
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			rtt = time.Duration(info.Rtt) * time.Microsecond
		}
	})
	return rtt, rtt > 0
}
