package node

import (
	"net"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// backlog is how many bytes the only client of a node has left unread.
func backlog(t *testing.T, nd *testNode) (n int) {
	onLoop(t, nd.loops[0], func() {
		nd.loops[0].ev.Each(func(fc *netloop.Conn) {
			if s, ok := fc.User.(*session.Session); ok {
				n = max(n, s.State().Unread)
			}
		})
	})
	return n
}

// TestPipelineKeepsPaceWithItsClient: replies are made as fast as the client takes them. So one that reads is not cut off by its limit, nor does the node's memory grow; also where its
// sending side is shut, and where the replies have waited for one of another node.
func TestPipelineKeepsPaceWithItsClient(t *testing.T) {
	heavy(t)
	settings := testSettings
	settings.OutputHard = 16 << 20
	nd, links, nodes := played(t, settings)
	peer := awaitLink(t, nd, links, nodes[1])
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	const size = 64 << 10
	n := testenv.Raced(1500, 400) // more than the limit has room for
	for _, half := range []bool{false, true} {
		c := nd.client(t)
		c.send(encode("SET", near, strings.Repeat("x", size)))
		c.wantReply("+OK|")
		c.send(cmd("GET "+far), strings.Repeat(cmd("GET "+near), n), cmd("PING"))
		if half {
			c.nc.(*net.TCPConn).CloseWrite()
		}
		peer.answer(peer.expect("GET "+far).ID, ":1\r\n")
		c.wantReply(":1|")
		most := 0
		for i := range n {
			if got := c.reply(); len(got) < size {
				t.Fatalf("reply %d: %.60q", i, got)
			}
			if i%16 == 0 {
				most = max(most, backlog(t, nd))
			}
		}
		c.wantReply("+PONG|")
		if most > session.MaxAhead+session.MaxPlaceBytes+2*size {
			t.Errorf("%d bytes were unread", most)
		}
		if half {
			c.wantEnd()
		}
		c.nc.Close()
		waitFor(t, "the session to end", func() bool { return nd.sessions.Clients() == 0 })
	}
}

// TestPipelineToAnotherNodeKeepsPace: no more replies of another node are asked for than the client's limit has room for, however slowly it takes them.
func TestPipelineToAnotherNodeKeepsPace(t *testing.T) {
	slowUnderRace(t)
	settings := testSettings
	settings.OutputHard = 64 << 20
	nd, links, nodes := played(t, settings)
	peer := awaitLink(t, nd, links, nodes[1])
	far := keyOn(1, 2, "far")
	const n, size = 200, 512 << 10
	c := nd.client(t)
	waitFor(t, "the session to begin", func() bool { return nd.sessions.Clients() == 1 })
	c.send(strings.Repeat(cmd("GET "+far), n), cmd("PING"))
	reply := encode(strings.Repeat("x", size))[len("*1\r\n"):]
	answered := 0
	for read := range n {
		for owed := 1; owed > 0 || answered == read; { // the peer answers all that it is asked before the client reads on
			asked := -1
			onSession(t, nd, func(s *session.Session) { owed, asked = s.State().Owed, int(nd.loops[0].usage.Count[stats.Forwarded]) })
			if asked < 0 {
				t.Fatal("the client has been cut off")
			}
			if asked > answered {
				peer.answer(peer.expect("GET "+far).ID, reply)
				answered++
			}
		}
		if got := c.reply(); len(got) < size {
			t.Fatalf("reply %d: %.60q", read, got)
		}
	}
	c.wantReply("+PONG|")
}

// TestClientThatSendsAllFirst reads nothing before it has sent everything, and must not wait for ever.
func TestClientThatSendsAllFirst(t *testing.T) {
	heavy(t)
	nd := startSome(t, 1, 1, 1, testSettings)[0]
	c := nd.client(t)
	const n, size = 40, 1 << 20
	c.send(encode("SET", "big", strings.Repeat("x", size)))
	c.wantReply("+OK|")
	for range n {
		c.send(cmd("GET big"), encode("ECHO", strings.Repeat("y", size)))
	}
	for i := range n {
		for range 2 {
			if got := c.reply(); len(got) < size {
				t.Fatalf("reply %d: %.60q", i, got)
			}
		}
	}
	c.want("PING", "+PONG|")
}

// TestClientThatHangs has sent a short pipeline and reads none of its long replies: no more of them are made than for one that reads.
func TestClientThatHangs(t *testing.T) {
	slowUnderRace(t)
	nd := startSome(t, 1, 1, 1, testSettings)[0]
	c := nd.client(t)
	const n, size = 200, 1 << 20
	c.send(encode("SET", "big", strings.Repeat("x", size)))
	c.wantReply("+OK|")
	c.send(strings.Repeat(cmd("GET big"), n), cmd("PING"))
	l := nd.loops[0]
	waitFor(t, "the session to wait for its client", func() bool { return backlog(t, nd) > session.MaxAhead })
	for range 10 {
		onLoop(t, l, func() {
			l.ev.Each(func(fc *netloop.Conn) { fc.User.(*session.Session).Backdate(session.TakesNothing) })
			l.sessions.CheckFlooded()
		})
	}
	if most := backlog(t, nd); most > session.MaxAhead+2*size {
		t.Errorf("%d bytes are unread", most)
	}
	for i := range n {
		if got := c.reply(); len(got) < size {
			t.Fatalf("reply %d: %.60q", i, got)
		}
	}
	c.wantReply("+PONG|")
}
