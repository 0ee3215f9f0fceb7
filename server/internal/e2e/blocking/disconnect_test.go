package blocking

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// failover gives all slots to a node.
func failover(nodes []*nodetest.Node, to ring.Index) {
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			if s := &m.Slots[slot]; s.Primary != to {
				s.Primary, s.Epoch = to, m.Epoch
			}
		}
	})
}

// countEOFSessions counts the sessions whose clients have closed or half-closed the connection.
func countEOFSessions(t *testing.T, nd *nodetest.Node) (n int) {
	for _, l := range nd.Loops {
		nodetest.OnLoop(t, l, func() {
			l.Events.Each(func(fc *netloop.Conn) {
				if s, ok := fc.User.(*session.Session); ok && (s.State().Ended || s.State().Shut) {
					n++
				}
			})
		})
	}
	return n
}

// waitSettled waits until the node's first loop has no open write ID.
func waitSettled(t *testing.T, nd *nodetest.Node) {
	t.Helper()
	nodetest.WaitFor(t, "all write IDs to be closed", func() (ok bool) {
		l := nd.Loops[0]
		nodetest.OnLoop(t, l, func() {
			ok = nodetest.AllSettled(l)
		})
		return ok
	})
}

// disconnects are the ways to end a connection: an orderly close, and a TCP reset.
var disconnects = map[string]func(c *nodetest.Client){
	"closes": func(c *nodetest.Client) { c.Conn.Close() },
	"is reset": func(c *nodetest.Client) {
		c.Conn.(*net.TCPConn).SetLinger(0)
		c.Conn.Close()
	},
}

// TestDisconnectedWorkerTakesNoJob disconnects a worker during a failover, and then pushes a job. The job must remain,
// wherever the worker's command was waiting.
func TestDisconnectedWorkerTakesNoJob(t *testing.T) {
	nodetest.SkipHeavy(t)
	for how, leave := range disconnects {
		for _, sent := range []bool{true, false} { // whether the command reached the primary before it died
			for _, take := range []string{"TAKE far 0", "TAKE far 100", "TAKEMOVE far far2 0", "GETDEL far", "DBSIZE; GETDEL far", "DBSIZE; TAKE far 0"} {
				t.Run(strings.Join([]string{take, how, map[bool]string{true: "sent", false: "late"}[sent]}, ", "), func(t *testing.T) {
					nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
					peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
					far := nodetest.KeyOn(1, 2, "far")
					far2 := "{" + far + "}2"
					worker, pusher := nd.Client(t), nd.Client(t)
					var raw []string
					for line := range strings.SplitSeq(strings.NewReplacer("far2", far2, "far", far).Replace(take), "; ") {
						raw = append(raw, nodetest.Cmd(line))
					}
					die := func() {
						nodes[1].Bus.Close()
						peer.Conn.Close()
					}
					if sent {
						worker.Send(raw...)
						peer.ReadRequest()
						die()
						nodetest.WaitForHeld(t, nd, 1, 0)
					} else {
						die()
						nodetest.WaitFor(t, "the link to be lost", func() bool { return nd.Proxy.Peer(nodes[1].ID).Links.Load() == 0 })
						worker.Send(raw...)
						nodetest.WaitForHeld(t, nd, 0, 1)
					}
					leave(worker)
					nodetest.WaitFor(t, "the node to read EOF", func() bool { return nd.Sessions.Clients() == 1 || countEOFSessions(t, nd) == 1 })
					pusher.Send(nodetest.Cmd("SET " + far + " job"))
					nodetest.WaitFor(t, "the push to be held", func() bool { return nd.Count(stats.Parked) >= 1 })
					failover(nodes, 0)
					pusher.WantReply("+OK|")
					nodetest.WaitFor(t, "the worker's session to end", func() bool { return nd.Sessions.Clients() == 1 })
					pusher.Want("GET "+far, "$3|job|")
					pusher.Want("EXISTS "+far2, ":0|")
					waitSettled(t, nd)
				})
			}
		}
	}
}

// TestBegunWritesAreFinished checks that a multi-slot write is resent after a lost link even if its client has
// disconnected, so that it is not left half done. Single-slot requests are not resent.
func TestBegunWritesAreFinished(t *testing.T) {
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	far2 := nodetest.KeyOn(1, 2, "more")
	for _, test := range []struct {
		send, part string
		again      bool
	}{
		{"FLUSHALL", "FLUSHALL", true},
		{"FLUSHDB", "FLUSHDB", true},
		{"SWAPDB 0 1", "SWAPDB 0 1", true},
		{"MSET near 1 far 2", "MSET far 2", true},
		{"MSET far 1 more 2", "MSET far 1 more 2", true},
		{"DEL near far", "DEL far", true},
		{"UNLINK far more", "UNLINK far more", true},
		{"SET far 1", "SET far 1", false},
		{"MSET far 1 far 2", "MSET far 1 far 2", false},
		{"MGET near far", "MGET far", false},
		{"DBSIZE", "DBSIZE", false},
		{"TAKE far 0", "TAKE far 0", false},
	} {
		for how, leave := range disconnects {
			if how == "closes" && !test.again {
				continue // after a FIN the client may still be reading
			}
			t.Run(test.send+", "+how, func(t *testing.T) {
				nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
				peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
				words := strings.NewReplacer("far", far, "near", near, "more", far2)
				c, other := nd.Client(t), nd.Client(t)
				c.Send(nodetest.Cmd(words.Replace(test.send)))
				peer.Expect(words.Replace(test.part))
				leave(c)
				nodetest.WaitFor(t, "the node to read EOF", func() bool { return nd.Sessions.Clients() == 1 || countEOFSessions(t, nd) == 1 })
				peer.Conn.Close()
				peer = nodetest.AwaitPeer(t, nd, links, nodes[1])
				other.Send(nodetest.Cmd("GET " + far))
				if test.again {
					h := peer.Expect(words.Replace(test.part))
					if h.Flags&bus.FlagRetry == 0 {
						t.Error("it is not sent as a retry")
					}
					peer.SendReply(h.ID, "+OK\r\n")
				}
				peer.SendReply(peer.Expect("GET "+far).ID, "$-1\r\n")
				other.WantReply("$-1|")
				waitSettled(t, nd)
			})
		}
	}
}

// TestHalfCloseCancelsBlockedCommand checks that a half-close sends a cancel to the primary. If the key existed, the
// client still gets that reply and later ones. Otherwise the session ends.
func TestHalfCloseCancelsBlockedCommand(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	for _, served := range []bool{true, false} {
		c := nd.Client(t)
		c.Send(nodetest.Cmd("GET "+near), nodetest.Cmd("TAKE "+far+" 0"), nodetest.Cmd("GET "+near), nodetest.Cmd("TAKE "+near+" 0"), nodetest.Cmd("PING"))
		h := peer.Expect("TAKE " + far + " 0")
		c.Conn.(*net.TCPConn).CloseWrite()
		if cancel, _ := peer.ReadRequest(); cancel.Type != bus.FrameCancel || cancel.ID != h.ID {
			t.Errorf("the peer got %+v", cancel)
		}
		c.WantReply("$-1|")
		if served {
			peer.SendReply(h.ID, "*2\r\n$1\r\nk\r\n$1\r\nv\r\n")
			c.WantReply("*2|$1|k|$1|v|")
			c.WantReply("$-1|")
		} else {
			peer.SendReply(h.ID, "-"+request.ErrUnblocked+"\r\n")
		}
		c.WantClosed() // a command that would block locally also ends the session
		nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 && nd.Executor.Waiters.Len() == 0 })
	}
	waitSettled(t, nd)
}

// TestLateCommandsOfHalfClosedClients checks that all commands of a half-closed client run, even destructive reads that
// a slot move has delayed.
func TestLateCommandsOfHalfClosedClients(t *testing.T) {
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	t.Run("queued", func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		c := nd.Client(t)
		c.Send(nodetest.Cmd("SET "+near+" v"), nodetest.Cmd("GET "+far), nodetest.Cmd("DBSIZE"), nodetest.Cmd("GETDEL "+near), nodetest.Cmd("TAKE "+near+" 0"), nodetest.Cmd("PING"))
		h := peer.Expect("GET " + far)
		c.WantReply("+OK|")
		c.Conn.(*net.TCPConn).CloseWrite()
		nodetest.WaitFor(t, "the node to read EOF", func() bool { return countEOFSessions(t, nd) == 1 })
		nodetest.ChangeMap(nodes, func(*ring.Map) {})
		peer.SendReply(h.ID, ":1\r\n")
		peer.SendReply(peer.Expect("DBSIZE").ID, ":0\r\n")
		for _, want := range []string{":1|", ":1|", "$1|v|"} {
			c.WantReply(want)
		}
		c.WantClosed() // because TAKE would block
	})
	t.Run("held", func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		c := nd.Client(t)
		c.Send(nodetest.Cmd("GETDEL "+far), nodetest.Cmd("SET "+near+" v"), nodetest.Cmd("PING"))
		peer.Expect("GETDEL " + far)
		c.Conn.(*net.TCPConn).CloseWrite()
		nodetest.WaitFor(t, "the node to read EOF", func() bool { return countEOFSessions(t, nd) == 1 })
		nodes[1].Bus.Close()
		peer.Conn.Close()
		nodetest.WaitForHeld(t, nd, 1, 0)
		failover(nodes, 0)
		for _, want := range []string{"$-1|", "+OK|", "+PONG|"} {
			c.WantReply(want)
		}
		c.WantClosed()
	})
}

// TestDisconnectIsNoError checks that clients that disconnect while blocked, like job workers, are not counted as
// errors.
func TestDisconnectIsNoError(t *testing.T) {
	nodes, keys := startWithKeyPerNode(t)
	for _, nd := range nodes {
		for line, waiters := range map[string]int{"BLPOP " + keys[0] + " 0": 1, withKeys("BLPOP KEYS 0", keys): 3} {
			for _, reset := range []bool{false, true} {
				c := nd.Client(t)
				c.Send(nodetest.Cmd(line))
				waitAllWaiters(t, nodes, waiters)
				if reset {
					c.Conn.(*net.TCPConn).SetLinger(0)
				}
				c.Conn.Close()
				waitAllWaiters(t, nodes, 0)
			}
		}
	}
	for i, nd := range nodes {
		for _, l := range nd.Loops {
			nodetest.OnLoop(t, l, func() {}) // wait for the loop to finish its batch
		}
		c := nd.Client(t)
		if info := c.Do("INFO errorstats") + c.Do("INFO commandstats"); strings.Contains(info, "errorstat_") || someFailed.MatchString(info) {
			t.Errorf("node %d counts errors that nobody has got: %s", i, info)
		}
	}
}

var someFailed = regexp.MustCompile(`failed_calls=[1-9]`)

// TestInterruptedWriteOutlivesClient kills a client whose MSET is held because the primary has died, possibly halfway.
// Only blocking commands are cancelled, so the MSET must complete.
func TestInterruptedWriteOutlivesClient(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c, admin := nd.Client(t), nd.Client(t)
	id := strings.Trim(c.Do("CLIENT ID"), ":|")
	a, b := nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b")
	mset, store := "MSET "+a+" 1 "+b+" 2", "SUNIONSTORE {"+a+"}to {"+a+"}from"
	c.Send(nodetest.Cmd(mset) + nodetest.Cmd(store))
	peer.Expect(mset)
	peer.Expect(store)
	nodes[1].Bus.Close()
	peer.Conn.Close()
	nodetest.WaitForHeld(t, nd, 2, 0)
	admin.Want("CLIENT KILL ID "+id, ":1|")
	nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 1 })
	failover(nodes, 0)
	waitSettled(t, nd)
	admin.Want("MGET "+a+" "+b, "*2|$1|1|$1|2|")
}
