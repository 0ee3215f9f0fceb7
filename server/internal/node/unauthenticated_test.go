package node_test

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// passwordSettings returns settings with a password and no output limit.
func passwordSettings() node.Settings {
	set := nodetest.DefaultSettings()
	set.Users, set.OutputHard = acl.FromPassword("secret"), 0
	return set
}

func countUnauthenticated(n *nodetest.Node) (count int) {
	return n.Sessions.Unauthenticated()
}

// TestUnauthenticatedClientsAreEvicted checks that at maxclients a new client displaces only an unauthenticated one.
func TestUnauthenticatedClientsAreEvicted(t *testing.T) {
	nodetest.Raced(t)
	const maxClients = 8
	set := passwordSettings()
	set.MaxClients = maxClients
	nd := nodetest.StartPartial(t, 1, 1, 2, set)[0]
	var silent, known []*nodetest.Client
	for i := range maxClients {
		silent = append(silent, nd.Client(t))
		nodetest.WaitFor(t, "the client to be listed", func() bool { return countUnauthenticated(nd) == i+1 })
	}
	for i := range maxClients {
		c := nd.Client(t)
		c.Want("AUTH secret", "+OK|")
		silent[i].WantClosed() // the oldest is evicted
		known = append(known, c)
		nodetest.WaitFor(t, "the evicted session to end", func() bool { return nd.Sessions.Clients() == maxClients })
	}
	c := nd.Client(t)
	c.WantReply("-ERR max number of clients reached|")
	c.WantClosed()
	for _, c := range known {
		c.Want("PING", "+PONG|")
	}
	known[0].Want("RESET", "+RESET|") // RESET logs the client out
	nd.Client(t).Want("AUTH secret", "+OK|")
	known[0].WantClosed()
}

func TestLoginTimeout(t *testing.T) {
	nd := nodetest.StartPartial(t, 1, 1, 1, passwordSettings())[0]
	known, silent, busy := nd.Client(t), nd.Client(t), nd.Client(t)
	known.Want("AUTH secret", "+OK|")
	busy.Want("PING", "-NOAUTH Authentication required.|")
	nodetest.WaitFor(t, "the others to be listed", func() bool { return countUnauthenticated(nd) == 2 })
	nodetest.OnSessions(t, nd, func(s *session.Session) { s.Backdate(2 * session.AuthTimeout) })
	silent.WantClosed()
	busy.WantClosed()
	known.Want("PING", "+PONG|")
	if n := countUnauthenticated(nd); n != 0 {
		t.Errorf("%d are listed still", n)
	}
}

// TestUnauthenticatedOutputLimit checks that an unauthenticated client that never reads is disconnected, even without a
// limit set.
func TestUnauthenticatedOutputLimit(t *testing.T) {
	nd := nodetest.StartPartial(t, 1, 1, 1, passwordSettings())[0]
	c := nd.Client(t)
	if err := c.Conn.(*net.TCPConn).SetReadBuffer(4096); err != nil {
		t.Fatal(err)
	}
	reader := nd.Client(t)
	const pings = 5000
	go reader.Conn.Write([]byte(strings.Repeat("PING\r\n", pings)))
	c.Conn.SetDeadline(time.Now().Add(nodetest.Timeout))
	junk := []byte(strings.Repeat("x\r\n", 10_000))
	for sent := 0; ; sent += len(junk) {
		if _, err := c.Conn.Write(junk); err != nil {
			if ne, ok := err.(net.Error); ok && ne.Timeout() {
				t.Fatal("the client is not disconnected")
			}
			break
		}
		if sent > 64<<20 {
			t.Fatal("the node takes all that a client sends which reads nothing")
		}
	}
	for range pings {
		reader.WantReply("-NOAUTH Authentication required.|")
	}
	reader.Want("AUTH secret", "+OK|")
	reader.Want("PING", "+PONG|")
}

// TestUnauthenticatedMemoryBudget checks that once their shared budget is used up, such clients may buffer only a small
// request.
func TestUnauthenticatedMemoryBudget(t *testing.T) {
	nd := nodetest.StartPartial(t, 1, 1, 1, passwordSettings())[0]
	half := func(n int) *nodetest.Client {
		c := nd.Client(t)
		c.Send("*3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n$16000\r\n", strings.Repeat("p", n))
		return c
	}
	l := nd.Loops[0]
	held := func() (n int) { nodetest.OnLoop(t, l, func() { n = l.Sessions.UnauthenticatedBytes() }); return n }
	first := half(4000)
	nodetest.WaitFor(t, "the request to have arrived", func() bool { return held() > 4000 })
	nd.ChangeSettings(func(s *node.Settings) { s.MaxUnauthenticated = 1 })
	small, large := half(100), half(4000)
	large.WantClosed()
	first.Send("p")
	first.WantClosed()
	nd.ChangeSettings(func(s *node.Settings) { s.MaxUnauthenticated = 0 })
	nodetest.WaitFor(t, "the small one alone to be left", func() bool { return countUnauthenticated(nd) == 1 })
	small.Send(strings.Repeat("p", 15_900), "\r\n")
	small.WantReply("-WRONGPASS invalid username-password pair or user is disabled.|")
	small.Want("AUTH secret", "+OK|")
	if n := held(); n != 0 {
		t.Errorf("%d bytes are counted for nobody", n)
	}
}

// TestFileDescriptorHeadroom checks that clients leave some file descriptors for the bus and the disk.
func TestFileDescriptorHeadroom(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	const files = 10
	nodetest.OnLoop(t, nd.Loops[0], func() { nd.Sessions.Files = files })
	var all []*nodetest.Client
	for range files / 2 {
		c := nd.Client(t)
		c.Want("PING", "+PONG|")
		all = append(all, c)
	}
	c := nd.Client(t)
	c.WantReply("-ERR max number of clients reached|")
	c.WantClosed()
	if got := all[0].Do("INFO clients"); !strings.Contains(got, "maxclients:5|") {
		t.Errorf("INFO clients: %q", got)
	}
	if a, b := nd.Sessions.MaxClients(3), nd.Sessions.MaxClients(100); a != files/2 || b != files/2 {
		t.Errorf("capacity for %d and %d clients", a, b)
	}
}

// TestSentinelShareOfFiles checks that all ports together stay within the descriptors that clients get otherwise.
func TestSentinelShareOfFiles(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	nodetest.OnLoop(t, nd.Loops[0], func() { nd.Sessions.Files, nd.Sessions.HasSentinel = 1024, true })
	if clients, sentinel := nd.Sessions.MaxClients(1), nd.MaxSentinelClients(); clients != 480 || sentinel != 160 {
		t.Errorf("capacity for %d clients and %d Sentinel clients", clients, sentinel)
	}
}

// TestMoreClientsThanFiles checks that a maxclients above the open file limit is logged once.
func TestMoreClientsThanFiles(t *testing.T) {
	nd, log := startLogged(t, nodetest.DefaultSettings())
	nodetest.OnLoop(t, nd.Loops[0], func() { nd.Sessions.Files = 1024 })
	set := nodetest.DefaultSettings()
	set.MaxClients = 640
	nd.Apply(set)
	const line = "allows fewer clients than maxclients"
	before := log.Count(line) // the machine's own limit may have caused one
	set.MaxClients = 641
	nd.Apply(set)
	nd.Apply(set)
	if n := log.Count(line) - before; n != 1 || log.Count("maxclients=641 clients=640 open_files=1024") != 1 {
		t.Errorf("%d lines tell of the limit", n)
	}
}

// TestPasswordRemoved checks that an unauthenticated connection is served once the password is removed.
func TestPasswordRemoved(t *testing.T) {
	set := passwordSettings()
	nd := nodetest.StartPartial(t, 1, 1, 1, set)[0]
	c := nd.Client(t)
	c.Want("GET k", "-NOAUTH Authentication required.|")
	if err := nd.InstallUsers(t.Context(), acl.FromPassword(""), false); err != nil {
		t.Fatal(err)
	}
	c.Want("GET k", "$-1|")
	c.Send(nodetest.Encode("SET", "k", strings.Repeat("v", 100_000))) // above the limit for unauthenticated clients
	c.WantReply("+OK|")
	if countUnauthenticated(nd) != 0 {
		t.Error("the client is listed still")
	}
}

// TestManyRequestsBeforeLogin checks that many requests before AUTH are all answered in order, and that AUTH then
// works.
func TestManyRequestsBeforeLogin(t *testing.T) {
	nd := nodetest.StartPartial(t, 1, 1, 1, passwordSettings())[0]
	const clients, requests = 20, 200
	for range clients {
		c := nd.Client(t)
		go io.WriteString(c.Conn, strings.Repeat(nodetest.Cmd("GET k")+nodetest.Cmd("HELLO 9"), requests)+nodetest.Cmd("AUTH secret")+nodetest.Cmd("PING"))
		t.Cleanup(func() {
			for range requests {
				c.WantReply("-NOAUTH Authentication required.|")
				c.WantReply("-NOPROTO unsupported protocol version|")
			}
			c.WantReply("+OK|")
			c.WantReply("+PONG|")
		})
	}
}
