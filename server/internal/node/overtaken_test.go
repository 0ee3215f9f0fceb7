package node

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestOvertakenByPart: a read is not asked for again where a part of a later write to several nodes has been answered, though the write as a whole has not. One of other
// slots is.
func TestOvertakenByPart(t *testing.T) {
	var links [3]<-chan *peerLink
	nodes := startSomeWith(t, 3, 1, 1, testSettings, func(nodes []*testNode) { links[1], links[2] = nodes[1].play(t), nodes[2].play(t) })
	nd := nodes[0]
	one, two := awaitLink(t, nd, links[1], nodes[1]), awaitLink(t, nd, links[2], nodes[2])
	a, b := keyOn(1, 3, "a"), keyOn(2, 3, "b")
	other := keyOn(1, 3, "other")
	for i := 0; slotOf(other)%proxy.ManyBits == slotOf(a)%proxy.ManyBits || slotOf(other)%proxy.ManyBits == slotOf(b)%proxy.ManyBits; i++ {
		other = keyOn(1, 3, other)
	}
	c := nd.client(t)
	c.send(cmd("GET "+a), cmd("GET "+other), cmd("MSET "+a+" later "+b+" later"), cmd("PING"))
	one.expect("GET " + a)
	one.expect("GET " + other)
	one.answer(one.expect("MSET "+a+" later").ID, "+OK\r\n")
	set := two.expect("MSET " + b + " later")
	waitFor(t, "the part to be answered", func() bool { return nd.count(stats.InFlight) == 3 })
	one.nc.Close()
	one = accept(t, links[1])
	one.answer(one.expect("GET "+other).ID, "$1\r\no\r\n")
	two.answer(set.ID, "+OK\r\n")
	for _, want := range []string{"-" + request.ErrLostRead + "|", "$1|o|", "+OK|", "+PONG|"} {
		c.wantReply(want)
	}
}

// TestReadGivenUpOnTheWay: a node that passes requests on takes all clients of the sender for one, and gives up a read because of another client's write. The client's own
// node asks again, unless the read is in a pipeline.
func TestReadGivenUpOnTheWay(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	const lost = "-" + request.ErrLostRead

	c.send(cmd("GET " + far))
	peer.answer(peer.expect("GET "+far).ID, lost+"\r\n")
	peer.answer(peer.expect("GET "+far).ID, "$1\r\nv\r\n")
	c.wantReply("$1|v|")

	c.send(cmd("MGET " + far + " " + near))
	peer.answer(peer.expect("MGET "+far).ID, lost+"\r\n")
	peer.answer(peer.expect("MGET "+far).ID, "*1\r\n$1\r\nv\r\n")
	c.wantReply("*2|$1|v|$-1|")

	c.send(cmd("SET "+far+" w"), cmd("GET "+far))
	set := peer.expect("SET " + far + " w")
	peer.answer(peer.expect("GET "+far).ID, lost+"\r\n")
	peer.answer(set.ID, "+OK\r\n")
	c.wantReply("+OK|")
	c.wantReply(lost + "|")

	c.send(cmd("GET "+far), cmd("SET "+far+" x"))
	get := peer.expect("GET " + far)
	set = peer.expect("SET " + far + " x")
	peer.answer(get.ID, lost+"\r\n")
	peer.answer(set.ID, "+OK\r\n")
	c.wantReply(lost + "|")
	c.wantReply("+OK|")
}
