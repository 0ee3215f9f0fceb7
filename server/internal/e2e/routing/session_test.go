package routing

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func TestRepliesKeepTheOrderOfRequests(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	c.Send(nodetest.Cmd("SET "+near+" n"), nodetest.Cmd("GET "+far), nodetest.Cmd("PING"), nodetest.Cmd("GET "+near), nodetest.Cmd("GET "+far), "PING inline\r\n", nodetest.Cmd("NOSUCH"),
		nodetest.Cmd("GET"), nodetest.Cmd("SET "+near+" m"), nodetest.Cmd("GET "+far), nodetest.Cmd("GET "+near))
	var ids []uint32
	for range 3 {
		ids = append(ids, peer.Expect("GET "+far).ID)
	}
	c.WantReply("+OK|")
	for i := len(ids) - 1; i >= 0; i-- { // the last one first
		peer.SendReply(ids[i], fmt.Sprintf(":%d\r\n", i))
	}
	for _, want := range []string{
		":0|", "+PONG|", "$1|n|", ":1|", "$6|inline|", "-ERR unknown command 'NOSUCH', with args beginning with: |",
		"-ERR wrong number of arguments for 'get' command|", "+OK|", ":2|", "$1|m|",
	} {
		c.WantReply(want)
	}
}

func TestInlineCommandsAreForwardedAsRESP(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	far := nodetest.KeyOn(1, 2, "far")
	c.Send("SET " + far + " \"a b\"\r\n")
	h, body := peer.ReadRequest()
	if body != nodetest.Encode("SET", far, "a b") {
		t.Errorf("forwarded %q", body)
	}
	if h.Slot != nodetest.SlotOf(far) || h.Epoch != 1 || h.Hops != 1 || h.DB != 0 || h.Flags != bus.FlagWriteID {
		t.Errorf("header %+v", h)
	}
	peer.SendReply(h.ID, "+OK\r\n")
	c.WantReply("+OK|")
}

func TestHelloAndSelectAmidOutstandingReplies(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	c.Send(nodetest.Cmd("GET "+far), nodetest.Cmd("HELLO 3"), nodetest.Cmd("GET "+near), nodetest.Cmd("GET "+far), nodetest.Cmd("SELECT 3"), nodetest.Cmd("GET "+far), nodetest.Cmd("RESET"), nodetest.Cmd("GET "+near),
		nodetest.Cmd("GET "+far))
	type sent struct {
		flags, db uint8
		reply     string
	}
	for i, want := range []sent{{0, 0, "$-1\r\n"}, {1, 0, "_\r\n"}, {1, 3, "_\r\n"}, {0, 0, "$-1\r\n"}} {
		h := peer.Expect("GET " + far)
		if h.Flags != want.flags || h.DB != want.db {
			t.Errorf("request %d: flags %d, database %d, want %+v", i, h.Flags, h.DB, want)
		}
		peer.SendReply(h.ID, want.reply)
	}
	c.WantReply("$-1|")
	if hello := c.Reply(); !strings.HasPrefix(hello, "%7|") {
		t.Errorf("HELLO 3: %q", hello)
	}
	for _, want := range []string{"_|", "_|", "+OK|", "_|", "+RESET|", "$-1|", "$-1|"} {
		c.WantReply(want)
	}
}

func TestQuitWaitsForPendingReplies(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	for _, last := range []string{"QUIT", "protocol error"} {
		c := nd.Client(t)
		far := nodetest.KeyOn(1, 2, "far")
		raw := nodetest.Cmd("QUIT")
		if last != "QUIT" {
			raw = "*1\r\n!\r\n"
		}
		c.Send(nodetest.Cmd("GET "+far), nodetest.Cmd("PING"), raw, nodetest.Cmd("SET "+far+" never"))
		h := peer.Expect("GET " + far)
		c.Conn.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		if b, err := c.Reader.ReadByte(); err == nil {
			t.Fatalf("%s: got %q before its turn", last, b)
		}
		peer.SendReply(h.ID, "$1\r\nv\r\n")
		c.WantReply("$1|v|")
		c.WantReply("+PONG|")
		if last == "QUIT" {
			c.WantReply("+OK|")
		} else {
			c.WantReply("-ERR Protocol error: expected '$', got '!'|")
		}
		c.WantClosed()
	}
	nodetest.WaitFor(t, "the sessions to end", func() bool { return nd.Sessions.Clients() == 0 })
}

func TestReplyModes(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	tests := []struct{ name, send, want string }{
		{"off, local and remote", "CLIENT REPLY OFF; SET near 1; GET far; GET near; NOSUCH; CLIENT REPLY ON; GET near", "+OK| $1|1|"},
		{"skip one remote", "CLIENT REPLY SKIP; GET far; GET far; PING", "far +PONG|"},
		{"skip one local", "GET far; CLIENT REPLY SKIP; GET near; GET near", "far $1|1|"},
		{"skip an error", "CLIENT REPLY SKIP; NOSUCH; PING", "+PONG|"},
		{"skip a cluster-wide one", "CLIENT REPLY SKIP; DBSIZE; PING", "+PONG|"},
		{"skip a slow one", "CLIENT REPLY SKIP; DEBUG SLEEP 0; PING", "+PONG|"},
		{"skip and skip again", "CLIENT REPLY SKIP; CLIENT REPLY SKIP; PING; PING x", "$1|x|"},
		{"skip while off", "CLIENT REPLY OFF; CLIENT REPLY SKIP; PING; PING; CLIENT REPLY ON", "+OK|"},
		{"skip then on", "CLIENT REPLY SKIP; CLIENT REPLY ON; PING", "+OK| +PONG|"},
		{"skip a reset", "CLIENT REPLY SKIP; RESET; PING", "+PONG|"},
		{"reset ends off", "CLIENT REPLY OFF; PING; RESET; PING", "+RESET| +PONG|"},
		{"off ends with a pending reply", "GET far; CLIENT REPLY OFF; GET far; GET near; CLIENT REPLY ON", "far +OK|"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := nd.Client(t)
			words := strings.NewReplacer("far", far, "near", near)
			var raw []string
			for line := range strings.SplitSeq(test.send, "; ") {
				raw = append(raw, nodetest.Cmd(words.Replace(line)))
			}
			c.Want("SET "+near+" 1", "+OK|")
			c.Send(raw...)
			remote := strings.Count(test.send, "far") + strings.Count(test.send, "DBSIZE")
			for range remote {
				h, body := peer.ReadRequest()
				if strings.Contains(body, "DBSIZE") {
					peer.SendReply(h.ID, ":5\r\n")
				} else {
					peer.SendReply(h.ID, "$3\r\nfar\r\n")
				}
			}
			for want := range strings.SplitSeq(test.want, " ") {
				if want == "far" {
					want = "$3|far|"
				}
				c.WantReply(want)
			}
			c.Want("PING end", "$3|end|")
		})
	}
}

// TestVirtualSkipCoversOnlyHeldCommand checks that CLIENT REPLY SKIP silences just one command, even if that is held.
func TestVirtualSkipCoversOnlyHeldCommand(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		c := nd.Client(t)
		c.Want("SET k v", "+OK|")
		for _, back := range []bool{true, false} { // the lease comes back in time, or too late
			if !back {
				nd.SetHold(time.Second) // long enough to be seen waiting
			}
			nd.SetLease(0)
			c.Send(nodetest.Cmd("CLIENT REPLY SKIP"), nodetest.Cmd("GET k"))
			nodetest.WaitFor(t, "the command to wait", func() bool { return nd.Count(stats.Parked) == 1 })
			if back {
				nd.SetLease(1 << 62)
			}
			nodetest.WaitFor(t, "the command to end", func() bool { return nd.Count(stats.Parked) == 0 })
			nd.SetLease(1 << 62)
			c.Want("PING end", "$3|end|")
		}
	})
}

// TestFullReplyWindowResumes repeatedly fills a session's window of pending replies, and answers them in reverse.
func TestFullReplyWindowResumes(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far := nodetest.KeyOn(1, 2, "far")
	const n = 3 * session.MaxPending
	c := nd.Client(t)
	request := nodetest.Cmd("GET " + far)
	go c.Send(strings.Repeat(request, n))
	for answered := 0; answered < n; {
		batch := 0
		nodetest.WaitFor(t, "the reply window to be full", func() (full bool) {
			nodetest.OnSessions(t, nd, func(s *session.Session) {
				asked := int(nd.Loops[0].Stats.Count[stats.Forwarded])
				batch = asked - answered
				full = s.State().Pending == batch && (s.State().Full || asked == n)
			})
			return full
		})
		var ids []uint32
		for range batch {
			h, _ := peer.ReadRequest()
			ids = append(ids, h.ID)
		}
		for i, id := range slices.Backward(ids) {
			peer.SendReply(id, ":"+strconv.Itoa(answered+i)+"\r\n")
		}
		answered += batch
	}
	for i := range n {
		if got, want := c.Reply(), ":"+strconv.Itoa(i)+"|"; got != want {
			t.Fatalf("reply %d is %q", i, got)
		}
	}
	c.Want("PING", "+PONG|")
}

// TestRepliesBehindALateOneAreBounded checks that finished replies queued behind a forwarded request use bounded
// memory.
func TestRepliesBehindALateOneAreBounded(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	const n, size = 400, 64 << 10
	c := nd.Client(t)
	c.Send(nodetest.Encode("SET", near, strings.Repeat("x", size)))
	c.WantReply("+OK|")
	c.Send(nodetest.Cmd("GET "+far), strings.Repeat(nodetest.Cmd("GET "+near), n))
	h := peer.Expect("GET " + far)
	bytes := 0
	nodetest.WaitFor(t, "the replies to fill the reply window", func() bool {
		nodetest.OnLoop(t, nd.Loops[0], func() {
			nd.Loops[0].Events.Each(func(fc *netloop.Conn) {
				if s, ok := fc.User.(*session.Session); ok {
					bytes = s.State().ReadyBytes
				}
			})
		})
		return bytes >= session.MaxPendingBytes
	})
	if bytes > session.MaxPendingBytes+2*size {
		t.Errorf("%d bytes of replies wait", bytes)
	}
	peer.SendReply(h.ID, ":1\r\n")
	c.WantReply(":1|")
	for i := range n {
		if got := c.Reply(); len(got) < size {
			t.Fatalf("reply %d: %.60q", i, got)
		}
	}
	c.Want("PING", "+PONG|")
}

// TestSerializingCommandsBoundInput checks that a pipeline of commands that run one at a time is read no faster than it
// runs.
func TestSerializingCommandsBoundInput(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	const n = 500
	request := "DBSIZE" + strings.Repeat(" ", 1000) + "\r\n" // padded, so that few requests exceed the limit below
	go c.Send(strings.Repeat(request, n))
	most := 0
	for i := range n {
		h, _ := peer.ReadRequest()
		if i%4 == 0 {
			nodetest.OnLoop(t, nd.Loops[0], func() {
				nd.Loops[0].Events.Each(func(fc *netloop.Conn) {
					if s, ok := fc.User.(*session.Session); ok {
						most = max(most, s.State().Input)
					}
				})
			})
		}
		peer.SendReply(h.ID, ":1\r\n")
	}
	for range n {
		c.WantReply(":1|")
	}
	if limit := 3 * 64 << 10; most > limit {
		t.Errorf("%d bytes of the pipeline were gathered, want at most %d", most, limit)
	}
}

// TestOneEpochAtATime checks that after a map change, a session's new requests wait for those routed by the old map.
func TestOneEpochAtATime(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c, other := nd.Client(t), nd.Client(t)
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	c.Send(nodetest.Cmd("GET " + far))
	first := peer.Expect("GET " + far)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(far)].Primary = 0 })
	// the SET has a syntax error
	c.Send(nodetest.Cmd("SET "+far+" mine now"), nodetest.Cmd("GET "+near), nodetest.Cmd("GET "+far))
	nodetest.WaitFor(t, "the session to drain", func() bool { return nd.Count(stats.Parked) == 1 })
	other.Want("SET "+far+" v", "+OK|") // other sessions use the new map immediately
	peer.SendReply(first.ID, "$3\r\nold\r\n")
	for _, want := range []string{"$3|old|", "-ERR syntax error|", "$-1|", "$1|v|"} {
		c.WantReply(want)
	}
}

// TestHalfClosedClient checks that a client that half-closes after its last command gets all its replies.
func TestHalfClosedClient(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	for _, test := range []struct{ send, want string }{
		{"PING", "+PONG|"},
		{"GET far", ":1|"},
		{"GET far; GET near", ":1| $-1|"},
		{"GET far; DBSIZE; GET far; MGET near far; DEBUG SLEEP 0.001; GET far", ":1| :1| :1| -ERR_internal_error| +OK| :1|"},
		{"DEBUG SLEEP 0.01; PING", "+OK| +PONG|"},
		{"GET far; QUIT; PING", ":1| +OK|"},
		{"DBSIZE; EXISTS near near; GET far; DBSIZE; GET near; EXISTS near near; PING", ":1| :0| :1| :1| $-1| :0| +PONG|"},
		{"CLIENT REPLY OFF; GET far", ""},
	} {
		c := nd.Client(t)
		words := strings.NewReplacer("far", far, "near", near)
		var raw []string
		for line := range strings.SplitSeq(test.send, "; ") {
			raw = append(raw, nodetest.Cmd(words.Replace(line)))
		}
		c.Send(raw...)
		c.Conn.(*net.TCPConn).CloseWrite()
		for range strings.Count(test.send, "far") + strings.Count(test.send, "DBSIZE") {
			h, _ := peer.ReadRequest()
			// Reply only after the loop has seen the EOF.
			nodetest.WaitFor(t, "the node to read EOF", func() bool { return allSawEOF(t, nd) })
			peer.SendReply(h.ID, ":1\r\n")
		}
		for want := range strings.FieldsSeq(test.want) {
			c.WantReply(strings.ReplaceAll(want, "_", " "))
		}
		c.WantClosed()
		nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
	}

	// A client whose request is held.
	nd.SetLease(0)
	c := nd.Client(t)
	c.Send(nodetest.Cmd("GET " + near))
	c.Conn.(*net.TCPConn).CloseWrite()
	nodetest.WaitFor(t, "the node to read EOF", func() bool { return allSawEOF(t, nd) && nd.Count(stats.Parked) == 1 })
	nd.SetLease(1 << 62)
	c.WantReply("$-1|")
	c.WantClosed()

	// A client that is slow to read a large reply, and one that has closed completely.
	c = nd.Client(t)
	c.Send(nodetest.Encode("SET", near, strings.Repeat("x", 32<<20)))
	c.WantReply("+OK|")
	c.Send(nodetest.Cmd("GET " + near))
	c.Conn.(*net.TCPConn).CloseWrite()
	nodetest.WaitFor(t, "the node to read EOF", func() bool { return allSawEOF(t, nd) })
	if n := len(c.Reply()); n < 32<<20 {
		t.Errorf("%d bytes", n)
	}
	c.WantClosed()
	c = nd.Client(t)
	c.Send(nodetest.Cmd("GET " + far))
	h := peer.Expect("GET " + far)
	c.Conn.Close()
	nodetest.WaitFor(t, "the node to read EOF", func() bool { return allSawEOF(t, nd) })
	peer.SendReply(h.ID, ":1\r\n")
	nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
}

// allSawEOF reports whether all sessions of the node have read EOF.
func allSawEOF(t *testing.T, nd *nodetest.Node) bool {
	all := true
	for _, l := range nd.Loops {
		nodetest.OnLoop(t, l, func() {
			l.Events.Each(func(fc *netloop.Conn) {
				if s, ok := fc.User.(*session.Session); ok {
					all = all && s.State().Ended
				}
			})
		})
	}
	return all
}
