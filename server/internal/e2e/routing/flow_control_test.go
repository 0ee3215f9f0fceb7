package routing

import (
	"net"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// backlog is how many bytes the only client of a node has left unread.
func backlog(t *testing.T, nd *nodetest.Node) (n int) {
	nodetest.OnLoop(t, nd.Loops[0], func() {
		nd.Loops[0].Events.Each(func(fc *netloop.Conn) {
			if s, ok := fc.User.(*session.Session); ok {
				n = max(n, s.State().Unread)
			}
		})
	})
	return n
}

// TestPipelineKeepsPaceWithItsClient checks that replies are produced only as fast as the client reads, so that buffers
// stay bounded. It includes a half-closed client, and replies queued behind a forwarded request.
func TestPipelineKeepsPaceWithItsClient(t *testing.T) {
	nodetest.SkipHeavy(t)
	settings := nodetest.DefaultSettings()
	settings.OutputHard = 16 << 20
	nd, links, nodes := nodetest.StartWithFakePeer(t, settings)
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	const size = 64 << 10
	n := testenv.Iterations(1500, 400) // more than fits in the output limit
	for _, half := range []bool{false, true} {
		c := nd.Client(t)
		c.Send(nodetest.Encode("SET", near, strings.Repeat("x", size)))
		c.WantReply("+OK|")
		c.Send(nodetest.Cmd("GET "+far), strings.Repeat(nodetest.Cmd("GET "+near), n), nodetest.Cmd("PING"))
		if half {
			c.Conn.(*net.TCPConn).CloseWrite()
		}
		peer.SendReply(peer.Expect("GET "+far).ID, ":1\r\n")
		c.WantReply(":1|")
		most := 0
		for i := range n {
			if got := c.Reply(); len(got) < size {
				t.Fatalf("reply %d: %.60q", i, got)
			}
			if i%16 == 0 {
				most = max(most, backlog(t, nd))
			}
		}
		c.WantReply("+PONG|")
		if most > session.MaxUnread+session.MaxPendingBytes+2*size {
			t.Errorf("%d bytes were unread", most)
		}
		if half {
			c.WantClosed()
		}
		c.Conn.Close()
		nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
	}
}

// TestPipelineToAnotherNodeKeepsPace checks that forwarding is throttled so that a slow reader stays under its output
// limit.
func TestPipelineToAnotherNodeKeepsPace(t *testing.T) {
	nodetest.SkipHeavy(t)
	settings := nodetest.DefaultSettings()
	settings.OutputHard = 64 << 20
	nd, links, nodes := nodetest.StartWithFakePeer(t, settings)
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far := nodetest.KeyOn(1, 2, "far")
	const n, size = 200, 512 << 10
	c := nd.Client(t)
	nodetest.WaitFor(t, "the session to begin", func() bool { return nd.Sessions.Clients() == 1 })
	c.Send(strings.Repeat(nodetest.Cmd("GET "+far), n), nodetest.Cmd("PING"))
	reply := nodetest.Encode(strings.Repeat("x", size))[len("*1\r\n"):]
	answered := 0
	for read := range n {
		// the peer answers all requests before the client reads more
		for pending := 1; pending > 0 || answered == read; {
			asked := -1
			nodetest.OnSessions(t, nd, func(s *session.Session) {
				pending, asked = s.State().Pending, int(nd.Loops[0].Stats.Count[stats.Forwarded])
			})
			if asked < 0 {
				t.Fatal("the client has been disconnected")
			}
			if asked > answered {
				peer.SendReply(peer.Expect("GET "+far).ID, reply)
				answered++
			}
		}
		if got := c.Reply(); len(got) < size {
			t.Fatalf("reply %d: %.60q", read, got)
		}
	}
	c.WantReply("+PONG|")
}

// TestClientThatSendsAllFirst checks that a client that sends everything before it reads does not deadlock.
func TestClientThatSendsAllFirst(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd := nodetest.StartPartial(t, 1, 1, 1, nodetest.DefaultSettings())[0]
	c := nd.Client(t)
	const n, size = 40, 1 << 20
	c.Send(nodetest.Encode("SET", "big", strings.Repeat("x", size)))
	c.WantReply("+OK|")
	for range n {
		c.Send(nodetest.Cmd("GET big"), nodetest.Encode("ECHO", strings.Repeat("y", size)))
	}
	for i := range n {
		for range 2 {
			if got := c.Reply(); len(got) < size {
				t.Fatalf("reply %d: %.60q", i, got)
			}
		}
	}
	c.Want("PING", "+PONG|")
}

// TestClientThatHangs checks that the output buffer stays bounded for a client that reads none of its large replies.
func TestClientThatHangs(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd := nodetest.StartPartial(t, 1, 1, 1, nodetest.DefaultSettings())[0]
	c := nd.Client(t)
	const n, size = 200, 1 << 20
	c.Send(nodetest.Encode("SET", "big", strings.Repeat("x", size)))
	c.WantReply("+OK|")
	c.Send(strings.Repeat(nodetest.Cmd("GET big"), n), nodetest.Cmd("PING"))
	l := nd.Loops[0]
	nodetest.WaitFor(t, "the session to wait for its client", func() bool { return backlog(t, nd) > session.MaxUnread })
	for range 10 {
		nodetest.OnLoop(t, l, func() {
			l.Events.Each(func(fc *netloop.Conn) { fc.User.(*session.Session).Backdate(session.StallTimeout) })
			l.Sessions.CheckThrottled()
		})
	}
	if most := backlog(t, nd); most > session.MaxUnread+2*size {
		t.Errorf("%d bytes are unread", most)
	}
	for i := range n {
		if got := c.Reply(); len(got) < size {
			t.Fatalf("reply %d: %.60q", i, got)
		}
	}
	c.WantReply("+PONG|")
}
