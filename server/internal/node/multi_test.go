package node

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// multi sends a whole transaction at once, and returns the reply to EXEC.
func (c *tclient) multi(lines ...string) string {
	c.tb.Helper()
	c.send(cmd("MULTI"))
	for _, line := range lines {
		c.send(cmd(line))
	}
	c.send(cmd("EXEC"))
	c.wantReply("+OK|")
	for range lines {
		c.wantReply("+QUEUED|")
	}
	return c.reply()
}

func (c *tclient) wantMulti(reply string, lines ...string) {
	c.tb.Helper()
	if got := c.multi(lines...); got != reply {
		c.tb.Errorf("%s: got %q, want %q", strings.Join(lines, "; "), got, reply)
	}
}

// TestMultiAnywhere has transactions run by the owner of their keys, whichever node is asked.
func TestMultiAnywhere(t *testing.T) {
	nodes := startNodes(t, 3, 2)
	a, b := keyOn(1, 3, "a"), keyOn(1, 3, "b")
	for i, nd := range nodes {
		c := nd.client(t)
		c.wantMulti("*4|+OK|$1|5|:6|*-1|", "SET "+a+" 5", "GET "+a, "INCR "+a, "BLPOP "+b+" 0")
		c.wantMulti("*3|$1|6|+PONG|-WRONGTYPE Operation against a key holding the wrong kind of value|", "GET "+a, "PING", "LPUSH "+a+" x")
		c.wantMulti("*5|+OK|+OK|+OK|$1|6|$1|7|", "SELECT 1", "SET "+a+" 7", "SELECT 0", "GET "+a, "ECHO 7")
		c.wantMulti("*3|+OK|:1|$1|7|", "SELECT 1", "EXISTS "+a, "GET "+a)
		c.want("GET "+a, "$1|7|") // the database is still the selected one
		c.want("SELECT 0", "+OK|")

		far := keyOn((i+1)%3, 3, "far")
		near := keyOn(i, 3, "near")
		c.wantMulti("*2|+OK|+OK|", "SET "+far+" 1", "SET "+near+" 1")
		c.want("EXISTS "+far+" "+near, ":2|")
		c.want("EXEC", "-ERR EXEC without MULTI|")
	}
}

// TestMultiState follows what a client is told of its own transaction.
func TestMultiState(t *testing.T) {
	set := testSettings
	set.QueryBuffer = 1 << 20
	nd := startSome(t, 1, 1, 1, set)[0]
	c := nd.client(t)
	info := func() string {
		for _, word := range strings.Fields(c.do("CLIENT INFO")) {
			if strings.HasPrefix(word, "multi=") {
				return word
			}
		}
		return ""
	}
	if got := info(); got != "multi=-1" {
		t.Errorf("without a transaction: %s", got)
	}
	c.want("MULTI", "+OK|")
	c.want("SET a 1", "+QUEUED|")
	c.want("CLIENT INFO", "+QUEUED|")
	if got := c.do("EXEC"); !strings.Contains(got, " multi=2 ") || !strings.Contains(got, " flags=x ") {
		t.Errorf("in a transaction: %s", got)
	}
	c.want("MULTI", "+OK|")
	c.want("SET a 2", "+QUEUED|")
	c.want("RESET", "+RESET|")
	c.want("GET a", "$1|1|")
	c.want("MULTI", "+OK|")
	c.want("SHUTDOWN", "-ERR Command not allowed inside a transaction|")
	c.want("EXEC", "-EXECABORT Transaction discarded because of previous errors.|")

	// What is queued counts as input that has not been worked on.
	c.want("MULTI", "+OK|")
	c.send(encode("SET", "a", strings.Repeat("x", 600<<10)))
	c.wantReply("+QUEUED|")
	waitFor(t, "the queue to count as memory of clients", func() bool { return nd.count(stats.ClientBytes) >= 600<<10 })
	c.send(encode("SET", "a", strings.Repeat("x", 600<<10)))
	c.wantEnd()
}

// TestMultiOnce plays a node that sends a transaction again, since it had no reply.
func TestMultiOnce(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	a, b := keyOn(0, 2, "a"), keyOn(0, 2, "b")
	var q command.Queue
	table := command.NewTable()
	for _, line := range []string{"INCR " + a, "LPUSH " + b + " x"} {
		args := strings.Fields(line)
		q.Add(table.LookupName(strings.ToLower(args[0])), []byte(cmd(line)), len(args), 0, 2)
	}
	p := nodes[1].dialAs(t, nodes[0])
	for i, flags := range []uint8{0, bus.FlagRepeat, bus.FlagRepeat} {
		p.numbered(bus.Header{ID: uint32(i + 1), Hops: 1, Epoch: 1, Conn: 1, Flags: flags}, writeid.ID{Origin: 7, Number: 1, Low: 1}, string(q.Request()))
		if _, reply := p.answered(); reply != "*2\r\n:1\r\n:1\r\n" {
			t.Errorf("call %d: %q", i, reply)
		}
	}
}

// TestMultiHeld has EXEC wait while nobody serves its keys.
func TestMultiHeld(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	a := keyOn(1, 2, "a")
	c := nodes[0].client(t)
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(a)].Primary = ring.None })
	c.send(cmd("MULTI"), cmd("INCR "+a), cmd("EXEC"), cmd("GET "+a))
	c.wantReply("+OK|")
	c.wantReply("+QUEUED|")
	waitFor(t, "EXEC to wait", func() bool { return nodes[0].count(stats.Parked) == 1 })
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(a)].Primary, m.Slots[slotOf(a)].Epoch = 0, m.Epoch })
	c.wantReply("*1|:1|")
	c.wantReply("$1|1|")
}

// TestMultiOldNodes has no transaction go to a node that may not know what it is.
func TestMultiOldNodes(t *testing.T) {
	nodes := startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) { nodes[0].old = true })
	c := nodes[0].client(t)
	c.wantMulti("*1|+OK|", "SET "+keyOn(0, 2, "near")+" 1")
	c.wantMulti("-ERR transactions with keys of other nodes are possible when all nodes have this version|", "SET "+keyOn(1, 2, "far")+" 1")
	c.want("WATCH "+keyOn(0, 2, "near")+" "+keyOn(1, 2, "far"), "-ERR transactions with keys of other nodes are possible when all nodes have this version|")
}

// TestMultiOfNewNode has EXEC wait at a node that does not know yet which version the others have.
func TestMultiOfNewNode(t *testing.T) {
	nodes := startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) { nodes[0].old = true })
	nodes[0].setLease(0)
	c := nodes[0].client(t)
	c.send(cmd("MULTI"), cmd("SET "+keyOn(1, 2, "far")+" 1"), cmd("EXEC"))
	c.wantReply("+OK|")
	c.wantReply("+QUEUED|")
	waitFor(t, "EXEC to wait", func() bool { return nodes[0].count(stats.Parked) == 1 })
	nodes[0].mu.Lock()
	nodes[0].old = false
	nodes[0].mu.Unlock()
	nodes[0].setLease(1 << 62)
	c.wantReply("*1|+OK|")
}

// TestWatch has watched keys change in all ways, through each of two nodes.
func TestWatch(t *testing.T) {
	nodes := startNodes(t, 2, 2)
	a := "{" + keyOn(0, 2, "tag") + "}a"
	b := strings.TrimSuffix(a, "a") + "b"
	for _, nd := range nodes {
		c, other := nd.client(t), nodes[0].client(t)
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
				other.want("SET "+a+" 1", "+OK|")
				c.want("WATCH "+a, "+OK|")
				c.want("GET "+a, "$1|1|")
				other.want(change.by, change.reply)
				want := "*1|+OK|"
				if change.fails {
					want = "*-1|"
				}
				c.wantMulti(want, "SET "+b+" 2")
				c.wantMulti("*1|+OK|", "SET "+b+" 2") // nothing is watched any more
			})
		}
		c.want("WATCH "+a, "+OK|")
		other.want("SET "+a+" 2", "+OK|")
		c.want("UNWATCH", "+OK|")
		c.wantMulti("*1|$1|2|", "GET "+a)
	}
	waitFor(t, "no key to be watched", func() bool { return len(nodes[0].copies.WatchedKeys()) == 0 })
}

// TestWatchMovedSlot: a slot that has been elsewhere may have changed there.
func TestWatchMovedSlot(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	a := keyOn(1, 2, "a")
	c := nodes[0].client(t)
	c.want("WATCH "+a, "+OK|")
	for _, to := range []ring.Index{0, 1} {
		change(nodes, func(m *ring.Map) { m.Slots[slotOf(a)].Primary, m.Slots[slotOf(a)].Epoch = to, m.Epoch })
	}
	c.wantMulti("*-1|", "SET "+a+" 1")
}

// TestMultiIsolated moves amounts between accounts in several slots of one node, while others add them up.
func TestMultiIsolated(t *testing.T) {
	nodes := startNodes(t, 2, 2)
	const accounts = 5
	var keys []string
	for i := range accounts {
		keys = append(keys, keyOn(0, 2, fmt.Sprint("account", i)))
	}
	var wg sync.WaitGroup
	for i := range 4 {
		c := nodes[i%2].client(t)
		wg.Go(func() {
			for n := range 300 {
				if i < 2 {
					from, to := keys[n%accounts], keys[(n+1+i)%accounts]
					c.multi("DECRBY "+from+" 7", "INCRBY "+to+" 7")
					continue
				}
				var sum int
				for _, v := range strings.Split(c.multi("MGET "+strings.Join(keys[:2], " "), "MGET "+strings.Join(keys[2:], " ")), "|") {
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
