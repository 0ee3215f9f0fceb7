//go:build linux && !front_portable

package netloop

import (
	"time"

	"golang.org/x/sys/unix"
)

// Taken returns the offset of the output, counted as by Produced, up to which the peer's system has confirmed it. It
// returns false if nothing is known, or if the peer refuses more: a peer that has closed its socket refuses the first
// bytes after that.
func (c *Conn) Taken() (upTo int64, ok bool) {
	if c.closed {
		return 0, false
	}
	left := c.sock.unread()
	if !c.isUnix { // asked afterwards: a connection that is refused has nothing left to write either
		info, err := unix.GetsockoptTCPInfo(int(c.sock.fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil || info.State == unix.BPF_TCP_CLOSE {
			return 0, false
		}
	}
	return c.Written() - int64(left), true
}

// Silence returns for how long the peer's system has said nothing, if it owes an answer: it has not confirmed what was sent to it. One that takes nothing for now, but says
// so when it is asked, owes none.
func (c *Conn) Silence() (d time.Duration, owes bool) {
	if c.closed || c.isUnix {
		return 0, false
	}
	info, err := unix.GetsockoptTCPInfo(int(c.sock.fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0, false
	}
	return time.Duration(info.Last_ack_recv) * time.Millisecond, info.Unacked > 0 || info.Probes > 1
}
