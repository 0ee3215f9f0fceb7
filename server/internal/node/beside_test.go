package node

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
)

// countBeside has the loops of a node count the runs that leave work to a worker.
func countBeside(nd *testNode) *atomic.Int64 {
	n := new(atomic.Int64)
	nd.onLoops(func(l *loop) {
		take := l.own.Ctx.Beside
		l.own.Ctx.Beside = func(room int64) bool {
			ok := take(room)
			if ok {
				n.Add(1)
			}
			return ok
		}
	})
	return n
}

// TestLargeWorkIsDoneBeside has clients of the owner and of another node sort and search what is large, and change it in the next command of the pipeline.
func TestLargeWorkIsDoneBeside(t *testing.T) {
	slowUnderRace(t)
	nodes := startNodes(t, 2, 1)
	key, other := "", "" // of the first node, and of the second
	for i := 0; key == "" || other == ""; i++ {
		name := fmt.Sprint("{", i, "}")
		if nodes[0].Map().Slots[slotOf(name)].Primary == nodes[0].Map().IndexOf(nodes[0].id) {
			key = name
		} else {
			other = name
		}
	}
	const size = 20000
	var list, places strings.Builder
	for i := range size {
		fmt.Fprint(&list, " ", size-1-i)
		fmt.Fprint(&places, " ", float64(i%100)/10, " ", float64(i/100)/10, " m", i)
	}
	left := countBeside(nodes[0])
	for i, nd := range nodes {
		c := nd.client(t)
		was := left.Load()
		c.want("SET "+other+" v", "+OK|")
		c.want("RPUSH "+key+"l"+list.String(), fmt.Sprint(":", size, "|"))
		c.want("GEOADD "+key+"g"+places.String(), fmt.Sprint(":", size, "|"))
		c.send(cmd("GET "+other), cmd("SORT_RO "+key+"l"), cmd("DEL "+key+"l"), cmd("EXISTS "+key+"l"), cmd("GET "+other),
			cmd("GEORADIUS_RO "+key+"g 5 5 20000 km COUNT 1"), cmd("DEL "+key+"g"), cmd("CLIENT REPLY SKIP"), cmd("SORT "+key+"l"), cmd("PING"))
		c.wantReply("$1|v|")
		if reply := c.reply(); !strings.HasPrefix(reply, fmt.Sprint("*", size, "|$1|0|$1|1|$1|2|")) {
			t.Errorf("SORT: %.60s", reply)
		}
		for n, want := range []string{":1|", ":0|", "$1|v|", "*1|...", ":1|", "+PONG|"} {
			if reply := c.reply(); reply != want && !strings.HasPrefix(reply, strings.TrimSuffix(want, "...")) {
				t.Errorf("node %d, reply %d: %q, want %q", i, n, reply, want)
			}
		}
		c.want("RPUSH "+key+"l"+list.String(), fmt.Sprint(":", size, "|"))
		c.send(cmd("SORT "+key+"l STORE "+key+"l"), cmd("LINDEX "+key+"l 1"), cmd("GET "+other), cmd("DEL "+key+"l"))
		for _, want := range []string{fmt.Sprint(":", size, "|"), "$1|1|", "$1|v|", ":1|"} {
			c.wantReply(want)
		}
		if n := left.Load() - was; n != 3 {
			t.Errorf("node %d: %d runs have left their work, not 3", i, n)
		}
	}
	for _, nd := range nodes {
		waitFor(t, "the work to end", func() bool {
			room, waiting := nd.owner.Workroom.Taken()
			return nd.owner.Tasks.Running() == 0 && room == 0 && waiting == 0
		})
	}
}

// TestLargeCopyIsPrepared has clients copy a large hash, and change it in the next command of the pipeline. A worker makes the copy. Only where other nodes may be of an
// earlier version, whose clients send on behind it, the loop makes it for them.
func TestLargeCopyIsPrepared(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	key := keyOn(0, 2, "h")
	to := "{" + key + "}copy"
	const size = 20000
	left := countBeside(nodes[0])
	for i, nd := range []*testNode{nodes[0], nodes[1], nodes[1]} {
		prepared := int64(1)
		if i == 2 {
			nodes[0].speak(5)
			prepared = 0
		}
		c := nd.client(t)
		fillHash(c, key, size)
		was := left.Load()
		c.send(cmd("COPY "+key+" "+to), cmd("HDEL "+key+" f1"), cmd("HLEN "+to), cmd("HLEN "+key), cmd("COPY "+key+" "+to), cmd("DEL "+key+" "+to))
		for _, want := range []string{":1|", ":1|", fmt.Sprint(":", size, "|"), fmt.Sprint(":", size-1, "|"), ":0|", ":2|"} {
			c.wantReply(want)
		}
		if n := left.Load() - was; n != prepared {
			t.Errorf("client %d: %d runs have left their work, not %d", i, n, prepared)
		}
	}
}

// TestSortAskedAgain has a node ask again for what had been sorted before its client's next command removed it. SORT counts as a write, so its reply is kept.
func TestSortAskedAgain(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	o := &testOrigin{peerLink: nodes[1].dialAs(t, nodes[0]), conn: 1}
	key := keyOn(0, 2, "l")
	const size = 20000
	o.call(1, 1, 0, "RPUSH "+key+strings.Repeat(" 5 3", size/2))
	first := o.call(2, 1, 0, "SORT "+key)
	if !strings.HasPrefix(first, fmt.Sprint("*", size, "\r\n$1\r\n3\r\n")) {
		t.Fatalf("SORT: %.60q", first)
	}
	o.call(3, 1, 0, "DEL "+key)
	if again := o.call(2, 1, bus.FlagRepeat, "SORT "+key); again != first {
		t.Errorf("the same SORT again: %.60q", again)
	}
}

// TestLargeWorkBesideOldNodes has nodes of an earlier version ask for what is large: they would let the client's next command overtake it.
func TestLargeWorkBesideOldNodes(t *testing.T) {
	nodes := startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) { nodes[0].old = true })
	left := countBeside(nodes[0])
	key := keyOn(0, 2, "l")
	for i, nd := range nodes {
		c := nd.client(t)
		c.do("DEL " + key)
		c.want("RPUSH "+key+strings.Repeat(" 5 3", 10000), ":20000|")
		if reply := c.do("SORT_RO " + key); !strings.HasPrefix(reply, "*20000|$1|3|") {
			t.Errorf("node %d: SORT_RO: %.60s", i, reply)
		}
		if n := left.Load(); n != 1 {
			t.Errorf("after node %d: %d runs have left their work, not 1", i, n)
		}
	}
}

// TestNothingOvertakesLongWrites has a client send more behind a command that may be long, for keys of another node.
func TestNothingOvertakesLongWrites(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	far := "{" + keyOn(1, 2, "far") + "}"
	c.send(cmd("GET "+far), cmd("SORT "+far), cmd("SORT "+far+" STORE "+far+"d"), cmd("GET "+far+"d"))
	get, read := peer.expect("GET "+far), peer.expect("SORT "+far)
	if read.Flags&bus.FlagNumbered != 0 {
		t.Error("a SORT that stores nothing is sent as a write")
	}
	write := peer.expect("SORT " + far + " STORE " + far + "d")
	if write.Flags&bus.FlagNumbered == 0 {
		t.Error("a SORT that stores is sent as a read")
	}
	d := nd.client(t)
	d.send(cmd("STRLEN " + far))
	peer.answer(peer.expect("STRLEN "+far).ID, ":5\r\n") // and not what the other client has sent before
	d.wantReply(":5|")
	peer.answer(write.ID, ":1\r\n")
	peer.answer(read.ID, "*0\r\n")
	peer.answer(get.ID, "$1\r\nv\r\n")
	peer.answer(peer.expect("GET "+far+"d").ID, "$1\r\nw\r\n")
	for _, want := range []string{"$1|v|", "*0|", ":1|", "$1|w|"} {
		c.wantReply(want)
	}
}

// TestPreparedForWhoHasGone has a worker prepare a write whose client has gone and whose keys have moved meanwhile: it is done at their new owner.
func TestPreparedForWhoHasGone(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	c.want("PING", "+PONG|")
	var gone *session.Session
	onSession(t, nd, func(s *session.Session) { gone = s })
	c.nc.Close()
	waitFor(t, "the session to end", func() bool { return nd.sessions.Clients() == 0 })
	far := "{" + keyOn(1, 2, "far") + "}"
	line := "SUNIONSTORE " + far + "d " + far + "a " + far + "b"
	onLoop(t, nd.loops[0], func() {
		row := nd.opt.Table.Lookup([][]byte{[]byte("SUNIONSTORE")})
		nd.loops[0].own.RunPrepared(&request.Request{Row: row, Raw: []byte(cmd(line)), Caller: command.Caller{Proto: 2}, To: gone, Tag: 0}, &command.Prepared{})
	})
	peer.answer(peer.expect(line).ID, ":1\r\n")
	nd.client(t).want("PING", "+PONG|")
}

// TestNothingOvertakesCopiesAskedAgain has this node run what another owed a client when it failed: the copy is of what was there before the client's next command removed it.
func TestNothingOvertakesCopiesAskedAgain(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	c := nd.client(t)
	const size = 20000
	fillHash(c, "{h}", size)
	onSession(t, nd, func(s *session.Session) {
		l := nd.loops[0]
		for _, line := range []string{"COPY {h} {h}copy", "DEL {h}", "HLEN {h}copy"} { // as link.fail does
			l.router.Hold(&request.Request{Raw: []byte(cmd(line)), Caller: command.Caller{Proto: 2}, To: s, Tag: s.Owe()}, l.view.HoldFor(l.ev.Mono(), 0))
		}
		l.req.Wake = true
	})
	for _, want := range []string{":1|", ":1|", fmt.Sprint(":", size, "|")} {
		c.wantReply(want)
	}
}
