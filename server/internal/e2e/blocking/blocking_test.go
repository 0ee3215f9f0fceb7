package blocking

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// forEachCluster runs a test on one node and on three. at returns the node to which client i should connect.
func forEachCluster(t *testing.T, test func(t *testing.T, nodes []*nodetest.Node, at func(i int) *nodetest.Node)) {
	t.Run("one node", func(t *testing.T) {
		nodes := nodetest.Start(t, 1, 2)
		test(t, nodes, func(int) *nodetest.Node { return nodes[0] })
	})
	t.Run("three nodes", func(t *testing.T) {
		nodes := nodetest.Start(t, 3, 2)
		test(t, nodes, func(i int) *nodetest.Node { return nodes[i%3] })
	})
}

// lastKey is a key of the last node.
func lastKey(nodes []*nodetest.Node, name string) string {
	return nodetest.KeyOn(len(nodes)-1, len(nodes), name)
}

func TestBlockedFIFO(t *testing.T) {
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary, key := nodes[len(nodes)-1], lastKey(nodes, "k")
		var waiters []*nodetest.Client
		for i := range 6 {
			c := at(i).Client(t)
			c.Block(t, primary, i+1, "TAKE "+key+" 0")
			waiters = append(waiters, c)
		}
		w := at(1).Client(t)
		for i, c := range waiters {
			val := fmt.Sprint("v", i)
			w.Send(nodetest.Cmd("SET "+key+" "+val), nodetest.Cmd("EXISTS "+key))
			w.WantReply("+OK|")
			w.WantReply(":0|") // the blocked client takes the key before the next command runs
			c.WantReply(nodetest.TakeReply(key, val))
			nodetest.WaitForWaiters(t, primary, len(waiters)-i-1)
		}
		w.Want("SET "+key+" x", "+OK|")
		w.Want("TAKE "+key+" 0", nodetest.TakeReply(key, "x"))
	})
}

// TestBlockedForLong checks that a forwarded blocking command is still served after millions of later write IDs.
func TestBlockedForLong(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	primary, quiet, busy := nodes[1], lastKey(nodes, "quiet"), lastKey(nodes, "busy")
	c, w := nodes[0].Client(t), nodes[0].Client(t)
	c.Block(t, primary, 1, "TAKE "+quiet+" 0")
	nodetest.OnLoop(t, nodes[0].Loops[0], nodes[0].Loops[0].Proxy.ExhaustIDs)
	w.Want("SET "+busy+" x", "+OK|")
	w.Want("TAKE "+busy+" 0", nodetest.TakeReply(busy, "x"))
	w.Want("SET "+quiet+" job", "+OK|")
	c.WantReply(nodetest.TakeReply(quiet, "job"))
}

func TestBlockedOnSeveralKeys(t *testing.T) {
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary := nodes[len(nodes)-1]
		a, b, d := lastKey(nodes, "a"), lastKey(nodes, "b"), lastKey(nodes, "d")
		c1, c2, w := at(0).Client(t), at(1).Client(t), at(2).Client(t)
		c1.Block(t, primary, 1, "TAKE "+strings.Join([]string{a, b, d, a}, " ")+" 0")
		c2.Block(t, primary, 2, "TAKE "+strings.Join([]string{d, a}, " ")+" 0")
		w.Want("SET "+d+" 1", "+OK|")
		c1.WantReply(nodetest.TakeReply(d, "1"))
		w.Want("SET "+b+" 2", "+OK|")
		w.Want("SET "+a+" 3", "+OK|")
		c2.WantReply(nodetest.TakeReply(a, "3"))
		nodetest.WaitForWaiters(t, primary, 0)
		c1.Want("TAKE "+a+" "+b+" "+a+" 0", nodetest.TakeReply(b, "2"))
		if primary.Executor.Waiters.HasReady() {
			t.Error("a queue stays marked")
		}
	})
}

func TestBlockedChain(t *testing.T) {
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary := nodes[len(nodes)-1]
		a, b, d := lastKey(nodes, "a"), lastKey(nodes, "b"), lastKey(nodes, "d")
		c1, c2, c3, w := at(0).Client(t), at(1).Client(t), at(2).Client(t), at(0).Client(t)
		c1.Block(t, primary, 1, "TAKEMOVE "+b+" "+d+" 0")
		c2.Block(t, primary, 2, "TAKE "+d+" 0")
		c3.Block(t, primary, 3, "TAKEMOVE "+a+" "+b+" 0")
		w.Send(nodetest.Cmd("SET "+a+" v"), nodetest.Cmd("EXISTS "+a+" "+b+" "+d))
		w.WantReply("+OK|")
		w.WantReply(":0|")
		for _, c := range []*nodetest.Client{c1, c3} {
			c.WantReply("$1|v|")
		}
		c2.WantReply(nodetest.TakeReply(d, "v"))
		c1.Block(t, primary, 1, "TAKEMOVE "+a+" "+a+" 0") // source and destination are the same
		w.Want("SET "+a+" v", "+OK|")
		c1.WantReply("$1|v|")
		w.Want("GET "+a, "$1|v|")
	})
}

func TestWokenByAnyCommandThatCreatesKey(t *testing.T) {
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary := nodes[len(nodes)-1]
		tag := lastKey(nodes, "t")
		from, key := "{"+tag+"}from", "{"+tag+"}key"
		w := at(0).Client(t)
		for i, makes := range []string{
			"RENAME " + from + " " + key, "COPY " + from + " " + key, "APPEND " + key + " v", "SETRANGE " + key + " 0 v", "MSET " + key + " v",
			"MOVE", "SWAPDB 0 1",
		} {
			c := at(i).Client(t)
			w.Do("SELECT 0")
			w.Do("DEL " + from)
			w.Do("SET " + from + " v")
			c.Block(t, primary, 1, "TAKE "+key+" 0")
			switch makes {
			case "MOVE":
				w.Do("SELECT 1")
				w.Do("SET " + key + " v")
				w.Want("MOVE "+key+" 0", ":1|")
			case "SWAPDB 0 1":
				w.Do("SELECT 1")
				w.Do("SET " + key + " v")
				w.Want("SWAPDB 0 1", "+OK|")
			default:
				w.Do(makes)
			}
			if got := c.Reply(); got != nodetest.TakeReply(key, "v") {
				t.Errorf("%s: %q", makes, got)
			}
		}
	})
}

func TestVirtualBlockedTimeouts(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) { checkBlockedTimeouts(t, nodetest.Start(t, size, 2)) })
		})
	}
}

func checkBlockedTimeouts(t *testing.T, nodes []*nodetest.Node) {
	at := func(i int) *nodetest.Node { return nodes[i%len(nodes)] }
	primary, key := nodes[len(nodes)-1], lastKey(nodes, "k")
	const want = 50 * time.Millisecond
	best := time.Hour
	for i := range 12 { // the machine may be busy, so one punctual timeout suffices
		c := at(i).Client(t)
		null := "*-1|"
		if i%2 == 1 {
			c.Do("HELLO 3")
			null = "_|"
		}
		start := time.Now()
		c.Want("TAKE "+key+" 0.05", null)
		took := time.Since(start)
		if took < want {
			t.Errorf("timed out after %v", took)
		}
		best = min(best, took-want)
		c.Want("PING", "+PONG|")
	}
	if best > 20*time.Millisecond {
		t.Errorf("timed out late by %v at best", best)
	}
	c := at(0).Client(t)
	c.Want("TAKE "+key+" x", "-ERR timeout is not a float or out of range|")
	// Many concurrent timeouts fire, and the timeout of a served command does not.
	w := at(1).Client(t)
	var all []*nodetest.Client
	for i := range 20 {
		c := at(i).Client(t)
		c.Send(nodetest.Cmd(fmt.Sprintf("TAKE %s%d 0.%03d", key, 0, 10+i)))
		all = append(all, c)
	}
	for _, c := range all {
		c.WantReply("*-1|")
	}
	c.Block(t, primary, 1, "TAKE "+key+" 0.2")
	w.Want("SET "+key+" v", "+OK|")
	c.WantReply(nodetest.TakeReply(key, "v"))
	c.Want("TAKE "+key+" 0.25", "*-1|")
}

func TestBlockedClientsPipelineWaits(t *testing.T) {
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary, key, other := nodes[len(nodes)-1], lastKey(nodes, "k"), lastKey(nodes, "other")
		for i := range 3 {
			c, w := at(i).Client(t), at(i+1).Client(t)
			c.Send(nodetest.Cmd("SET "+other+" 1"), nodetest.Cmd("TAKE "+key+" 0"), nodetest.Cmd("SET "+other+" 2"), nodetest.Cmd("PING"), nodetest.Cmd("TAKE "+key+" 0"), nodetest.Cmd("PING"))
			c.WantReply("+OK|")
			nodetest.WaitForWaiters(t, primary, 1)
			w.Want("GET "+other, "$1|1|")
			if !c.Silent() {
				t.Fatal("the blocked client has got a reply")
			}
			w.Want("SET "+key+" a", "+OK|")
			c.WantReply(nodetest.TakeReply(key, "a"))
			c.WantReply("+OK|")
			c.WantReply("+PONG|")
			nodetest.WaitForWaiters(t, primary, 1)
			w.Want("GET "+other, "$1|2|")
			if !c.Silent() {
				t.Fatal("the blocked client has got a reply")
			}
			w.Want("SET "+key+" b", "+OK|")
			c.WantReply(nodetest.TakeReply(key, "b"))
			c.WantReply("+PONG|")
		}
	})
}

func TestBlockedRepliesOff(t *testing.T) {
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary, key := nodes[len(nodes)-1], lastKey(nodes, "k")
		for i := range 3 {
			c, w := at(i).Client(t), at(i+1).Client(t)
			c.Send(nodetest.Cmd("CLIENT REPLY SKIP"), nodetest.Cmd("TAKE "+key+" 0"), nodetest.Cmd("PING"))
			nodetest.WaitForWaiters(t, primary, 1)
			w.Want("SET "+key+" v", "+OK|")
			c.WantReply("+PONG|")
		}
	})
}

func TestUnblock(t *testing.T) {
	nodetest.Raced(t)
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary, key := nodes[len(nodes)-1], lastKey(nodes, "k")
		for i := range 3 {
			c, w := at(i).Client(t), at(i).Client(t)
			id := strings.Trim(c.Do("CLIENT ID"), ":|")
			for reason, want := range map[string]string{
				"": "*-1|", " TIMEOUT": "*-1|", " ERROR": "-UNBLOCKED client unblocked via CLIENT UNBLOCK|",
			} {
				w.Want("CLIENT UNBLOCK "+id+reason, ":0|")
				c.Block(t, primary, 1, "TAKE "+key+" 0")
				if list := w.Do("CLIENT LIST ID " + id); !strings.Contains(list, " flags=b ") || !strings.Contains(list, " cmd=take ") {
					t.Errorf("CLIENT LIST of a blocked client: %q", list)
				}
				nodetest.WaitFor(t, "INFO to show it", func() bool {
					info := w.Do("INFO clients")
					return strings.Contains(info, "blocked_clients:1|") && strings.Contains(info, "clients_in_timeout_table:0|")
				})
				w.Want("CLIENT UNBLOCK "+id+reason, ":1|")
				c.WantReply(want)
				nodetest.WaitForWaiters(t, primary, 0)
			}
			w.Want("CLIENT UNBLOCK "+id, ":0|")
			c.Block(t, primary, 1, "TAKE "+key+" 1000")
			nodetest.WaitFor(t, "INFO to show it", func() bool { return strings.Contains(w.Do("INFO clients"), "clients_in_timeout_table:1|") })
			w.Want("CLIENT KILL ID "+id, ":1|")
			c.WantClosed()
			nodetest.WaitForWaiters(t, primary, 0)
			nodetest.WaitFor(t, "INFO to forget it", func() bool { return strings.Contains(w.Do("INFO clients"), "blocked_clients:0|") })
		}
	})
}

func TestBlockedClientDisconnects(t *testing.T) {
	nodetest.Raced(t)
	behind := map[string]string{
		"nothing": "", "commands": strings.Repeat(nodetest.Cmd("PING"), 10), "many": strings.Repeat(nodetest.Cmd("PING"), 8000),
	}
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary, key := nodes[len(nodes)-1], lastKey(nodes, "k")
		w := at(0).Client(t)
		for i := range 3 {
			for what, more := range behind {
				c := at(i).Client(t)
				c.Block(t, primary, 1, "TAKE "+key+" 0")
				c.Send(more)
				if i == 0 {
					c.Conn.Close()
				} else { // as in Redis, a half-close counts as a disconnect
					c.Conn.(interface{ CloseWrite() error }).CloseWrite()
				}
				nodetest.WaitFor(t, "the waiter to go with "+what+" behind it", func() bool { return primary.Executor.Waiters.Len() == 0 })
			}
			c := at(i).Client(t)
			c.Send(nodetest.Cmd("TAKE " + key + " 0"))
			c.Conn.(interface{ CloseWrite() error }).CloseWrite() // right after the command
			c.WantClosed()
			nodetest.WaitForWaiters(t, primary, 0)
		}
		w.Want("SET "+key+" v", "+OK|")
		w.Want("GET "+key, "$1|v|")
	})
}

func TestBlockedStatistics(t *testing.T) {
	nodes := nodetest.Start(t, 1, 2)
	c, w := nodes[0].Client(t), nodes[0].Client(t)
	stats := func(want string) {
		t.Helper()
		nodetest.WaitFor(t, want, func() bool { return strings.Contains(w.Do("INFO commandstats"), want) })
	}
	c.Block(t, nodes[0], 1, "TAKE k 0")
	stats("cmdstat_take:calls=1,")
	w.Do("SET k v")
	c.WantReply(nodetest.TakeReply("k", "v"))
	c.Want("TAKE k 0.01", "*-1|")
	id := strings.Trim(c.Do("CLIENT ID"), ":|")
	c.Block(t, nodes[0], 1, "TAKE k 0")
	w.Want("CLIENT UNBLOCK "+id+" ERROR", ":1|")
	c.Reply()
	stats("cmdstat_take:calls=3,")
	nodetest.WaitFor(t, "the error to be counted", func() bool {
		info := w.Do("INFO commandstats") + w.Do("INFO errorstats")
		take := info[strings.Index(info, "cmdstat_take"):]
		return strings.Contains(take[:strings.Index(take, "|")], "failed_calls=1") && strings.Contains(info, "errorstat_UNBLOCKED:count=1")
	})
}

// TestVirtualBlockedFollowsSlot checks that blocked commands move to a slot's new primary with their remaining
// timeouts.
func TestVirtualBlockedFollowsSlot(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 3, 1)
		key := nodetest.KeyOn(2, 3, "k")
		var all []*nodetest.Client
		for i := range 3 {
			c := nodes[i].Client(t)
			c.Block(t, nodes[2], i+1, "TAKE "+key+" 0")
			all = append(all, c)
		}
		short := nodes[0].Client(t)
		start := time.Now()
		short.Block(t, nodes[2], 4, "TAKE "+key+" 2")
		for _, primary := range []int{1, 0, 2, 1} { // more moves than the hop limit
			nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(key)].Primary = ring.Index(primary) })
			nodetest.WaitFor(t, "the waiters to move", func() bool {
				n := nodes[primary].Executor.Waiters.Len()
				return n == 4 || n == 3 && time.Since(start) > 2*time.Second
			})
		}
		short.WantReply("*-1|")
		if took := time.Since(start); took < 2*time.Second || took > nodetest.Timeout/2 {
			t.Errorf("timed out after %v", took)
		}
		w := nodes[0].Client(t)
		got := map[string]bool{}
		for i := range all {
			w.Want(fmt.Sprintf("SET %s %d", key, i), "+OK|")
		}
		for _, c := range all {
			got[c.Reply()] = true
		}
		for i := range all {
			if !got[nodetest.TakeReply(key, fmt.Sprint(i))] {
				t.Errorf("%d was not taken: %v", i, got)
			}
		}
		for i, nd := range nodes {
			if n := nd.Executor.Waiters.Len(); n > 0 {
				t.Errorf("node %d keeps %d waiters", i, n)
			}
		}
	})
}

// TestVirtualBlockedTimeoutWhileHeld checks that the time for which a command is held counts towards its timeout.
func TestVirtualBlockedTimeoutWhileHeld(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		const timeout, held = 100 * time.Second, 50 * time.Millisecond
		c := nd.Client(t)
		nd.SetLease(0)
		c.Send(nodetest.Cmd("TAKE k 100"))
		nodetest.WaitFor(t, "the command to be held", func() bool { return nd.Count(stats.Parked) == 1 })
		began := clock.Mono()
		nodetest.WaitFor(t, "time to pass", func() bool { return clock.Mono() > began+held })
		nd.SetLease(1 << 62)
		nodetest.WaitForWaiters(t, nd, 1)
		nodetest.OnLoop(t, nd.Loops[0], func() {
			for p := range nd.Loops[0].Requests.Waits.All() {
				if late := p.(*executor.Waiter).TimerAt() - began - timeout; late > held/2 {
					t.Errorf("it times out %v late", late)
				}
			}
		})
	})
}

// TestVirtualBlockedWithoutLease checks that a blocked command survives a brief loss of the lease, and fails after
// --hold.
func TestVirtualBlockedWithoutLease(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		c, w := nd.Client(t), nd.Client(t)
		c.Block(t, nd, 1, "TAKE k 0")
		nd.SetLease(0)
		nd.SetLease(1 << 62)
		w.Want("SET k v", "+OK|")
		c.WantReply(nodetest.TakeReply("k", "v"))
		c.Block(t, nd, 1, "TAKE k 0")
		nd.SetHold(100 * time.Millisecond)
		nd.SetLease(0)
		if got := c.Reply(); !strings.HasPrefix(got, "-CLUSTERDOWN") {
			t.Errorf("got %q", got)
		}
		nodetest.WaitForWaiters(t, nd, 0)
		nd.SetLease(1 << 62)
		w.Want("SET k v", "+OK|")
		w.Want("GET k", "$1|v|")
	})
}

// TestBlockedWithFakePrimary checks the frames that the client's node sends, and how it handles the replies.
func TestBlockedWithFakePrimary(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c, w := nd.Client(t), nd.Client(t)
	id := strings.Trim(c.Do("CLIENT ID"), ":|")
	far := nodetest.KeyOn(1, 2, "far")
	take := func() uint32 {
		t.Helper()
		c.Send(nodetest.Cmd("TAKE " + far + " 5"))
		return peer.Expect("TAKE " + far + " 5").ID
	}
	cancel := func(id uint32, flags uint8) {
		t.Helper()
		if h, body := peer.ReadRequest(); h.Type != bus.FrameCancel || h.ID != id || h.Flags != flags || body != "" {
			t.Errorf("got %+v, %q", h, body)
		}
	}
	// The command is unblocked, but the primary has already served it.
	n := take()
	w.Want("CLIENT UNBLOCK "+id+" TIMEOUT", ":1|")
	cancel(n, bus.FlagTimedOut)
	w.Want("CLIENT UNBLOCK "+id+" ERROR", ":0|") // it is being unblocked
	peer.SendReply(n, ":1\r\n")
	c.WantReply(":1|")
	n = take()
	w.Want("CLIENT UNBLOCK "+id+" ERROR", ":1|")
	cancel(n, 0)
	peer.SendReply(n, "-UNBLOCKED x\r\n")
	c.WantReply("-UNBLOCKED x|")
	// Other clients of the link are not delayed.
	n = take()
	w.Send(nodetest.Cmd("GET " + far))
	peer.SendReply(peer.Expect("GET "+far).ID, "$-1\r\n")
	w.WantReply("$-1|")
	// After a "moved" reply, the command is resent as the peer has rewritten it.
	peer.SendMoved(n, nodetest.Cmd("TAKE "+far+" 1.250"))
	n = peer.Expect("TAKE " + far + " 1.250").ID
	peer.SendMoved(n, nodetest.Cmd("TAKE "+far+" 0.750"))
	n = peer.Expect("TAKE " + far + " 0.750").ID
	// Moved and unblocked at once.
	w.Want("CLIENT UNBLOCK "+id+" ERROR", ":1|")
	cancel(n, 0)
	peer.SendMoved(n, nodetest.Cmd("TAKE "+far+" 0.500"))
	c.WantReply("-UNBLOCKED client unblocked via CLIENT UNBLOCK|")
	// The client disconnects.
	n = take()
	c.Conn.Close()
	cancel(n, bus.FlagGone)
	peer.SendReply(n, "*-1\r\n")
	w.Send(nodetest.Cmd("GET " + far))
	peer.SendReply(peer.Expect("GET "+far).ID, "$-1\r\n")
	w.WantReply("$-1|")
}

// TestBlockedLinkLost checks that blocked commands are resent with their remaining timeouts after a link is lost.
// Writes are flagged as retries, since they may have been served.
func TestBlockedLinkLost(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far := nodetest.KeyOn(1, 2, "far")
	writes, reads, forever := nd.Client(t), nd.Client(t), nd.Client(t)
	writes.Send(nodetest.Cmd("TAKE " + far + " 0"))
	peer.Expect("TAKE " + far + " 0")
	reads.Send(nodetest.Cmd("PEEK " + far + " 100"))
	peer.Expect("PEEK " + far + " 100")
	forever.Send(nodetest.Cmd("PEEK " + far + " 0"))
	peer.Expect("PEEK " + far + " 0")
	peer.Conn.Close()
	peer = nodetest.AwaitPeer(t, nd, links, nodes[1])
	for range 3 {
		h, body := peer.ReadRequest()
		if body == nodetest.Cmd("TAKE "+far+" 0") {
			if h.Flags&bus.FlagRetry == 0 {
				t.Error("it is not sent as a retry")
			}
			peer.SendReply(h.ID, ":8\r\n")
			continue
		}
		if !strings.HasPrefix(body, "*3\r\n$4\r\nPEEK\r\n") || strings.Contains(body, "\r\n100\r\n") {
			t.Errorf("tried again as %q", body)
		}
		peer.SendReply(h.ID, ":7\r\n")
	}
	writes.WantReply(":8|")
	reads.WantReply(":7|")
	forever.WantReply(":7|")
}

// TestBlockedFromFakePeer checks how a primary handles forwarded blocking commands and their cancellation.
func TestBlockedFromFakePeer(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	key := nodetest.KeyOn(0, 2, "k")
	w := nd.Client(t)
	p := nodes[1].DialPeer(t, nd)
	ask := func(id uint32, line string) { p.SendRequest(bus.Header{ID: id, Hops: 1, Epoch: 1}, nodetest.Cmd(line)) }
	cancel := func(id uint32, flags uint8) {
		t.Helper()
		if _, err := p.Conn.Write(bus.AppendHeader(nil, bus.Header{ID: id, Type: bus.FrameCancel, Flags: flags})); err != nil {
			t.Fatal(err)
		}
	}
	want := func(id uint32, reply string) {
		t.Helper()
		if got, body := p.ReadReply(); got != id || body != strings.ReplaceAll(reply, "|", "\r\n") {
			t.Errorf("got %d, %q; want %d, %q", got, body, id, reply)
		}
	}
	cancel(9, 0) // an unknown ID is ignored: a cancel can cross the reply
	ask(1, "TAKE "+key+" 0")
	ask(2, "TAKE "+key+" 0")
	ask(3, "TAKE "+key+" 0")
	nodetest.WaitForWaiters(t, nd, 3)
	cancel(2, bus.FlagTimedOut)
	want(2, "*-1|")
	cancel(2, 0)
	cancel(1, 0)
	want(1, "-"+request.ErrUnblocked+"|")
	ask(4, "GET "+key)
	want(4, "$-1|")
	w.Do("SET " + key + " v")
	want(3, nodetest.TakeReply(key, "v"))
	ask(5, "TAKE "+key+" 0.01")
	want(5, "*-1|")
	// A held request can be cancelled.
	nd.SetLease(0)
	ask(6, "TAKE "+key+" 0")
	nodetest.WaitFor(t, "the request to be held", func() bool { return nd.Count(stats.Holding) == 1 })
	cancel(6, 0)
	want(6, "-"+request.ErrUnblocked+"|")
	nd.SetLease(1 << 62)
	// Closing the link removes its blocked commands.
	ask(7, "TAKE "+key+" 0")
	nodetest.WaitForWaiters(t, nd, 1)
	p.Conn.Close()
	nodetest.WaitForWaiters(t, nd, 0)
	w.Do("SET " + key + " v")
	w.Want("GET "+key, "$1|v|")
	// A cancel frame with a payload is a protocol error, and closes the link.
	p = nodes[1].DialPeer(t, nd)
	if _, err := p.Conn.Write(append(bus.AppendHeader(nil, bus.Header{ID: 1, Type: bus.FrameCancel, Bytes: 1}), 'x')); err != nil {
		t.Fatal(err)
	}
	if _, _, err := p.TryReadRequest(); err != io.EOF && !strings.Contains(fmt.Sprint(err), "reset") {
		t.Errorf("got %v", err)
	}
}
