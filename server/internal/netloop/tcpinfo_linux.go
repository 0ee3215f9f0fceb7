//go:build linux && !front_portable

package netloop

import (
	"time"

	"golang.org/x/sys/unix"
)

// Acked returns the output offset (as in Produced) that the peer's TCP stack has acknowledged. It returns false if that
// is unknown or the connection was reset, as happens on the first write after the peer closed its socket. With TLS,
// the offset is too low by the overhead of the unacknowledged records.
func (c *Conn) Acked() (upTo int64, ok bool) {
	if c.closed || c.reset {
		return 0, false
	}
	left := c.sock.unacked()
	if !c.isUnix { // checked second, because a reset also empties the send queue
		info, err := unix.GetsockoptTCPInfo(int(c.sock.fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil || info.State == unix.BPF_TCP_CLOSE {
			return 0, false
		}
	}
	return max(0, c.Written()-int64(left)), true
}

// Silence returns the time since the peer's last TCP acknowledgement, and whether one is outstanding. A peer that
// answers zero-window probes has none outstanding.
func (c *Conn) Silence() (d time.Duration, awaitingAck bool) {
	if c.closed || c.isUnix {
		return 0, false
	}
	info, err := unix.GetsockoptTCPInfo(int(c.sock.fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0, false
	}
	return time.Duration(info.Last_ack_recv) * time.Millisecond, info.Unacked > 0 || info.Probes > 1
}

// MinRTT returns the shortest round trip that TCP has measured in the last minutes, or false if that is unknown. It
// does not depend on how busy either process is.
func (c *Conn) MinRTT() (_ time.Duration, ok bool) {
	if c.closed || c.isUnix {
		return 0, false
	}
	info, err := unix.GetsockoptTCPInfo(int(c.sock.fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0, false
	}
	return time.Duration(info.Min_rtt) * time.Microsecond, info.Min_rtt > 0
}
