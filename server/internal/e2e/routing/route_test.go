package routing

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// each runs a test through every node of a cluster of three, with RESP2 and RESP3, on an empty keyspace.
func each(t *testing.T, fn func(t *testing.T, c *nodetest.Client, proto int)) {
	t.Helper()
	nodes := nodetest.Start(t, 3, 2)
	for i, nd := range nodes {
		for _, proto := range []int{2, 3} {
			t.Run(fmt.Sprintf("node%d/RESP%d", i, proto), func(t *testing.T) {
				c := nd.Client(t)
				c.Want("FLUSHALL", "+OK|")
				if proto == 3 {
					c.Do("HELLO 3")
				}
				fn(t, c, proto)
			})
		}
	}
}

// TestRoutes runs a table of commands through each node. @a, @b and @c are keys on the three nodes, @A is another key
// on the first, and {@c} is a hash tag for the slot of @c.
func TestRoutes(t *testing.T) {
	a, b, c2, a2 := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b"), nodetest.KeyOn(2, 3, "c"), nodetest.KeyOn(0, 3, "A")
	words := strings.NewReplacer("@a", a, "@b", b, "@c", c2, "@A", a2)
	each(t, func(t *testing.T, c *nodetest.Client, proto int) {
		null := "$-1|"
		if proto == 3 {
			null = "_|"
		}
		for i, step := range [][2]string{
			{"MGET @a @b @c", "*3|" + null + null + null},
			{"EXISTS @a @b @c @a", ":0|"},
			{"DEL @a @b @c", ":0|"},
			{"TOUCH @b", ":0|"},
			{"MSET @a 1 @b 2 @c 3", "+OK|"},
			{"MGET @c @a @b @a @A @c", "*6|$1|3|$1|1|$1|2|$1|1|" + null + "$1|3|"},
			{"MGET @b", "*1|$1|2|"},
			{"EXISTS @a @b @c @a @A", ":4|"},
			{"TOUCH @a @b @c @A", ":3|"},
			{"MSET @a 4 @a 5 @b 6", "+OK|"},
			{"MGET @a @b", "*2|$1|5|$1|6|"},
			{"MSET @a 1 @b", "-ERR wrong number of arguments for 'mset' command|"},
			{"MGET", "-ERR wrong number of arguments for 'mget' command|"},
			{"GET @a @b", "-ERR wrong number of arguments for 'get' command|"},
			{"UNLINK @a @A @b", ":2|"},
			{"MGET @a @b @c", "*3|" + null + null + "$1|3|"},
			{"RENAME @c @a", "+OK|"},
			{"RENAMENX @a @c", ":1|"},
			{"COPY @c @b", ":1|"},
			{"MSETNX @a 1 @b 2", ":0|"},
			{"DEL @b", ":1|"},
			{"MSETNX @a 1 @b 2", ":1|"},
			{"DEL @a @b", ":2|"},
			{"RENAME @c {@c}x", "+OK|"},
			{"COPY {@c}x {@c}y", ":1|"},
			{"MSETNX {@c}y 1 {@c}z 2", ":0|"},
			{"MSETNX {@c}1 1 {@c}2 2", ":1|"},
			{"MGET {@c}x {@c}y @a {@c}2", "*4|$1|3|$1|3|" + null + "$1|2|"},
			{"SET @a ohmytext", "+OK|"},
			{"SET @b mynewtext", "+OK|"},
			{"LCS @a @b", "$6|mytext|"},
			{"LCS @a @b LEN", ":6|"},
			{"LCS @a @c", "$0||"},
			{"LCS @a @b WHAT", "-ERR syntax error|"},
			{"LCS @a @b IDX LEN", "-ERR If you want both the length and indexes, please just use IDX.|"},
			{"SELECT 5", "+OK|"},
			{"MGET @a @b @c", "*3|" + null + null + null},
			{"MSET @a x @b y @c z", "+OK|"},
			{"DBSIZE", ":3|"},
			{"SWAPDB 5 6", "+OK|"},
			{"DBSIZE", ":0|"},
			{"SELECT 6", "+OK|"},
			{"MGET @c @b @a", "*3|$1|z|$1|y|$1|x|"},
			{"MOVE @b 5", ":1|"},
			{"DBSIZE", ":2|"},
			{"FLUSHDB", "+OK|"},
			{"DBSIZE", ":0|"},
			{"RANDOMKEY", null},
			{"KEYS *", "*0|"},
			{"SELECT 5", "+OK|"},
			{"KEYS *", "*1|$" + fmt.Sprint(len(b)) + "|" + b + "|"},
			{"RANDOMKEY", "$" + fmt.Sprint(len(b)) + "|" + b + "|"},
			{"SWAPDB 5 99", "-ERR DB index is out of range|"},
			{"SWAPDB x 1", "-ERR invalid first DB index|"},
			{"FLUSHALL NOW", "-ERR syntax error|"},
			{"SCAN x", "-ERR invalid cursor|"},
			{"FLUSHALL", "+OK|"},
			{"SELECT 0", "+OK|"},
			{"DBSIZE", ":0|"},
			{"INCR @a", ":1|"},
			{"INCR @b", ":1|"},
			{"INCR @c", ":1|"},
			{"EXPIRE @b 100", ":1|"},
			{"TTL @b", ":100|"},
			{"PERSIST @b", ":1|"},
			{"OBJECT ENCODING @a", "$3|int|"},
			{"OBJECT ENCODING @b", "$3|int|"},
			{"OBJECT ENCODING @c", "$3|int|"},
			{"TYPE @b", "+string|"},
			{"CLUSTER KEYSLOT @b", fmt.Sprintf(":%d|", nodetest.SlotOf(b))},
			{"CLUSTER COUNTKEYSINSLOT " + fmt.Sprint(nodetest.SlotOf(b)), ":1|"},
			{"CLUSTER GETKEYSINSLOT " + fmt.Sprint(nodetest.SlotOf(b)) + " 10", "*1|$" + fmt.Sprint(len(b)) + "|" + b + "|"},
			{"CLUSTER GETKEYSINSLOT " + fmt.Sprint(nodetest.SlotOf(b)) + " 1000000", "*1|$" + fmt.Sprint(len(b)) + "|" + b + "|"},
			{"CLUSTER COUNTKEYSINSLOT 16384", "-ERR Invalid slot|"},
		} {
			if got, want := c.Do(words.Replace(step[0])), words.Replace(step[1]); got != want {
				t.Errorf("step %d, %s: got %q, want %q", i, step[0], got, want)
			}
		}
	})
}

// TestErrorInOnePart has a fake primary fail its part of a split command.
func TestErrorInOnePart(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	c := nd.Client(t)
	const oom = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"
	tests := []struct{ cmd, part, reply, want string }{
		{"MSET near 1 far 2", "MSET far 2", oom, strings.ReplaceAll(oom, "\r\n", "|")},
		{"DEL near far", "DEL far", oom, strings.ReplaceAll(oom, "\r\n", "|")},
		{"MGET near far", "MGET far", oom, strings.ReplaceAll(oom, "\r\n", "|")},
		{"DBSIZE", "DBSIZE", oom, strings.ReplaceAll(oom, "\r\n", "|")},
		{"KEYS *", "KEYS *", oom, strings.ReplaceAll(oom, "\r\n", "|")},
		{"SCAN 0", "SCAN 0", oom, strings.ReplaceAll(oom, "\r\n", "|")},
		{"LCS near far", "GET far", "-WRONGTYPE Operation\r\n", "-ERR The specified keys must contain string values|"},
		// A malformed reply from a peer causes only an internal error.
		{"MGET near far", "MGET far", "*0\r\n", "-ERR internal error|"},
		{"MGET near far", "MGET far", ":1\r\n", "-ERR internal error|"},
		{"DEL near far", "DEL far", "+OK\r\n", "-ERR internal error|"},
		{"DBSIZE", "DBSIZE", "", "-ERR internal error|"},
		{"KEYS *", "KEYS *", "$-1\r\n", "-ERR internal error|"},
		{"SCAN 0", "SCAN 0", "*1\r\n$1\r\nx\r\n", "-ERR internal error|"},
		{"RANDOMKEY", "RANDOMKEY", "*2\r\n:1\r\n", "-ERR internal error|"},
		{"LCS near far", "GET far", "*0\r\n", "-ERR internal error|"},
	}
	words := strings.NewReplacer("far", far, "near", near)
	for _, test := range tests {
		c.Send(nodetest.Cmd(words.Replace(test.cmd)), nodetest.Cmd("PING"))
		h := peer.Expect(words.Replace(test.part))
		peer.SendReply(h.ID, test.reply)
		if got := c.Reply(); got != test.want {
			t.Errorf("%s: got %q, want %q", test.cmd, got, test.want)
		}
		c.WantReply("+PONG|")
	}
}

// TestScan checks that SCAN returns each stable key exactly once while other keys come and go.
func TestScan(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.Start(t, 3, 2)
	c := nodes[0].Client(t)
	stay := testenv.Iterations(3000, 1200)
	for i := range stay {
		c.Send(nodetest.Cmd(fmt.Sprintf("SET stay:%d v", i)))
	}
	for range stay {
		c.WantReply("+OK|")
	}
	stop := make(chan struct{})
	var churn sync.WaitGroup
	defer churn.Wait()
	defer close(stop)
	for n, nd := range nodes {
		d := nd.Client(t)
		churn.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				d.Want(fmt.Sprintf("SET go:%d:%d v", n, i%500), "+OK|")
				d.Do(fmt.Sprintf("DEL go:%d:%d", n, (i+250)%500))
			}
		})
	}
	few := stay / testenv.Iterations(400, 40)      // a scan takes at least that many calls
	for _, count := range []int{1000, few, 5000} { // COUNT 5000 is offloaded
		for _, nd := range nodes {
			d := nd.Client(t)
			seen := map[string]int{}
			for cursor, calls := "0", 0; cursor != "0" || calls == 0; calls++ {
				f := strings.Split(d.Do(fmt.Sprintf("SCAN %s COUNT %d MATCH stay:*", cursor, count)), "|")
				if len(f) < 4 || f[0] != "*2" {
					t.Fatalf("SCAN: %q", f)
				}
				cursor = f[2]
				for i := 5; i < len(f); i += 2 {
					seen[f[i]]++
				}
			}
			for i := range stay {
				if n := seen[fmt.Sprintf("stay:%d", i)]; n != 1 {
					t.Fatalf("COUNT %d: stay:%d was seen %d times", count, i, n)
				}
			}
		}
	}
}

// TestClusterWideCommandsKeepPipelineOrder interleaves DBSIZE, KEYS and FLUSHALL with writes.
func TestClusterWideCommandsKeepPipelineOrder(t *testing.T) {
	nodes := nodetest.Start(t, 3, 2)
	for i, nd := range nodes {
		c := nd.Client(t)
		var want []string
		for k := range testenv.Iterations(200, 12) {
			key := fmt.Sprintf("k%d:%d", i, k)
			c.Send(nodetest.Cmd("SET "+key+" v"), nodetest.Cmd("DBSIZE"), nodetest.Cmd("DEL "+key+" "+key+"x"), nodetest.Cmd("KEYS *"), nodetest.Cmd("SET "+key+" v"), nodetest.Cmd("FLUSHALL"), nodetest.Cmd("GET "+key))
			want = append(want, "+OK|", ":1|", ":1|", "*0|", "+OK|", "+OK|", "$-1|")
		}
		for j, w := range want {
			if got := c.Reply(); got != w {
				t.Fatalf("node %d, reply %d: got %q, want %q", i, j, got, w)
			}
		}
	}
}

func TestClientListOnAllLoops(t *testing.T) {
	nodetest.Raced(t)
	nd := nodetest.Start(t, 2, 3)[0]
	var all []*nodetest.Client
	for i := range 9 {
		c := nd.Client(t)
		c.Want(fmt.Sprintf("CLIENT SETNAME client-%d", i), "+OK|")
		all = append(all, c)
	}
	began := time.Now()
	list := all[0].Do("CLIENT LIST")
	if n := strings.Count(list, "name=client-"); n != 9 {
		t.Errorf("%d clients are listed: %s", n, list)
	}
	const collectTimeout = 2 * time.Second // how long a node waits for a loop that does not answer
	if took := time.Since(began); testenv.Soak() && took >= collectTimeout {
		t.Errorf("it took %v: a loop was asked on itself", took)
	}
	ids := []string{}
	for l := range strings.SplitSeq(list, "\n") {
		if f := strings.Fields(l); len(f) > 0 && strings.Contains(f[0], "id=") {
			ids = append(ids, fmt.Sprintf("%8s", f[0][strings.Index(f[0], "id=")+3:]))
		}
	}
	if !slices.IsSorted(ids) {
		t.Errorf("not by id: %v", ids)
	}
}

// TestVirtualHops checks the hop limit on forwarding, and that a request waits for a map at least as new as its
// sender's.
func TestVirtualHops(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		const short = 100 * time.Millisecond
		nodes := nodetest.StartPartial(t, 3, 2, 1, nodetest.DefaultSettings())
		in := nodes[2].DialPeer(t, nodes[0])
		key := nodetest.KeyOn(1, 3, "k")
		in.SendRequest(bus.Header{ID: 1, Hops: 1, Epoch: 1}, nodetest.Cmd("SET "+key+" v"))
		if id, reply := in.ReadReply(); id != 1 || reply != "+OK\r\n" {
			t.Errorf("one hop: %d %q", id, reply)
		}
		nodes[0].SetHold(short)
		for _, h := range []bus.Header{{ID: 2, Hops: 2, Epoch: 1}, {ID: 3, Hops: 255, Epoch: 1}, {ID: 4, Hops: 1, Epoch: 2}} {
			in.SendRequest(h, nodetest.Cmd("GET "+key))
			if id, reply := in.ReadReply(); id != h.ID || !strings.HasPrefix(reply, "-CLUSTERDOWN ") {
				t.Errorf("%+v: %d %q", h, id, reply)
			}
		}
		nodes[0].SetHold(nodetest.DefaultSettings().Hold)
		// it waits for the map of epoch 2
		in.SendRequest(bus.Header{ID: 5, Hops: 1, Epoch: 2}, nodetest.Cmd("GET "+key))
		nodetest.WaitFor(t, "it to be held", func() bool { return nodes[0].Count(stats.Holding) == 1 })
		nodetest.ChangeMap(nodes, func(*ring.Map) {})
		if id, reply := in.ReadReply(); id != 5 || reply != "$1\r\nv\r\n" {
			t.Errorf("after the map has come: %d %q", id, reply)
		}
		// A node with a newer map than the sender's forwards beyond the usual hop limit.
		in.SendRequest(bus.Header{ID: 6, Hops: 2, Epoch: 1}, nodetest.Cmd("GET "+key))
		if id, reply := in.ReadReply(); id != 6 || reply != "$1\r\nv\r\n" {
			t.Errorf("a request by an old map: %d %q", id, reply)
		}
		nodes[0].SetHold(short)
		in.SendRequest(bus.Header{ID: 7, Hops: 255, Epoch: 1}, nodetest.Cmd("GET "+key))
		if id, reply := in.ReadReply(); id != 7 || !strings.HasPrefix(reply, "-CLUSTERDOWN ") {
			t.Errorf("a request that has come 255 times: %d %q", id, reply)
		}
	})
}

// TestInvalidForwardedRequests checks that a link is closed if it carries a malformed request or a session-only
// command.
func TestInvalidForwardedRequests(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	for _, test := range []struct {
		flags uint8
		raw   string
	}{
		{bus.FlagPart, nodetest.Cmd("GET k")},
		{bus.FlagPart, nodetest.Cmd("MGET a b")},
		{0, nodetest.Cmd("DBSIZE")},
		{0, nodetest.Cmd("SHUTDOWN")},
		{bus.FlagPart, nodetest.Cmd("PING")},
		{0, nodetest.Cmd("CLIENT LIST")},
		{0, ""},
		{0, "*0\r\n"},
		{0, nodetest.Cmd("GET k") + nodetest.Cmd("GET k")},
		{0, "*1\r\n"},
	} {
		in := nodes[1].DialPeer(t, nodes[0])
		in.SendRequest(bus.Header{ID: 1, Hops: 1, Epoch: 1, Flags: test.flags}, test.raw)
		in.Conn.SetReadDeadline(time.Now().Add(nodetest.Timeout))
		if b, err := in.Reader.ReadByte(); err == nil {
			t.Errorf("%q, flags %d: answered %q", test.raw, test.flags, b)
		}
	}
	in := nodes[1].DialPeer(t, nodes[0])
	for i, raw := range []string{nodetest.Cmd("NOSUCH"), nodetest.Cmd("GET"), nodetest.Cmd("OBJECT WHAT k")} {
		in.SendRequest(bus.Header{ID: uint32(i + 1), Hops: 1, Epoch: 1}, raw)
		if id, reply := in.ReadReply(); id != uint32(i+1) || !strings.HasPrefix(reply, "-ERR ") {
			t.Errorf("%q: %d %q", raw, id, reply)
		}
	}
}

// TestVirtualPipelineFailsFastWhenDown checks that after a long outage a whole pipeline is rejected without delay.
func TestVirtualPipelineFailsFastWhenDown(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		nd.SetHold(time.Millisecond)
		nd.SetLease(0)
		c := nd.Client(t)
		const down = "-" + resp.ErrClusterDown + "|"
		c.Want("GET a", down)
		const n = 1000 // with one reply a tick this takes more than a minute
		began := time.Now()
		c.Send(strings.Repeat(nodetest.Cmd("GET a")+nodetest.Cmd("MGET a b"), n/2), nodetest.Cmd("PING"))
		for range n {
			c.WantReply(down)
		}
		c.WantReply("+PONG|")
		if took := time.Since(began); took > time.Minute {
			t.Errorf("%d commands were refused in %v", n, took)
		}
	})
}

// TestVirtualUnservedSlotBeatsOOM checks that a write to an unserved slot gets that error, even on a full node.
func TestVirtualUnservedSlotBeatsOOM(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		nd.Client(t).Want("SET "+nodetest.KeyOn(0, 2, "near")+" v", "+OK|")
		nodes[1].Bus.Close()
		peer.Conn.Close()
		nodetest.WaitFor(t, "the link to be lost", func() bool { return nd.Proxy.Peer(nodes[1].ID).Links.Load() == 0 })
		full := nodetest.DefaultSettings()
		full.MaxMemory, full.Hold = 1, time.Millisecond
		nd.Apply(full)
		nd.Client(t).Want("SET "+nodetest.KeyOn(1, 2, "far")+" v", "-"+resp.ErrSlotNotServed+"|")
	})
}
