package node_test

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func TestOutputLimitStopsPipeline(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.OutputHard = 1 << 20
	nd := nodetest.StartPartial(t, 1, 1, 1, settings)[0]
	c := nd.Client(t)
	c.Send(nodetest.Encode("SET", "big", strings.Repeat("x", 1<<20)))
	c.WantReply("+OK|")
	c.Send(strings.Repeat(nodetest.Cmd("GET big"), 100), nodetest.Cmd("SET after 1"))
	nodetest.WaitFor(t, "the client to be disconnected", func() bool { return nd.Sessions.Clients() == 0 })
	d := nd.Client(t)
	d.Want("EXISTS after", ":0|")
}

func TestOutputSoftLimit(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.OutputHard, settings.OutputSoft, settings.OutputSoftFor = 0, 1<<20, 50*time.Millisecond
	nd := nodetest.StartPartial(t, 1, 1, 1, settings)[0]
	c := nd.Client(t)
	c.Send(nodetest.Encode("SET", "big", strings.Repeat("x", 32<<20)))
	c.WantReply("+OK|")
	c.Send(nodetest.Cmd("GET big"))
	nodetest.WaitFor(t, "the client to be disconnected", func() bool { return nd.Sessions.Clients() == 0 })
}

func TestVirtualIdleTimeout(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		settings := nodetest.DefaultSettings()
		settings.Timeout = 50 * time.Millisecond
		nd := nodetest.StartPartial(t, 1, 1, 1, settings)[0]
		c := nd.Client(t)
		c.Want("PING", "+PONG|")
		c.WantClosed()
		nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
	})
}

// TestSlowReaderIsNotIdle checks that the idle timeout spares a client that is still reading a long reply.
func TestSlowReaderIsNotIdle(t *testing.T) {
	nodetest.SkipHeavy(t)
	settings := nodetest.DefaultSettings()
	settings.OutputHard, settings.Timeout = 0, time.Hour
	nd := nodetest.StartPartial(t, 1, 1, 1, settings)[0]
	c := nd.Client(t)
	const size = 64 << 20
	c.Send(nodetest.Encode("SET", "big", strings.Repeat("x", size)))
	c.WantReply("+OK|")
	c.Send(nodetest.Cmd("GET big"))
	part := make([]byte, 16<<20)
	for range 3 {
		if _, err := io.ReadFull(c.Reader, part); err != nil {
			t.Fatal(err)
		}
		nodetest.OnLoop(t, nd.Loops[0], func() {
			l := nd.Loops[0]
			l.Events.Each(func(fc *netloop.Conn) { fc.User.(*session.Session).Backdate(2 * time.Hour) })
			l.Sessions.CheckSessions()
		})
	}
	if _, err := io.ReadFull(c.Reader, make([]byte, size+len("$67108864\r\n\r\n")-3*len(part))); err != nil {
		t.Fatal(err)
	}
	c.Want("PING", "+PONG|")
}

func TestMaxClients(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MaxClients = 2
	nd := nodetest.StartPartial(t, 1, 1, 2, settings)[0]
	for range 3 {
		a, b := nd.Client(t), nd.Client(t)
		a.Want("PING", "+PONG|")
		b.Want("PING", "+PONG|")
		for range 3 {
			c := nd.Client(t)
			c.WantReply("-ERR max number of clients reached|")
			c.WantClosed()
		}
		a.Want("PING", "+PONG|")
		a.Want("QUIT", "+OK|")
		b.Conn.Close()
		nodetest.WaitFor(t, "the clients to be gone", func() bool { return nd.Sessions.Clients() == 0 })
	}
	if got := nd.Count(stats.Rejected); got != 9 {
		t.Errorf("%d rejected, want 9", got)
	}
}

func TestClientListAndKill(t *testing.T) {
	nodetest.Raced(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	a, b, c := nd.Client(t), nd.Client(t), nd.Client(t)
	for i, x := range []*nodetest.Client{a, b, c} {
		x.Want(fmt.Sprintf("CLIENT SETNAME c%d", i), "+OK|")
	}
	a.Want("CLIENT NO-EVICT ON", "+OK|")
	list := a.Do("CLIENT LIST")
	for _, want := range []string{"name=c0", "name=c1", "name=c2", "cmd=client|list", " flags=e ", "laddr=" + nd.Addr} {
		if !strings.Contains(list, want) {
			t.Errorf("CLIENT LIST has no %q: %s", want, list)
		}
	}
	id := strings.TrimSuffix(strings.TrimPrefix(b.Do("CLIENT ID"), ":"), "|")
	if got := a.Do("CLIENT LIST ID " + id + " 999"); strings.Count(got, " name=") != 1 || !strings.Contains(got, " name=c1 ") {
		t.Errorf("CLIENT LIST ID: %q", got)
	}

	// Kill b while it is parked behind a forwarded request.
	far := nodetest.KeyOn(1, 2, "far")
	b.Send(nodetest.Cmd("GET "+far), nodetest.Cmd("DBSIZE"))
	h := peer.Expect("GET " + far)
	nodetest.WaitFor(t, "b to be parked", func() bool { return nd.Count(stats.Parked) == 1 })
	a.Want("CLIENT KILL ID "+id, ":1|")
	b.WantClosed()
	peer.SendReply(h.ID, ":1\r\n") // the reply is discarded
	nodetest.WaitFor(t, "the parked session to be forgotten", func() bool { return nd.Count(stats.Parked) == 0 })
	a.Want("CLIENT KILL ID "+id, ":0|")
	a.Want("CLIENT KILL 1.2.3.4:5", "-ERR No such client|")
	a.Want("CLIENT KILL TYPE normal", ":1|") // all but itself
	c.WantClosed()
	a.Send(nodetest.Cmd("CLIENT KILL SKIPME no"), nodetest.Cmd("PING"))
	a.WantReply(":1|")
	a.WantClosed()
	nodetest.WaitFor(t, "all to be gone", func() bool { return nd.Sessions.Clients() == 0 })
}

func TestAuthInAPipeline(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.Users = acl.FromPassword("secret")
	nd := nodetest.StartPartial(t, 1, 1, 1, settings)[0]
	c := nd.Client(t)
	c.Send(nodetest.Cmd("GET k"), nodetest.Cmd("PING"), nodetest.Cmd("AUTH wrong"), nodetest.Cmd("AUTH secret"), nodetest.Cmd("SET k v"), nodetest.Cmd("RESET"), nodetest.Cmd("GET k"))
	for _, want := range []string{
		"-NOAUTH Authentication required.|", "-NOAUTH Authentication required.|", "-WRONGPASS invalid username-password pair or user is disabled.|",
		"+OK|", "+OK|", "+RESET|", "-NOAUTH Authentication required.|",
	} {
		c.WantReply(want)
	}
}
