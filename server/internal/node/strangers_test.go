package node

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/session"
)

// guarded are the settings of a node with a password, and no other limits.
func guarded() Settings {
	set := testSettings
	set.RequirePass, set.OutputHard = "secret", 0
	return set
}

// strangersOf counts those whom a node lists.
func (n *testNode) strangersOf() (count int) {
	return n.sessions.Strangers()
}

// TestStrangersMakeRoom: silent clients keep nobody out who has the password, and nobody is put out who has given it.
func TestStrangersMakeRoom(t *testing.T) {
	const places = 8
	set := guarded()
	set.MaxClients = places
	nd := startSome(t, 1, 1, 2, set)[0]
	var silent, known []*tclient
	for i := range places {
		silent = append(silent, nd.client(t))
		waitFor(t, "the client to be listed", func() bool { return nd.strangersOf() == i+1 })
	}
	for i := range places {
		c := nd.client(t)
		c.want("AUTH secret", "+OK|")
		silent[i].wantEnd() // the one that came first
		known = append(known, c)
		waitFor(t, "the place to be free", func() bool { return nd.sessions.Clients() == places })
	}
	c := nd.client(t)
	c.wantReply("-ERR max number of clients reached|")
	c.wantEnd()
	for _, c := range known {
		c.want("PING", "+PONG|")
	}
	known[0].want("RESET", "+RESET|") // it is a stranger again
	nd.client(t).want("AUTH secret", "+OK|")
	known[0].wantEnd()
}

func TestStrangersGoInTime(t *testing.T) {
	nd := startSome(t, 1, 1, 1, guarded())[0]
	known, silent, busy := nd.client(t), nd.client(t), nd.client(t)
	known.want("AUTH secret", "+OK|")
	busy.want("PING", "-NOAUTH Authentication required.|")
	waitFor(t, "the others to be listed", func() bool { return nd.strangersOf() == 2 })
	onSession(t, nd, func(s *session.Session) { s.Backdate(2 * session.LoginWithin) })
	silent.wantEnd()
	busy.wantEnd()
	known.want("PING", "+PONG|")
	if n := nd.strangersOf(); n != 0 {
		t.Errorf("%d are listed still", n)
	}
}

// TestUnreadStrangers: a client that has not logged in and reads nothing is cut off soon, where the settings have no limit; others are not.
func TestUnreadStrangers(t *testing.T) {
	nd := startSome(t, 1, 1, 1, guarded())[0]
	c := nd.client(t)
	if err := c.nc.(*net.TCPConn).SetReadBuffer(4096); err != nil {
		t.Fatal(err)
	}
	reader := nd.client(t)
	const pings = 5000
	go reader.nc.Write([]byte(strings.Repeat("PING\r\n", pings)))
	c.nc.SetDeadline(time.Now().Add(patience))
	junk := []byte(strings.Repeat("x\r\n", 10_000))
	for sent := 0; ; sent += len(junk) {
		if _, err := c.nc.Write(junk); err != nil {
			if ne, ok := err.(net.Error); ok && ne.Timeout() {
				t.Fatal("the client is not cut off")
			}
			break
		}
		if sent > 64<<20 {
			t.Fatal("the node takes all that a client sends which reads nothing")
		}
	}
	for range pings {
		reader.wantReply("-NOAUTH Authentication required.|")
	}
	reader.want("AUTH secret", "+OK|")
	reader.want("PING", "+PONG|")
}

// TestStrangersShareMemory: where strangers hold much already, no more is kept of one than a login needs.
func TestStrangersShareMemory(t *testing.T) {
	nd := startSome(t, 1, 1, 1, guarded())[0]
	half := func(n int) *tclient {
		c := nd.client(t)
		c.send("*3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n$16000\r\n", strings.Repeat("p", n))
		return c
	}
	l := nd.loops[0]
	held := func() (n int) { onLoop(t, l, func() { n = l.sessions.HeldByStrangers() }); return n }
	first := half(4000)
	waitFor(t, "the request to have arrived", func() bool { return held() > 4000 })
	onLoop(t, l, func() { l.sessions.HoldMoreOfStrangers(session.StrangerBytes) })
	small, large := half(100), half(4000)
	large.wantEnd()
	first.send("p")
	first.wantEnd()
	onLoop(t, l, func() { l.sessions.HoldMoreOfStrangers(-session.StrangerBytes) })
	waitFor(t, "the small one alone to be left", func() bool { return nd.strangersOf() == 1 })
	small.send(strings.Repeat("p", 15_900), "\r\n")
	small.wantReply("-WRONGPASS invalid username-password pair or user is disabled.|")
	small.want("AUTH secret", "+OK|")
	if n := held(); n != 0 {
		t.Errorf("%d bytes are counted for nobody", n)
	}
}

// TestFilesAreKept: clients leave some of the process's open files to the bus and the disk.
func TestFilesAreKept(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	const files = 10
	onLoop(t, nd.loops[0], func() { nd.sessions.Files = files })
	var all []*tclient
	for range files / 2 {
		c := nd.client(t)
		c.want("PING", "+PONG|")
		all = append(all, c)
	}
	c := nd.client(t)
	c.wantReply("-ERR max number of clients reached|")
	c.wantEnd()
	if got := all[0].do("INFO clients"); !strings.Contains(got, "maxclients:5|") {
		t.Errorf("INFO clients: %q", got)
	}
	if a, b := nd.sessions.MaxClients(3), nd.sessions.MaxClients(100); a != files/2 || b != files/2 {
		t.Errorf("room for %d and %d clients", a, b)
	}
}

// TestMoreClientsThanFiles: the log tells an operator who asks for more clients than there may be open files.
func TestMoreClientsThanFiles(t *testing.T) {
	nd, log := startLogged(t, testSettings)
	onLoop(t, nd.loops[0], func() { nd.sessions.Files = 1024 })
	set := testSettings
	set.MaxClients = 640
	nd.Apply(set)
	const line = "allows fewer clients than maxclients"
	before := log.count(line) // the machine's own limit may have caused one
	set.MaxClients = 641
	nd.Apply(set)
	nd.Apply(set)
	if n := log.count(line) - before; n != 1 || log.count("maxclients=641 clients=640 open_files=1024") != 1 {
		t.Errorf("%d lines tell of the limit", n)
	}
}

// TestPasswordIsTakenAway: who came while there was one is served without.
func TestPasswordIsTakenAway(t *testing.T) {
	set := guarded()
	nd := startSome(t, 1, 1, 1, set)[0]
	c := nd.client(t)
	c.want("GET k", "-NOAUTH Authentication required.|")
	set.RequirePass = ""
	nd.Apply(set)
	c.want("GET k", "$-1|")
	c.send(encode("SET", "k", strings.Repeat("v", 100_000))) // more than a stranger may send
	c.wantReply("+OK|")
	if nd.strangersOf() != 0 {
		t.Error("the client is listed still")
	}
}

// TestManyRequestsBeforeLogin: whoever asks much without logging in is answered in the end, in order, and may log in then.
func TestManyRequestsBeforeLogin(t *testing.T) {
	nd := startSome(t, 1, 1, 1, guarded())[0]
	const clients, requests = 20, 200
	for range clients {
		c := nd.client(t)
		go io.WriteString(c.nc, strings.Repeat(cmd("GET k")+cmd("HELLO 9"), requests)+cmd("AUTH secret")+cmd("PING"))
		t.Cleanup(func() {
			for range requests {
				c.wantReply("-NOAUTH Authentication required.|")
				c.wantReply("-NOPROTO unsupported protocol version|")
			}
			c.wantReply("+OK|")
			c.wantReply("+PONG|")
		})
	}
}
