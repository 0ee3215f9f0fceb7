package node

import "testing"

// TestResentCommandComesBackFirst: a pipeline is sent again, and its RENAME has two owners now, so it waits for the command before it. That loses its link once more. It
// must still come first: else each of the two would wait for the other.
func TestResentCommandComesBackFirst(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c, a, b := nd.client(t), keyOn(1, 2, "a"), keyOn(1, 2, "b")
	set, rename := "SET "+a+" 1", "RENAME "+a+" "+b
	c.send(cmd(set) + cmd(rename))
	peer.expect(set)
	peer.expect(rename)
	giveTo(nodes, map[string]int{b: 0})
	peer.nc.Close()
	peer = accept(t, links)
	peer.expect(set)
	peer.nc.Close()
	peer = accept(t, links)
	peer.answer(peer.expect(set).ID, "+OK\r\n")
	c.wantReply("+OK|")
	peer.answer(peer.expect(rename).ID, "+OK\r\n")
	c.wantReply("+OK|")
}

// TestResentCommandIsNotOvertaken: of two writes to a key, the first has been sent again, and the second is still held behind a command of another client. Then the slot moves.
// The second must not take the shorter way while the first is at the old owner.
func TestResentCommandIsNotOvertaken(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c, other, l := nd.client(t), nd.client(t), nd.loops[0]
	a, b, far := keyOn(1, 2, "a"), keyOn(1, 2, "b"), keyOn(1, 2, "far")
	first, second, get, both := "SET "+a+" 1", "SET "+a+" 2", "GET "+far, "SINTER {"+a+"}set "+b
	for _, step := range []struct {
		by   *tclient
		line string
	}{{c, first}, {other, get}, {other, both}, {c, second}} {
		step.by.send(cmd(step.line))
		peer.expect(step.line)
	}
	giveTo(nodes, map[string]int{b: 0})
	peer.nc.Close()
	peer = accept(t, links)
	firstID, getID := peer.expect(first).ID, peer.expect(get).ID
	giveTo(nodes, map[string]int{a: 0})
	peer.answer(getID, "$-1\r\n")
	other.wantReply("$-1|")
	onLoop(t, l, func() {
		if l.router.RetryHeld(); l.router.Holding().Requests == 0 {
			t.Error("the second write was done before the first")
		}
	})
	peer.answer(firstID, "+OK\r\n")
	other.wantReply("*0|")
	c.wantReply("+OK|")
	c.wantReply("+OK|")
	c.want("GET "+a, "$1|2|")
}
