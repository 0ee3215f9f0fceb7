package session_test

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	mb = 1 << 20
	// container gives an empty node 22 MB of spare memory, a hard mark of 14 MB and a soft mark of 5 MB.
	container = 32 * mb
	noMemory  = "-" + session.ErrNoMemoryReply + "|"
	lastKey   = "$1\r\nk\r\n"
)

var marks = sizing.MarksFor(container, 0, 0)

// resize changes the settings of a node, and waits until its ledger goes by them.
func resize(t *testing.T, nd *nodetest.Node, edit func(*settings.Set)) {
	t.Helper()
	nd.ChangeSettings(edit)
	set := nd.Settings.Load()
	want := sizing.MarksFor(set.Memory, set.MaxMemory, 0)
	nodetest.WaitFor(t, "the new marks", func() bool {
		nodetest.OnLoop(t, nd.Loops[0], func() {})
		got := nd.Ledger.Stats()
		return got.LargestValue == want.LargestValue && (set.MaxMemoryClients == 0 || got.Soft <= set.MaxMemoryClients)
	})
}

func startSmall(t *testing.T, nodes, loops int) []*nodetest.Node {
	t.Helper()
	all := nodetest.Start(t, nodes, loops)
	for _, nd := range all {
		resize(t, nd, func(s *settings.Set) { s.Memory = container })
	}
	return all
}

func eachSession(t *testing.T, nd *nodetest.Node, fn func(*session.Session)) {
	t.Helper()
	for _, l := range nd.Loops {
		nodetest.OnLoop(t, l, func() {
			l.Events.Each(func(c *netloop.Conn) {
				if s, ok := c.User.(*session.Session); ok {
					fn(s)
				}
			})
		})
	}
}

// wantSettled waits until the ledger has no charges left, beyond what event loops keep to themselves.
func wantSettled(t *testing.T, nd *nodetest.Node) {
	t.Helper()
	nodetest.WaitFor(t, "an empty ledger", func() bool {
		eachSession(t, nd, func(*session.Session) {})
		got := nd.Ledger.Stats()
		for _, n := range got.Bytes {
			if n < 0 || n >= ledger.Unit {
				return false
			}
		}
		return got.Waiting == 0 && !got.Paused && got.Arriving == 0
	})
}

// beginRequest sends an EXISTS that lacks its last key, and waits until the node holds its size bytes.
func beginRequest(t *testing.T, nd *nodetest.Node, c *nodetest.Client, size int) *nodetest.Client {
	t.Helper()
	raw := fmt.Sprintf("*3\r\n$6\r\nEXISTS\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
	c.Send(raw)
	nodetest.WaitFor(t, "the request to be buffered", func() (found bool) {
		eachSession(t, nd, func(s *session.Session) { found = found || s.State().Input == len(raw) })
		return found
	})
	return c
}

// flood repeats a request until the node closes the connection, which it must do before it has got most bytes.
func flood(t *testing.T, c *nodetest.Client, repeated string, most int, between func()) {
	t.Helper()
	done := make(chan error)
	go func() {
		var err error
		for sent := 0; err == nil && sent < most; sent += len(repeated) {
			_, err = c.Conn.Write([]byte(repeated))
		}
		done <- err
	}()
	nodetest.WaitFor(t, "the end of the flood", func() bool {
		select {
		case err := <-done:
			if err == nil {
				t.Error("the client is still connected")
			}
			return true
		default:
			between()
			return false
		}
	})
}

func TestEndlessInputEndsAtFreeMemory(t *testing.T) {
	value := strings.Repeat("x", 10_000)
	for name, input := range map[string]struct{ first, repeated string }{
		"arguments":       {"*1000000\r\n$5\r\nRPUSH\r\n", "$10000\r\n" + value + "\r\n"},
		"empty arguments": {"*1000000\r\n$5\r\nRPUSH\r\n", strings.Repeat("$0\r\n\r\n", 1000)},
		"one argument":    {"*2\r\n$4\r\nECHO\r\n$15000000\r\n", value},
		"transaction":     {nodetest.Cmd("MULTI"), nodetest.Encode("SET", "k", value)},
		"unread replies":  {"", nodetest.Encode("ECHO", value)},
	} {
		t.Run(name, func(t *testing.T) {
			nd := startSmall(t, 1, 1)[0]
			c := nd.Client(t)
			c.Send(input.first)
			flood(t, c, input.repeated, 80*mb, func() {
				eachSession(t, nd, func(s *session.Session) { s.Backdate(session.StallTimeout) })
			})
			nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
			wantSettled(t, nd)
			if peak, evicted := nd.Ledger.Stats().Peak, nd.Count(stats.EvictedClients); peak > marks.Spare+mb || evicted != 1 {
				t.Errorf("%d clients were evicted at %d bytes", evicted, peak)
			}
		})
	}
}

func TestLargeRequestUsesFreeMemory(t *testing.T) {
	nd := startSmall(t, 1, 1)[0]
	for range 2 { // the first request must give its share back
		c := beginRequest(t, nd, nd.Client(t), 9*mb)
		c.Send(lastKey)
		c.WantReply(":0|")
	}
	wantSettled(t, nd)
}

func TestValueAndReplyNeedNoCopy(t *testing.T) {
	c, value := startSmall(t, 1, 1)[0].Client(t), strings.Repeat("x", 18*mb)
	c.Send(nodetest.Encode("SET", "k", value))
	c.WantReply("+OK|")
	if got := c.Do("GET k"); !strings.Contains(got, value) {
		t.Errorf("a reply of %d bytes", len(got))
	}
}

func TestAnnouncedValueCannotFit(t *testing.T) {
	c := startSmall(t, 1, 1)[0].Client(t)
	c.Send(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", marks.Spare+1))
	c.WantReply(noMemory)
	c.WantClosed()
}

func TestValueAboveMaxMemory(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	resize(t, nd, func(s *settings.Set) { s.Memory, s.MaxMemory = container, mb })
	c := nd.Client(t)
	c.Send(nodetest.Encode("EXISTS", strings.Repeat("x", 2*mb)))
	c.WantReply(":0|")
	c.Send(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", marks.Spare/2+1))
	c.WantReply(noMemory)
	c.WantClosed()
	nodetest.WaitFor(t, "the client to be counted", func() bool {
		return strings.Contains(nd.Client(t).Do("INFO stats"), "evicted_clients:1")
	})
}

// TestLargeRequestsTakeTurns has a request wait for another one, while a small client is served.
func TestLargeRequestsTakeTurns(t *testing.T) {
	nd := startSmall(t, 1, 2)[0]
	first, second := beginRequest(t, nd, nd.Client(t), 7*mb), nd.Client(t)
	var sender sync.WaitGroup
	defer sender.Wait()
	sender.Go(func() { // a half-close must not end the wait
		if _, err := second.Conn.Write([]byte(nodetest.Encode("EXISTS", strings.Repeat("y", 7*mb)))); err != nil {
			t.Error(err)
		}
		_ = second.Conn.(*net.TCPConn).CloseWrite() // the reply shows any failure
	})
	small := nd.Client(t)
	nodetest.WaitFor(t, "the second request to wait", func() bool {
		return strings.Contains(small.Do("INFO clients"), "clients_waiting_for_memory:1")
	})
	small.Want("SET k v", "+OK|")
	first.Send(lastKey)
	first.WantReply(":1|")
	second.WantReply(":0|")
	wantSettled(t, nd)
}

func TestStalledClientGivesWay(t *testing.T) {
	nd := startSmall(t, 1, 1)[0]
	stalled, waiting := beginRequest(t, nd, nd.Client(t), 7*mb), nd.Client(t)
	waiting.Send("*2\r\n$6\r\nEXISTS\r\n$7000000\r\n")
	nodetest.WaitFor(t, "the second request to wait", func() bool { return nd.Ledger.Stats().Waiting == 1 })
	nodetest.WaitFor(t, "an eviction", func() bool {
		eachSession(t, nd, func(s *session.Session) {
			if s.State().Input > mb {
				s.Backdate(nd.Settings.Load().Hold)
			}
		})
		return nd.Ledger.Stats().Evictions > 0
	})
	stalled.WantReply(noMemory)
	waiting.Send(strings.Repeat("y", 7000000) + "\r\n")
	waiting.WantReply(":0|")
}

func TestIdleClientGivesWayToKeys(t *testing.T) {
	nd := startSmall(t, 1, 1)[0]
	large, small := beginRequest(t, nd, nd.Client(t), 5*mb), beginRequest(t, nd, nd.Client(t), mb/4)
	nd.Client(t).Want("SETRANGE key 11999999 x", ":12000000|")
	resize(t, nd, func(s *settings.Set) { s.Memory = container * 2 / 3 })
	large.WantReply(noMemory)
	small.Send(lastKey)
	small.WantReply(":0|")
}

// TestKeysAloneCostNoClient has the keys take more than the container. With swap, that can last.
func TestKeysAloneCostNoClient(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want(fmt.Sprint("SETRANGE k ", container, " x"), fmt.Sprint(":", container+1, "|"))
	resize(t, nd, func(s *settings.Set) { s.Memory = container })
	c.Send(nodetest.Encode("EXISTS", strings.Repeat("x", 2*mb)))
	c.WantReply(":0|")
}

func TestUnknownMemoryIsNoLimit(t *testing.T) {
	c := nodetest.Start(t, 1, 1)[0].Client(t)
	c.Send(nodetest.Encode("EXISTS", strings.Repeat("x", 2*mb)))
	c.WantReply(":0|")
}

func TestSubscriberEndsAtFreeMemory(t *testing.T) {
	for _, size := range []int{30_000, 100_000} { // copied, and shared
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			nd := startSmall(t, 1, 1)[0]
			nd.Subscriber(t, "events")
			c, publish := nd.Client(t), nodetest.Encode("PUBLISH", "events", strings.Repeat("x", size))
			for range 80 * mb / size {
				c.Send(publish)
				nodetest.WaitFor(t, "a reply", func() bool { // the publisher may have to wait for the eviction
					eachSession(t, nd, func(s *session.Session) {
						if s.State().Unread > mb {
							s.Backdate(nd.Settings.Load().Hold)
						}
					})
					return !c.Silent()
				})
				if c.Reply() == ":0|" {
					wantSettled(t, nd)
					return
				}
			}
			t.Error("the subscriber is still connected")
		})
	}
}

func TestMaxMemoryClients(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	protected := nd.Client(t)
	protected.Want("CLIENT NO-EVICT ON", "+OK|")
	beginRequest(t, nd, protected, 3*mb)
	largest, small := beginRequest(t, nd, nd.Client(t), 2*mb), beginRequest(t, nd, nd.Client(t), mb/4)
	resize(t, nd, func(s *settings.Set) { s.MaxMemoryClients = 5 * mb })
	largest.WantReply(noMemory)
	for _, c := range []*nodetest.Client{protected, small} {
		c.Send(lastKey)
		c.WantReply(":0|")
	}
}

// TestCrowdIsServedWithinMarks has clients that read at full speed ask for many times the memory at once.
func TestCrowdIsServedWithinMarks(t *testing.T) {
	const clients, depth, size = 40, 8, 100_000
	value := strings.Repeat("v", size)
	bulk := bulkOf(value)
	near, far := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	for name, tc := range map[string]struct{ request, reply string }{
		"local reads":      {nodetest.Cmd("GET " + near), bulk},
		"forwarded reads":  {nodetest.Cmd("GET " + far), bulk},
		"mixed reads":      {nodetest.Cmd("GET "+far) + nodetest.Cmd("GET "+near), bulk + bulk},
		"split reads":      {nodetest.Cmd("MGET " + near + " " + far), "*2\r\n" + bulk + bulk},
		"forwarded writes": {nodetest.Encode("SET", far, value), "+OK\r\n"},
		"split writes":     {nodetest.Encode("MSET", near, value, far, value), "+OK\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := startSmall(t, 2, 2)
			c := nodes[0].Client(t)
			c.Send(nodetest.Encode("MSET", near, value, far, value))
			c.WantReply("+OK|")
			pipeline, want := strings.Repeat(tc.request, depth), strings.Repeat(tc.reply, depth)
			var wg sync.WaitGroup
			for range clients {
				c := nodes[0].Client(t)
				wg.Go(func() { exchange(t, c, pipeline, want) })
			}
			wg.Wait()
			for _, nd := range nodes {
				if wantSettled(t, nd); nd.Ledger.Stats().Peak > marks.Spare {
					t.Errorf("the buffers took %d bytes", nd.Ledger.Stats().Peak)
				}
			}
		})
	}
}

// TestReplyPrecedesIdleTimeout has the sweep find a reply that the batch has produced, but not yet written.
func TestReplyPrecedesIdleTimeout(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	nd.ChangeSettings(func(s *settings.Set) { s.Timeout = time.Hour })
	worker, l := nd.Client(t), nd.Loops[0]
	worker.Block(t, nd, 1, "BRPOP jobs 0")
	eachSession(t, nd, func(s *session.Session) {
		s.Backdate(2 * time.Hour)
		s.Unblock(request.TimedOut)
		if s.State().Unread == 0 {
			t.Error("there is no reply yet")
		}
		l.Sessions.CheckSessions()
	})
	worker.WantReply("*-1|")
}

func TestValueBehindReplyIsAdmitted(t *testing.T) {
	nd := startSmall(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want("PING", "+PONG|")
	eachSession(t, nd, func(s *session.Session) {
		s.DataBeforeResume(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", 2*container))
	})
	if nd.Keyspace.StagedValues() > 0 {
		t.Fatal("a value that cannot fit is arriving")
	}
	c.WantReply(noMemory)
}
