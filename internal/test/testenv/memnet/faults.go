package memnet

import (
	"net"
	"time"
)

// The functions of this file take one end of a connection of this package.

// SetLatency changes the one-way delay of later writes, in both directions.
func SetLatency(nc net.Conn, d time.Duration) {
	c := nc.(*conn)
	c.change(func() { c.latency = d })
	c.peer.change(func() { c.peer.latency = d })
}

// Stall delays what nc receives and what it sends until the given times, as TCP does on a link that drops packets.
// Data that is already in flight arrives as usual.
func Stall(nc net.Conn, receives, sends time.Time) {
	c := nc.(*conn)
	c.change(func() { c.stalledUntil = receives })
	c.peer.change(func() { c.peer.stalledUntil = sends })
}

// Reset ends a connection at once, and drops the data in flight in both directions.
func Reset(nc net.Conn) {
	c := nc.(*conn)
	for _, b := range []*inbox{c.inbox, c.peer} {
		b.change(func() { b.queue, b.unread = []message{{eof: true, arrives: time.Now()}}, 0 })
	}
}
