package transactions

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/resp"
)

// setAtomic sets atomic-multikey. Only the client's node needs it.
func setAtomic(nd *nodetest.Node, on bool) {
	nd.ChangeSettings(func(s *node.Settings) { s.AtomicMultiKey = on })
}

// A full primary makes the whole MSET fail, unless the setting is off or a node is too old for it.
func TestAtomicMultiKeyRollsBack(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	a, b := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b")
	nodes[0].Client(t).Want("SET "+b+" 0", "+OK|")
	fillNode(nodes[1])
	check := func(via *nodetest.Node, on bool, written string) {
		t.Helper()
		setAtomic(via, on)
		c := via.Client(t)
		c.Want("MSET "+a+" 1 "+b+" 1", "-"+resp.ErrOOM+"|")
		c.Want("DEL "+a, written)
	}
	for _, via := range []*nodetest.Node{nodes[0], nodes[2]} {
		check(via, false, ":1|")
		check(via, true, ":0|")
	}
	nodes[2].SetLevel(feature.AtomicMultiKey - 1)
	check(nodes[2], true, ":1|")
}

// A node that has no lease yet must not conclude that the others are too old.
func TestAtomicMultiKeyAwaitsLevel(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer, line := nodetest.AwaitPeer(t, nd, links, nodes[1]), "MGET "+nodetest.KeyOn(1, 2, "a")+" "+nodetest.KeyOn(0, 2, "b")
	setAtomic(nd, true)
	nd.SetLease(0)
	nd.SetLevel(feature.Baseline)
	nd.Client(t).Send(nodetest.Cmd(line))
	nodetest.WaitForHeld(t, nd, 0, 1)
	nd.SetLevel(feature.Current)
	nd.SetLease(1 << 62)
	peer.Expect(line)
}

// A retry runs as its first attempt did, even if the setting has changed.
func TestAtomicMultiKeyRetry(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer, line := nodetest.AwaitPeer(t, nd, links, nodes[1]), "DEL "+nodetest.KeyOn(1, 2, "a")+" "+nodetest.KeyOn(1, 2, "b")
	for _, on := range []bool{false, true} {
		setAtomic(nd, on)
		c := nd.Client(t)
		c.Send(nodetest.Cmd(line))
		first := peer.Expect(line)
		setAtomic(nd, !on)
		peer.Conn.Close()
		peer = nodetest.AcceptPeer(t, links)
		retry := peer.Expect(line)
		if (first.Flags&bus.FlagAtomic != 0) != on || (retry.Flags&bus.FlagAtomic != 0) != on {
			t.Errorf("setting %v: the attempts have the flags %#x and %#x", on, first.Flags, retry.Flags)
		}
		peer.SendReply(retry.ID, ":2\r\n")
		c.WantReply(":2|")
	}
}

// A primary dies when only one slot's replica has the write.
func TestAtomicMultiKeyFailover(t *testing.T) {
	nodetest.SkipHeavy(t)
	before := []string{"SET from 5", "SET to 5"}
	for _, w := range []twoSlots{
		{"MSET", before, []string{"MSET from 4 to 6"}, "", "+OK|", "GET", "$1|5|$1|5|", "$1|4|$1|6|"},
		{"DEL", before, []string{"DEL from to"}, "", ":2|", "GET", "$1|5|$1|5|", "$-1|$-1|"},
	} {
		for _, l := range []layout{layouts[0], layouts[2]} {
			for _, via := range []int{0, 2} {
				t.Run(fmt.Sprint(w.name, "/", l.name, "/", via), func(t *testing.T) { cutWrite(t, l, &w, [2]int{0, 3}, via, true) })
			}
		}
	}
}

func TestAtomicMultiKeyPipeline(t *testing.T) {
	for _, l := range layouts[:3] {
		nodes, _ := startProxiedWith(t, l, [2]string{"from", "to"}, nodetest.Timeout, nodetest.Timeout)
		for _, nd := range nodes {
			setAtomic(nd, true)
			var p nodetest.Pipeline
			for i := range 3 {
				v := strconv.Itoa(i)
				p.Add("+OK|", "SET", "to", "x")
				p.Add("+OK|", "MSET", "from", "y", "to", "y")
				p.Add("+OK|", "MSET", "to", "z", "from", v, "to", v)
				p.Add(":2|", "APPEND", "to", "a")
				p.Add("*3|$1|"+v+"|$2|"+v+"a|$-1|", "MGET", "from", "to", "none")
				p.Add(":3|", "EXISTS", "from", "to", "to")
				p.Add(":1|", "DEL", "to")
				p.Add(":1|", "UNLINK", "to", "from", "from")
				p.Add("$-1|", "GET", "from")
			}
			p.Check(t, nd.Client(t), l.name)
		}
	}
}

func TestAtomicMultiKeyEvents(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	a, b := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b")
	setAtomic(nodes[2], true)
	nodes[1].SetNotifications("K$g")
	channel := "__keyspace@0__:" + b
	sub, reader, c := nodes[1].Subscriber(t, channel), nodes[2].TrackingClient(t, ""), nodes[2].Client(t)
	reader.Want("MGET "+nodetest.KeyOn(0, 3, "other")+" "+b, "*2|_|_|")
	c.Want("MSET "+a+" 1 "+b+" 1", "+OK|")
	reader.WantReply(fmt.Sprintf(">2|$10|invalidate|*1|$%d|%s|", len(b), b))
	c.Want("DEL "+a+" "+b, ":2|")
	sub.WantReply(nodetest.Push("*", "message", channel, "set"))
	sub.WantReply(nodetest.Push("*", "message", channel, "del"))
}

// The setting must not make --auto-colocate move slots.
func TestAtomicMultiKeyDoesNotColocate(t *testing.T) {
	nd := nodetest.Start(t, 2, 1)[0]
	setAtomic(nd, true)
	c := nd.Client(t)
	for i := range 64 {
		c.Want("EXISTS "+nodetest.KeyOn(0, 2, "a")+" "+nodetest.KeyOn(i%2, 2, "b"), ":0|")
	}
	if pairs := nd.CoAccesses(); len(pairs) > 0 {
		t.Errorf("the node reports %v", pairs)
	}
}
