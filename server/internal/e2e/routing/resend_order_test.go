package routing

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestResentCommandComesBackFirst resends a pipeline whose RENAME now spans two primaries, and so waits for the SET
// before it. If the SET loses its link again it must stay first, or the two would deadlock.
func TestResentCommandComesBackFirst(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c, a, b := nd.Client(t), nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b")
	set, rename := "SET "+a+" 1", "RENAME "+a+" "+b
	c.Send(nodetest.Cmd(set) + nodetest.Cmd(rename))
	peer.Expect(set)
	peer.Expect(rename)
	setPrimaries(nodes, map[string]int{b: 0})
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	peer.Expect(set)
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	peer.SendReply(peer.Expect(set).ID, "+OK\r\n")
	c.WantReply("+OK|")
	peer.SendReply(peer.Expect(rename).ID, "+OK\r\n")
	c.WantReply("+OK|")
}

// TestResentCommandIsNotOvertaken moves a slot while one write has been resent to the old primary and the next is still
// held. The second write must not run first.
func TestResentCommandIsNotOvertaken(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c, other, l := nd.Client(t), nd.Client(t), nd.Loops[0]
	a, b, far := nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b"), nodetest.KeyOn(1, 2, "far")
	first, second, get, both := "SET "+a+" 1", "SET "+a+" 2", "GET "+far, "SINTER {"+a+"}set "+b
	for _, step := range []struct {
		by   *nodetest.Client
		line string
	}{{c, first}, {other, get}, {other, both}, {c, second}} {
		step.by.Send(nodetest.Cmd(step.line))
		peer.Expect(step.line)
	}
	setPrimaries(nodes, map[string]int{b: 0})
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	firstID, getID := peer.Expect(first).ID, peer.Expect(get).ID
	setPrimaries(nodes, map[string]int{a: 0})
	peer.SendReply(getID, "$-1\r\n")
	other.WantReply("$-1|")
	nodetest.OnLoop(t, l, func() {
		if l.Router.RetryHeld(); l.Router.HoldStats().Requests == 0 {
			t.Error("the second write was done before the first")
		}
	})
	peer.SendReply(firstID, "+OK\r\n")
	other.WantReply("*0|")
	c.WantReply("+OK|")
	c.WantReply("+OK|")
	c.Want("GET "+a, "$1|2|")
}
