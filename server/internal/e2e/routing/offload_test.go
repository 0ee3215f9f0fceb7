package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestLargeWorkIsOffloaded sorts and searches large keys through both nodes, and modifies them in the same pipeline.
func TestLargeWorkIsOffloaded(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key, other := "", "" // keys on the first and the second node
	for i := 0; key == "" || other == ""; i++ {
		name := fmt.Sprint("{", i, "}")
		if nodes[0].Map().Slots[nodetest.SlotOf(name)].Primary == nodes[0].Map().IndexOf(nodes[0].ID) {
			key = name
		} else {
			other = name
		}
	}
	const size = 20000
	var list, points strings.Builder
	for i := range size {
		fmt.Fprint(&list, " ", size-1-i)
		fmt.Fprint(&points, " ", float64(i%100)/10, " ", float64(i/100)/10, " m", i)
	}
	offloads := nodetest.CountOffloads(nodes[0])
	for i, nd := range nodes {
		c := nd.Client(t)
		was := offloads.Load()
		c.Want("SET "+other+" v", "+OK|")
		c.Want("RPUSH "+key+"l"+list.String(), fmt.Sprint(":", size, "|"))
		c.Want("GEOADD "+key+"g"+points.String(), fmt.Sprint(":", size, "|"))
		c.Send(nodetest.Cmd("GET "+other), nodetest.Cmd("SORT_RO "+key+"l"), nodetest.Cmd("DEL "+key+"l"), nodetest.Cmd("EXISTS "+key+"l"), nodetest.Cmd("GET "+other),
			nodetest.Cmd("GEORADIUS_RO "+key+"g 5 5 20000 km COUNT 1"), nodetest.Cmd("DEL "+key+"g"), nodetest.Cmd("CLIENT REPLY SKIP"), nodetest.Cmd("SORT "+key+"l"), nodetest.Cmd("PING"))
		c.WantReply("$1|v|")
		if reply := c.Reply(); !strings.HasPrefix(reply, fmt.Sprint("*", size, "|$1|0|$1|1|$1|2|")) {
			t.Errorf("SORT: %.60s", reply)
		}
		for n, want := range []string{":1|", ":0|", "$1|v|", "*1|...", ":1|", "+PONG|"} {
			if reply := c.Reply(); reply != want && !strings.HasPrefix(reply, strings.TrimSuffix(want, "...")) {
				t.Errorf("node %d, reply %d: %q, want %q", i, n, reply, want)
			}
		}
		c.Want("RPUSH "+key+"l"+list.String(), fmt.Sprint(":", size, "|"))
		c.Send(nodetest.Cmd("SORT "+key+"l STORE "+key+"l"), nodetest.Cmd("LINDEX "+key+"l 1"), nodetest.Cmd("GET "+other), nodetest.Cmd("DEL "+key+"l"))
		for _, want := range []string{fmt.Sprint(":", size, "|"), "$1|1|", "$1|v|", ":1|"} {
			c.WantReply(want)
		}
		if n := offloads.Load() - was; n != 3 {
			t.Errorf("node %d: %d commands were offloaded, not 3", i, n)
		}
	}
	for _, nd := range nodes {
		nodetest.WaitFor(t, "the work to end", func() bool {
			bytes, waiting := nd.Executor.WorkBudget.Usage()
			return nd.Executor.Tasks.Running() == 0 && bytes == 0 && waiting == 0
		})
	}
}

// TestLargeCopyIsOffloaded copies a large hash, and modifies it in the same pipeline. A worker makes the copy, except
// for older nodes, which forward the next command without waiting.
func TestLargeCopyIsOffloaded(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 2, 1)
	key := nodetest.KeyOn(0, 2, "h")
	to := "{" + key + "}copy"
	const size = 20000
	offloads := nodetest.CountOffloads(nodes[0])
	for i, nd := range []*nodetest.Node{nodes[0], nodes[1], nodes[1]} {
		prepared := int64(1)
		if i == 2 {
			nodes[0].SetLevel(5)
			prepared = 0
		}
		c := nd.Client(t)
		fillHash(c, key, size)
		was := offloads.Load()
		c.Send(nodetest.Cmd("COPY "+key+" "+to), nodetest.Cmd("HDEL "+key+" f1"), nodetest.Cmd("HLEN "+to), nodetest.Cmd("HLEN "+key), nodetest.Cmd("COPY "+key+" "+to), nodetest.Cmd("DEL "+key+" "+to))
		for _, want := range []string{":1|", ":1|", fmt.Sprint(":", size, "|"), fmt.Sprint(":", size-1, "|"), ":0|", ":2|"} {
			c.WantReply(want)
		}
		if n := offloads.Load() - was; n != prepared {
			t.Errorf("client %d: %d commands were offloaded, not %d", i, n, prepared)
		}
	}
}

// TestRetriedSortReturnsSameReply retries a SORT after its key was deleted. SORT counts as a write, so it is
// deduplicated.
func TestRetriedSortReturnsSameReply(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	o := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nodes[0]), ConnID: 1}
	key := nodetest.KeyOn(0, 2, "l")
	const size = 20000
	o.Call(1, 1, 0, "RPUSH "+key+strings.Repeat(" 5 3", size/2))
	first := o.Call(2, 1, 0, "SORT "+key)
	if !strings.HasPrefix(first, fmt.Sprint("*", size, "\r\n$1\r\n3\r\n")) {
		t.Fatalf("SORT: %.60q", first)
	}
	o.Call(3, 1, 0, "DEL "+key)
	if again := o.Call(2, 1, bus.FlagRetry, "SORT "+key); again != first {
		t.Errorf("the same SORT again: %.60q", again)
	}
}

// TestNoOffloadForOldNodes checks that requests from older nodes run inline, since the next command could overtake
// them.
func TestNoOffloadForOldNodes(t *testing.T) {
	nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].OldProtocol = true })
	offloads := nodetest.CountOffloads(nodes[0])
	key := nodetest.KeyOn(0, 2, "l")
	for i, nd := range nodes {
		c := nd.Client(t)
		c.Do("DEL " + key)
		c.Want("RPUSH "+key+strings.Repeat(" 5 3", 10000), ":20000|")
		if reply := c.Do("SORT_RO " + key); !strings.HasPrefix(reply, "*20000|$1|3|") {
			t.Errorf("node %d: SORT_RO: %.60s", i, reply)
		}
		if n := offloads.Load(); n != 1 {
			t.Errorf("after node %d: %d commands were offloaded, not 1", i, n)
		}
	}
}

// TestNothingOvertakesLongWrites checks that a client's next command is not forwarded until a possibly long write
// finishes.
func TestNothingOvertakesLongWrites(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	far := "{" + nodetest.KeyOn(1, 2, "far") + "}"
	c.Send(nodetest.Cmd("GET "+far), nodetest.Cmd("SORT "+far), nodetest.Cmd("SORT "+far+" STORE "+far+"d"), nodetest.Cmd("GET "+far+"d"))
	get, read := peer.Expect("GET "+far), peer.Expect("SORT "+far)
	if read.Flags&bus.FlagWriteID != 0 {
		t.Error("a SORT that stores nothing is sent as a write")
	}
	write := peer.Expect("SORT " + far + " STORE " + far + "d")
	if write.Flags&bus.FlagWriteID == 0 {
		t.Error("a SORT that stores is sent as a read")
	}
	d := nd.Client(t)
	d.Send(nodetest.Cmd("STRLEN " + far))
	peer.SendReply(peer.Expect("STRLEN "+far).ID, ":5\r\n") // the first client's last GET has not been forwarded
	d.WantReply(":5|")
	peer.SendReply(write.ID, ":1\r\n")
	peer.SendReply(read.ID, "*0\r\n")
	peer.SendReply(get.ID, "$1\r\nv\r\n")
	peer.SendReply(peer.Expect("GET "+far+"d").ID, "$1\r\nw\r\n")
	for _, want := range []string{"$1|v|", "*0|", ":1|", "$1|w|"} {
		c.WantReply(want)
	}
}

// TestOffloadedWriteOutlivesClient checks that an offloaded write runs on the new primary if its client has
// disconnected and its keys have moved.
func TestOffloadedWriteOutlivesClient(t *testing.T) {
	nodetest.Raced(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	c.Want("PING", "+PONG|")
	var gone *session.Session
	nodetest.OnSessions(t, nd, func(s *session.Session) { gone = s })
	c.Conn.Close()
	nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
	far := "{" + nodetest.KeyOn(1, 2, "far") + "}"
	line := "SUNIONSTORE " + far + "d " + far + "a " + far + "b"
	nodetest.OnLoop(t, nd.Loops[0], func() {
		row := nd.Options.Table.Lookup([][]byte{[]byte("SUNIONSTORE")})
		nd.Loops[0].Executor.RunPrepared(&request.Request{Row: row, Raw: []byte(nodetest.Cmd(line)), Caller: command.Caller{Proto: 2}, Sink: gone, Tag: 0}, &command.Prepared{})
	})
	peer.SendReply(peer.Expect(line).ID, ":1\r\n")
	nd.Client(t).Want("PING", "+PONG|")
}

// TestOrphanedWriteStartsNoTransaction finishes an offloaded write whose client has disconnected, and whose keys have
// two primaries by then. The write is dropped.
func TestOrphanedWriteStartsNoTransaction(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nd, c := nodes[0], nodes[0].Client(t)
	near, far := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	c.Want("SADD "+far+" m", ":1|")
	r := &request.Request{Raw: []byte(nodetest.Cmd("SUNIONSTORE " + near + " " + far)), Caller: command.Caller{Proto: 2}}
	r.Row = nd.Options.Table.LookupName("sunionstore")
	nodetest.OnSessions(t, nd, func(s *session.Session) {
		r.Sink, r.Tag = s, s.ReserveReply()
		s.Disconnect(nil)
	})
	nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
	nodetest.OnLoop(t, nd.Loops[0], func() { nd.Loops[0].Executor.RunPrepared(r, &command.Prepared{}) })
	nd.Client(t).Want("EXISTS "+near, ":0|")
	nodetest.WaitForHeld(t, nd, 0, 0)
}

// TestNothingOvertakesRetriedCopy retries a failed node's requests locally. COPY must finish before the next DEL.
func TestNothingOvertakesRetriedCopy(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	const size = 20000
	fillHash(c, "{h}", size)
	nodetest.OnSessions(t, nd, func(s *session.Session) {
		l := nd.Loops[0]
		// as the proxy does when a link fails
		for _, line := range []string{"COPY {h} {h}copy", "DEL {h}", "HLEN {h}copy"} {
			l.Router.Hold(&request.Request{Raw: []byte(nodetest.Cmd(line)), Caller: command.Caller{Proto: 2}, Sink: s, Tag: s.ReserveReply()}, l.Ownership.HoldDeadline())
		}
		l.Requests.Wake = true
	})
	for _, want := range []string{":1|", ":1|", fmt.Sprint(":", size, "|")} {
		c.WantReply(want)
	}
}
