package routing

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestOvertakenByPart checks that a read is not retried once a part of a later multi-node write to its slot has
// completed. A read of another slot is retried.
func TestOvertakenByPart(t *testing.T) {
	var links [3]<-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 3, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { links[1], links[2] = nodes[1].FakePeer(t), nodes[2].FakePeer(t) })
	nd := nodes[0]
	one, two := nodetest.AwaitPeer(t, nd, links[1], nodes[1]), nodetest.AwaitPeer(t, nd, links[2], nodes[2])
	a, b := nodetest.KeyOn(1, 3, "a"), nodetest.KeyOn(2, 3, "b")
	other := nodetest.KeyOn(1, 3, "other")
	for i := 0; nodetest.SlotOf(other)%proxy.SlotMaskBits == nodetest.SlotOf(a)%proxy.SlotMaskBits || nodetest.SlotOf(other)%proxy.SlotMaskBits == nodetest.SlotOf(b)%proxy.SlotMaskBits; i++ {
		other = nodetest.KeyOn(1, 3, other)
	}
	c := nd.Client(t)
	c.Send(nodetest.Cmd("GET "+a), nodetest.Cmd("GET "+other), nodetest.Cmd("MSET "+a+" later "+b+" later"), nodetest.Cmd("PING"))
	one.Expect("GET " + a)
	one.Expect("GET " + other)
	one.SendReply(one.Expect("MSET "+a+" later").ID, "+OK\r\n")
	set := two.Expect("MSET " + b + " later")
	nodetest.WaitFor(t, "the part to be answered", func() bool { return nd.Count(stats.InFlight) == 3 })
	one.Conn.Close()
	one = nodetest.AcceptPeer(t, links[1])
	one.SendReply(one.Expect("GET "+other).ID, "$1\r\no\r\n")
	two.SendReply(set.ID, "+OK\r\n")
	for _, want := range []string{"-" + request.ErrLostRead + "|", "$1|o|", "+OK|", "+PONG|"} {
		c.WantReply(want)
	}
}

// TestReadAbandonedByIntermediateNode simulates a forwarding node that abandons a read because it cannot tell clients
// apart. The client's node must retry the read, unless it is pipelined.
func TestReadAbandonedByIntermediateNode(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	const lost = "-" + request.ErrLostRead

	c.Send(nodetest.Cmd("GET " + far))
	peer.SendReply(peer.Expect("GET "+far).ID, lost+"\r\n")
	peer.SendReply(peer.Expect("GET "+far).ID, "$1\r\nv\r\n")
	c.WantReply("$1|v|")

	c.Send(nodetest.Cmd("MGET " + far + " " + near))
	peer.SendReply(peer.Expect("MGET "+far).ID, lost+"\r\n")
	peer.SendReply(peer.Expect("MGET "+far).ID, "*1\r\n$1\r\nv\r\n")
	c.WantReply("*2|$1|v|$-1|")

	c.Send(nodetest.Cmd("SET "+far+" w"), nodetest.Cmd("GET "+far))
	set := peer.Expect("SET " + far + " w")
	peer.SendReply(peer.Expect("GET "+far).ID, lost+"\r\n")
	peer.SendReply(set.ID, "+OK\r\n")
	c.WantReply("+OK|")
	c.WantReply(lost + "|")

	c.Send(nodetest.Cmd("GET "+far), nodetest.Cmd("SET "+far+" x"))
	get := peer.Expect("GET " + far)
	set = peer.Expect("SET " + far + " x")
	peer.SendReply(get.ID, lost+"\r\n")
	peer.SendReply(set.ID, "+OK\r\n")
	c.WantReply(lost + "|")
	c.WantReply("+OK|")
}
