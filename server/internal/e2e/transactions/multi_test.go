package transactions

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestMultiAnywhere checks that transactions work through any node.
func TestMultiAnywhere(t *testing.T) {
	nodes := nodetest.Start(t, 3, 2)
	a, b := nodetest.KeyOn(1, 3, "a"), nodetest.KeyOn(1, 3, "b")
	for i, nd := range nodes {
		c := nd.Client(t)
		c.WantMulti("*4|+OK|$1|5|:6|*-1|", "SET "+a+" 5", "GET "+a, "INCR "+a, "BLPOP "+b+" 0")
		c.WantMulti("*3|$1|6|+PONG|-WRONGTYPE Operation against a key holding the wrong kind of value|", "GET "+a, "PING", "LPUSH "+a+" x")
		c.WantMulti("*5|+OK|+OK|+OK|$1|6|$1|7|", "SELECT 1", "SET "+a+" 7", "SELECT 0", "GET "+a, "ECHO 7")
		c.WantMulti("*3|+OK|:1|$1|7|", "SELECT 1", "EXISTS "+a, "GET "+a)
		c.Want("GET "+a, "$1|7|") // the SELECT inside the transaction persists
		c.Want("SELECT 0", "+OK|")

		far := nodetest.KeyOn((i+1)%3, 3, "far")
		near := nodetest.KeyOn(i, 3, "near")
		c.WantMulti("*2|+OK|+OK|", "SET "+far+" 1", "SET "+near+" 1")
		c.Want("EXISTS "+far+" "+near, ":2|")
		c.Want("EXEC", "-ERR EXEC without MULTI|")
	}
}

// TestMultiState checks a session's transaction state through CLIENT INFO, RESET and errors.
func TestMultiState(t *testing.T) {
	set := nodetest.DefaultSettings()
	set.QueryBuffer = 1 << 20
	nd := nodetest.StartPartial(t, 1, 1, 1, set)[0]
	c := nd.Client(t)
	info := func() string {
		for _, word := range strings.Fields(c.Do("CLIENT INFO")) {
			if strings.HasPrefix(word, "multi=") {
				return word
			}
		}
		return ""
	}
	if got := info(); got != "multi=-1" {
		t.Errorf("without a transaction: %s", got)
	}
	c.Want("MULTI", "+OK|")
	c.Want("SET a 1", "+QUEUED|")
	c.Want("CLIENT INFO", "+QUEUED|")
	if got := c.Do("EXEC"); !strings.Contains(got, " multi=2 ") || !strings.Contains(got, " flags=x ") {
		t.Errorf("in a transaction: %s", got)
	}
	c.Want("MULTI", "+OK|")
	c.Want("SET a 2", "+QUEUED|")
	c.Want("RESET", "+RESET|")
	c.Want("GET a", "$1|1|")
	c.Want("MULTI", "+OK|")
	c.Want("SHUTDOWN", "-ERR Command not allowed inside a transaction|")
	c.Want("EXEC", "-EXECABORT Transaction discarded because of previous errors.|")

	// Queued commands count against the query buffer limit.
	c.Want("MULTI", "+OK|")
	c.Send(nodetest.Encode("SET", "a", strings.Repeat("x", 600<<10)))
	c.WantReply("+QUEUED|")
	nodetest.WaitFor(t, "the queue to count as memory of clients", func() bool { return nd.Count(stats.ClientBytes) >= 600<<10 })
	c.Send(nodetest.Encode("SET", "a", strings.Repeat("x", 600<<10)))
	c.WantClosed()
}

// TestMultiIsDeduplicated has a fake node resend a transaction.
func TestMultiIsDeduplicated(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(0, 2, "b")
	var q command.Queue
	table := all.NewTable(admin.Rows())
	for _, line := range []string{"INCR " + a, "LPUSH " + b + " x"} {
		args := strings.Fields(line)
		q.Add(table.LookupName(strings.ToLower(args[0])), []byte(nodetest.Cmd(line)), len(args), 0, 2)
	}
	p := nodes[1].DialPeer(t, nodes[0])
	for i, flags := range []uint8{0, bus.FlagRetry, bus.FlagRetry} {
		p.SendWithID(bus.Header{ID: uint32(i + 1), Hops: 1, Epoch: 1, Conn: 1, Flags: flags}, writeid.ID{Origin: 7, Number: 1, Low: 1}, string(q.Request()))
		if _, reply := p.ReadReply(); reply != "*2\r\n:1\r\n:1\r\n" {
			t.Errorf("call %d: %q", i, reply)
		}
	}
}

// TestMultiHeld checks that EXEC is held while its slot has no primary.
func TestMultiHeld(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	a := nodetest.KeyOn(1, 2, "a")
	c := nodes[0].Client(t)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(a)].Primary = ring.None })
	c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("INCR "+a), nodetest.Cmd("EXEC"), nodetest.Cmd("GET "+a))
	c.WantReply("+OK|")
	c.WantReply("+QUEUED|")
	nodetest.WaitFor(t, "EXEC to wait", func() bool { return nodes[0].Count(stats.Parked) == 1 })
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(a)].Primary, m.Slots[nodetest.SlotOf(a)].Epoch = 0, m.Epoch })
	c.WantReply("*1|:1|")
	c.WantReply("$1|1|")
}

// TestMultiOldNodes checks that transactions are not forwarded while some nodes are too old for them.
func TestMultiOldNodes(t *testing.T) {
	nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].OldProtocol = true })
	c := nodes[0].Client(t)
	c.WantMulti("*1|+OK|", "SET "+nodetest.KeyOn(0, 2, "near")+" 1")
	c.WantMulti("-ERR cross-node transactions are unavailable until all nodes are upgraded|", "SET "+nodetest.KeyOn(1, 2, "far")+" 1")
	c.Want("WATCH "+nodetest.KeyOn(0, 2, "near")+" "+nodetest.KeyOn(1, 2, "far"), "-ERR cross-node transactions are unavailable until all nodes are upgraded|")
}

// TestMultiOfNewNode has EXEC wait at a node that does not know yet which version the others have.
func TestMultiOfNewNode(t *testing.T) {
	nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].OldProtocol = true })
	nodes[0].SetLease(0)
	c := nodes[0].Client(t)
	c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("SET "+nodetest.KeyOn(1, 2, "far")+" 1"), nodetest.Cmd("EXEC"))
	c.WantReply("+OK|")
	c.WantReply("+QUEUED|")
	nodetest.WaitFor(t, "EXEC to wait", func() bool { return nodes[0].Count(stats.Parked) == 1 })
	nodes[0].Mu.Lock()
	nodes[0].OldProtocol = false
	nodes[0].Mu.Unlock()
	nodes[0].SetLease(1 << 62)
	c.WantReply("*1|+OK|")
}

// TestWatch has watched keys change in all ways, through each of two nodes.
func TestWatch(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 2, 2)
	a := "{" + nodetest.KeyOn(0, 2, "tag") + "}a"
	b := strings.TrimSuffix(a, "a") + "b"
	for _, nd := range nodes {
		c, other := nd.Client(t), nodes[0].Client(t)
		for _, change := range []struct {
			what, by, reply string
			fails           bool
		}{
			{"nothing", "GET " + a, "$1|1|", false},
			{"another key of the slot", "SET " + b + " 1", "+OK|", false},
			{"the value", "SET " + a + " 1", "+OK|", true},
			{"the expiry", "EXPIRE " + a + " 1000", ":1|", true},
			{"its end", "DEL " + a, ":1|", true},
			{"it expires", "PEXPIRE " + a + " -1", ":1|", true},
			{"it is renamed", "RENAME " + a + " " + b, "+OK|", true},
			{"all goes", "FLUSHALL", "+OK|", true},
			{"databases are exchanged", "SWAPDB 0 1", "+OK|", true},
		} {
			t.Run(change.what, func(t *testing.T) {
				other.Want("SET "+a+" 1", "+OK|")
				c.Want("WATCH "+a, "+OK|")
				c.Want("GET "+a, "$1|1|")
				other.Want(change.by, change.reply)
				want := "*1|+OK|"
				if change.fails {
					want = "*-1|"
				}
				c.WantMulti(want, "SET "+b+" 2")
				c.WantMulti("*1|+OK|", "SET "+b+" 2") // nothing is watched any more
			})
		}
		c.Want("WATCH "+a, "+OK|")
		other.Want("SET "+a+" 2", "+OK|")
		c.Want("UNWATCH", "+OK|")
		c.WantMulti("*1|$1|2|", "GET "+a)
	}
	nodetest.WaitFor(t, "no key to be watched", func() bool { return len(nodes[0].Replicator.WatchedKeys()) == 0 })
}

// TestWatchMovedSlot checks that WATCH fails if the slot has moved away and back, since the key may have changed.
func TestWatchMovedSlot(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	a := nodetest.KeyOn(1, 2, "a")
	c := nodes[0].Client(t)
	c.Want("WATCH "+a, "+OK|")
	for _, to := range []ring.Index{0, 1} {
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			m.Slots[nodetest.SlotOf(a)].Primary, m.Slots[nodetest.SlotOf(a)].Epoch = to, m.Epoch
		})
	}
	c.WantMulti("*-1|", "SET "+a+" 1")
}

// TestMultiIsolated moves amounts between accounts in several slots of one node, while others add them up.
func TestMultiIsolated(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 2, 2)
	const accounts = 5
	var keys []string
	for i := range accounts {
		keys = append(keys, nodetest.KeyOn(0, 2, fmt.Sprint("account", i)))
	}
	var wg sync.WaitGroup
	for i := range 4 {
		c := nodes[i%2].Client(t)
		wg.Go(func() {
			for n := range 300 {
				if i < 2 {
					from, to := keys[n%accounts], keys[(n+1+i)%accounts]
					c.Multi("DECRBY "+from+" 7", "INCRBY "+to+" 7")
					continue
				}
				var sum int
				for _, v := range strings.Split(c.Multi("MGET "+strings.Join(keys[:2], " "), "MGET "+strings.Join(keys[2:], " ")), "|") {
					var n int
					if _, err := fmt.Sscanf(v, "%d", &n); err == nil && !strings.HasPrefix(v, "$") {
						sum += n
					}
				}
				if sum != 0 {
					t.Errorf("the accounts add up to %d", sum)
				}
			}
		})
	}
	wg.Wait()
}
