package main

import (
	"bytes"
	"io"
	"strings"

	"github.com/ringcache/ringcache/server/internal/netloop"
)

// The first byte of a connection.
const (
	kindClient = '*'
	kindLink   = 'L' // forwarded requests
	kindStream = 'S' // replicated writes
)

// exchange is a request of typical size, and its reply, which has exactly one replyMark.
type exchange struct{ request, reply string }

const replyMark = "O"

var (
	value = "$32\r\n" + strings.Repeat("x", 31) + replyMark + "\r\n"
	get   = &exchange{"*2\r\n$3\r\nGET\r\n$16\r\nkey:000000000000\r\n", value}
	set   = &exchange{"*3\r\n$3\r\nSET\r\n$16\r\nkey:000000000000\r\n" + value, "+OK\r\n"}
)

type node struct {
	peers            int
	links, streams   []*outbound
	requests, writes int
	relay            relay
}

func (n *node) accept(c *netloop.Conn) netloop.Handler { return &inbound{conn: conn{c}, node: n} }

func (n *node) connected(c *netloop.Conn, kind byte) netloop.Handler {
	o := &outbound{conn: conn{c}}
	if o.write(string(kind)); kind == kindLink {
		n.links = append(n.links, o)
	} else {
		n.streams = append(n.streams, o)
	}
	return o
}

// route returns where a request goes next, or nil if it can be answered.
func (n *node) route(from byte, x *exchange) *outbound {
	if n.peers == 0 || from == kindStream {
		return nil
	}
	if from == kindClient {
		if n.requests++; n.requests%(n.peers+1) < n.peers {
			return n.links[n.requests%(n.peers+1)]
		}
	}
	if x == get || len(n.streams) == 0 {
		return nil
	}
	n.writes++
	return n.streams[n.writes%len(n.streams)]
}

type conn struct{ c *netloop.Conn }

func (conn) Close(*netloop.Conn, error) {}
func (conn) Drained(*netloop.Conn)      {}

func (c conn) write(s string)      { write(c, s) }
func (c conn) writeBytes(p []byte) { write(c, p) }

func write[T string | []byte](c conn, s T) {
	if !c.c.Closed() {
		c.c.Reserve(len(s))
		c.c.Out = append(c.c.Out, s...)
		c.c.Dirty()
	}
}

// inbound reads requests. Those in flight must all be GETs or all be SETs, so that their order does not matter.
type inbound struct {
	conn
	node             *node
	kind             byte
	star             bool // the last byte was '*'
	exchange         *exchange
	unanswered, done int
}

func (in *inbound) Data(c *netloop.Conn, p []byte) {
	if in.kind == 0 {
		in.kind = p[0]
	}
	if in.kind == kindClient && len(in.node.streams) < in.node.peers {
		c.Close(io.EOF) // still starting
		return
	}
	if in.kind == kindClient && in.node.relay.handle(in.conn, p) {
		return
	}
	for len(p) > 0 {
		if !in.star {
			_, p, in.star = bytes.Cut(p, []byte("*"))
			continue
		}
		if in.star, in.exchange = false, get; p[0] == '3' {
			in.exchange = set
		}
		in.unanswered++
		if to := in.node.route(in.kind, in.exchange); to != nil {
			to.write(in.exchange.request)
			to.waiting = append(to.waiting, in)
		} else {
			in.done++
		}
	}
	in.reply()
}

// reply answers the finished requests. A client gets a whole pipeline's replies in one write.
func (in *inbound) reply() {
	if in.kind == kindClient && in.done < in.unanswered {
		return
	}
	for in.unanswered -= in.done; in.done > 0; in.done-- {
		in.write(in.exchange.reply)
	}
}

// outbound reads a peer's replies.
type outbound struct {
	conn
	waiting []*inbound // the sender of each unanswered request
}

func (o *outbound) Data(_ *netloop.Conn, p []byte) {
	n := bytes.Count(p, []byte(replyMark))
	for _, in := range o.waiting[:n] {
		in.done++
		in.reply()
	}
	o.waiting = append(o.waiting[:0], o.waiting[n:]...)
}
