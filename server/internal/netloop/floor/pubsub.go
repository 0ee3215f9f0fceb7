package main

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/netloop"
)

const (
	subscribe = "*2\r\n$9\r\nSUBSCRIBE\r\n"
	publish   = "*3\r\n$7\r\nPUBLISH\r\n"
)

// relay passes a PUBLISH from node to node until one has the subscriber, and passes the reply back. It supports one
// subscriber and one publisher, whose requests each arrive in one read.
type relay struct {
	conn                  // to the next node
	publisher, subscriber conn
}

// handle reports whether p is a pub/sub request, and runs it if so.
func (r *relay) handle(from conn, p []byte) bool {
	if channel, ok := bytes.CutPrefix(p, []byte(subscribe)); ok {
		r.subscriber = from
		from.write("*3\r\n$9\r\nsubscribe\r\n" + string(channel) + ":1\r\n")
		return true
	}
	message, ok := bytes.CutPrefix(p, []byte(publish))
	switch {
	case !ok:
	case r.subscriber.c != nil:
		from.write(":1\r\n")
		r.subscriber.write("*3\r\n$7\r\nmessage\r\n")
		r.subscriber.writeBytes(message)
	default:
		r.publisher = from
		r.writeBytes(p)
	}
	return ok
}

// Data reads the next node's replies.
func (r *relay) Data(_ *netloop.Conn, p []byte) { r.publisher.writeBytes(p) }
