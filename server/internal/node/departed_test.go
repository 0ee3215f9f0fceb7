package node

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
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// failover gives all slots to a node.
func failover(nodes []*testNode, to ring.Index) {
	change(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			if s := &m.Slots[slot]; s.Primary != to {
				s.Primary, s.Epoch = to, m.Epoch
			}
		}
	})
}

// departed counts the sessions whose clients send no more.
func departed(t *testing.T, nd *testNode) (n int) {
	for _, l := range nd.loops {
		onLoop(t, l, func() {
			l.ev.Each(func(fc *netloop.Conn) {
				if s, ok := fc.User.(*session.Session); ok && (s.State().Ended || s.State().Shut) {
					n++
				}
			})
		})
	}
	return n
}

// waitHeld returns once the only loop of a node holds n requests, and parks as many sessions as told.
func waitHeld(t *testing.T, nd *testNode, held, parked int64) {
	t.Helper()
	waitFor(t, "requests to be held", func() bool { return nd.count(stats.Holding) == held && nd.count(stats.Parked) == parked })
}

// waitSettled returns once no number of this loop's requests is open: each has had its reply, or will not be asked for again.
func waitSettled(t *testing.T, nd *testNode) {
	t.Helper()
	waitFor(t, "all numbers to be settled", func() (ok bool) {
		l := nd.loops[0]
		onLoop(t, l, func() {
			ok = l.allSettled()
		})
		return ok
	})
}

// goes are the ways in which a client goes: as a process that ends in order, and as one that is killed with bytes unread.
var goes = map[string]func(c *tclient){
	"closes": func(c *tclient) { c.nc.Close() },
	"is reset": func(c *tclient) {
		c.nc.(*net.TCPConn).SetLinger(0)
		c.nc.Close()
	},
}

// TestJobsOfDepartedWorkers: a worker goes while the owner of its key is being failed over, and then a job is pushed. The job stays, wherever the
// worker's command was when the worker went.
func TestJobsOfDepartedWorkers(t *testing.T) {
	slowUnderRace(t)
	for how, leave := range goes {
		for _, sent := range []bool{true, false} { // the command was at the owner when that died; or came later
			for _, take := range []string{"TAKE far 0", "TAKE far 100", "TAKEMOVE far far2 0", "GETDEL far", "DBSIZE; GETDEL far", "DBSIZE; TAKE far 0"} {
				t.Run(strings.Join([]string{take, how, map[bool]string{true: "sent", false: "late"}[sent]}, ", "), func(t *testing.T) {
					nd, links, nodes := played(t, testSettings)
					peer := awaitLink(t, nd, links, nodes[1])
					far := keyOn(1, 2, "far")
					far2 := "{" + far + "}2"
					worker, pusher := nd.client(t), nd.client(t)
					var raw []string
					for line := range strings.SplitSeq(strings.NewReplacer("far2", far2, "far", far).Replace(take), "; ") {
						raw = append(raw, cmd(line))
					}
					die := func() {
						nodes[1].bus.Close()
						peer.nc.Close()
					}
					if sent {
						worker.send(raw...)
						peer.request()
						die()
						waitHeld(t, nd, 1, 0)
					} else {
						die()
						waitFor(t, "the link to be lost", func() bool { return nd.links.Peer(nodes[1].id).Links.Load() == 0 })
						worker.send(raw...)
						waitHeld(t, nd, 0, 1)
					}
					leave(worker)
					waitFor(t, "the end to be seen", func() bool { return nd.sessions.Clients() == 1 || departed(t, nd) == 1 })
					pusher.send(cmd("SET " + far + " job"))
					waitFor(t, "the push to be held", func() bool { return nd.count(stats.Parked) >= 1 })
					failover(nodes, 0)
					pusher.wantReply("+OK|")
					waitFor(t, "the worker's session to end", func() bool { return nd.sessions.Clients() == 1 })
					pusher.want("GET "+far, "$3|job|")
					pusher.want("EXISTS "+far2, ":0|")
					waitSettled(t, nd)
				})
			}
		}
	}
}

// TestBegunWritesAreFinished: a write to several slots is sent again after its link was lost though its client has gone, so that no slot is left out. What
// concerns one slot is done or not, and is not asked for again.
func TestBegunWritesAreFinished(t *testing.T) {
	slowUnderRace(t)
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	far2 := keyOn(1, 2, "more")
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
		for how, leave := range goes {
			if how == "closes" && !test.again {
				continue // it may read yet
			}
			t.Run(test.send+", "+how, func(t *testing.T) {
				nd, links, nodes := played(t, testSettings)
				peer := awaitLink(t, nd, links, nodes[1])
				words := strings.NewReplacer("far", far, "near", near, "more", far2)
				c, other := nd.client(t), nd.client(t)
				c.send(cmd(words.Replace(test.send)))
				peer.expect(words.Replace(test.part))
				leave(c)
				waitFor(t, "the end to be seen", func() bool { return nd.sessions.Clients() == 1 || departed(t, nd) == 1 })
				peer.nc.Close()
				peer = awaitLink(t, nd, links, nodes[1])
				other.send(cmd("GET " + far))
				if test.again {
					h := peer.expect(words.Replace(test.part))
					if h.Flags&bus.FlagRepeat == 0 {
						t.Error("it is not sent as a repeat")
					}
					peer.answer(h.ID, "+OK\r\n")
				}
				peer.answer(peer.expect("GET "+far).ID, "$-1\r\n")
				other.wantReply("$-1|")
				waitSettled(t, nd)
			})
		}
	}
}

// TestServedThoughItSendsNoMore: the owner is told behind the command that its client sends no more. Where the key was there the client has its reply, and
// those to what it has sent behind; where it was not, the session ends.
func TestServedThoughItSendsNoMore(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	for _, served := range []bool{true, false} {
		c := nd.client(t)
		c.send(cmd("GET "+near), cmd("TAKE "+far+" 0"), cmd("GET "+near), cmd("TAKE "+near+" 0"), cmd("PING"))
		h := peer.expect("TAKE " + far + " 0")
		c.nc.(*net.TCPConn).CloseWrite()
		if cancel, _ := peer.request(); cancel.Type != bus.FrameCancel || cancel.ID != h.ID {
			t.Errorf("the peer got %+v", cancel)
		}
		c.wantReply("$-1|")
		if served {
			peer.answer(h.ID, "*2\r\n$1\r\nk\r\n$1\r\nv\r\n")
			c.wantReply("*2|$1|k|$1|v|")
			c.wantReply("$-1|")
		} else {
			peer.answer(h.ID, "-"+request.ErrUnblocked+"\r\n")
		}
		c.wantEnd() // also where it would have waited here
		waitFor(t, "the session to end", func() bool { return nd.sessions.Clients() == 0 && nd.owner.Waiters.Len() == 0 })
	}
	waitSettled(t, nd)
}

// TestLateCommandsOfHalfClosedClients: a client that has shut its sending side only, and takes its replies, has all commands run, also those that take something and
// come late since slots have moved.
func TestLateCommandsOfHalfClosedClients(t *testing.T) {
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	t.Run("queued", func(t *testing.T) {
		nd, links, nodes := played(t, testSettings)
		peer := awaitLink(t, nd, links, nodes[1])
		c := nd.client(t)
		c.send(cmd("SET "+near+" v"), cmd("GET "+far), cmd("DBSIZE"), cmd("GETDEL "+near), cmd("TAKE "+near+" 0"), cmd("PING"))
		h := peer.expect("GET " + far)
		c.wantReply("+OK|")
		c.nc.(*net.TCPConn).CloseWrite()
		waitFor(t, "the end to be seen", func() bool { return departed(t, nd) == 1 })
		change(nodes, func(*ring.Map) {})
		peer.answer(h.ID, ":1\r\n")
		peer.answer(peer.expect("DBSIZE").ID, ":0\r\n")
		for _, want := range []string{":1|", ":1|", "$1|v|"} {
			c.wantReply(want)
		}
		c.wantEnd() // as it would wait for the key
	})
	t.Run("held", func(t *testing.T) {
		nd, links, nodes := played(t, testSettings)
		peer := awaitLink(t, nd, links, nodes[1])
		c := nd.client(t)
		c.send(cmd("GETDEL "+far), cmd("SET "+near+" v"), cmd("PING"))
		peer.expect("GETDEL " + far)
		c.nc.(*net.TCPConn).CloseWrite()
		waitFor(t, "the end to be seen", func() bool { return departed(t, nd) == 1 })
		nodes[1].bus.Close()
		peer.nc.Close()
		waitHeld(t, nd, 1, 0)
		failover(nodes, 0)
		for _, want := range []string{"$-1|", "+OK|", "+PONG|"} {
			c.wantReply(want)
		}
		c.wantEnd()
	})
}

// TestDepartedIsNoError: workers that stop while they wait, as those of job queues do, show in no node's count of errors.
func TestDepartedIsNoError(t *testing.T) {
	nodes, keys := spreadKeys(t)
	for _, nd := range nodes {
		for line, waiters := range map[string]int{"BLPOP " + keys[0] + " 0": 1, with("BLPOP KEYS 0", keys): 3} {
			for _, reset := range []bool{false, true} {
				c := nd.client(t)
				c.send(cmd(line))
				waitAllWaiters(t, nodes, waiters)
				if reset {
					c.nc.(*net.TCPConn).SetLinger(0)
				}
				c.nc.Close()
				waitAllWaiters(t, nodes, 0)
			}
		}
	}
	for i, nd := range nodes {
		for _, l := range nd.loops {
			onLoop(t, l, func() {}) // it has finished with what has left
		}
		c := nd.client(t)
		if info := c.do("INFO errorstats") + c.do("INFO commandstats"); strings.Contains(info, "errorstat_") || someFailed.MatchString(info) {
			t.Errorf("node %d counts errors that nobody has got: %s", i, info)
		}
	}
}

var someFailed = regexp.MustCompile(`failed_calls=[1-9]`)

// TestCutWriteOutlivesItsClient: the owner of an MSET's keys has died, perhaps amid it, and the client is closed while a later command makes its session wait. That cancels
// no command but one that waits for a key: the MSET is finished.
func TestCutWriteOutlivesItsClient(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c, admin := nd.client(t), nd.client(t)
	id := strings.Trim(c.do("CLIENT ID"), ":|")
	a, b := keyOn(1, 2, "a"), keyOn(1, 2, "b")
	mset, store := "MSET "+a+" 1 "+b+" 2", "SUNIONSTORE {"+a+"}to {"+a+"}from"
	c.send(cmd(mset) + cmd(store))
	peer.expect(mset)
	peer.expect(store)
	nodes[1].bus.Close()
	peer.nc.Close()
	waitHeld(t, nd, 2, 0)
	admin.want("CLIENT KILL ID "+id, ":1|")
	waitFor(t, "the session to end", func() bool { return nd.sessions.Clients() == 1 })
	failover(nodes, 0)
	waitSettled(t, nd)
	admin.want("MGET "+a+" "+b, "*2|$1|1|$1|2|")
}
