package messaging

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
)

const invalidateAll = ">2|$10|invalidate|_|"

func invalidation(key string) string {
	return fmt.Sprintf(">2|$10|invalidate|*1|$%d|%s|", len(key), key)
}

// Each dialog ends with an expected invalidation, which would expose an earlier spurious one from the same primary.
var trackingDialogs = map[string]dialog{
	"default": {
		"a HELLO 3", "a CLIENT TRACKING on", "a GET $a", "a MGET $b $c", "b SET $a 1", "a", "b SET $a 2", "c SET $b 1", "a", "b INCR $c", "a",
		"a GET $a", "a+2 DEL $a", "a EXISTS $b", "b SETNX $b 2", "b RENAME $b $a", "a", "a STRLEN $c", "c EXPIRE $c 1000", "a", "b DEL $a $c",
	},
	"databases": {"a HELLO 3", "a CLIENT TRACKING on", "a GET $b", "b SELECT 1", "b SET $b 1", "a", "b DEL $b"},
	"transactions": {
		"a HELLO 3", "a CLIENT TRACKING on", "a MULTI", "a GET $a", "a GET $b", "a EXEC", "b MULTI", "b SET $b 1", "b SET $c 1", "b EXEC", "a", "b SET $a 1", "a",
		"a EVAL return~redis.call('get',KEYS[1]) 1 $c", "b EVAL return~redis.call('del',KEYS[1],KEYS[2],KEYS[3]) 3 $a $b $c", "a",
	},
	"opt in": {
		"a HELLO 3", "a CLIENT TRACKING on OPTIN", "a GET $b", "a CLIENT CACHING yes", "a CLIENT TRACKINGINFO", "a GET {$b}1", "a GET {$b}2", "a CLIENT CACHING yes", "a MULTI",
		"a PTTL {$b}3", "a GET {$b}3", "a EXEC", "a GET {$b}4", "b SET $b 1", "b SET {$b}2 1", "b SET {$b}4 1", "b SET {$b}1 1", "a", "b SET {$b}3 1", "a",
		"b DEL $b {$b}1 {$b}2 {$b}3 {$b}4",
	},
	"opt out": {
		"a HELLO 3", "a CLIENT TRACKING on OPTOUT", "a CLIENT CACHING no", "a CLIENT TRACKINGINFO", "a GET $b", "a GET {$b}1", "b SET $b 1", "b SET {$b}1 1", "a", "b DEL $b {$b}1",
	},
	"prefixes": {
		"a HELLO 3", "a CLIENT TRACKING on BCAST PREFIX $b PREFIX x*[", "b SET xy 1", "b SET $b 1", "a", "c SET x*[z 1", "a", "a CLIENT TRACKING on BCAST PREFIX $c", "b SET $c 1", "a",
		"a CLIENT TRACKINGINFO", "a CLIENT TRACKING off", "b DEL xy $b $c x*[z", "a CLIENT TRACKING on BCAST", "b SET _ 1", "a", "b DEL _", "a",
	},
	"no loop": {
		"a HELLO 3", "a CLIENT TRACKING on NOLOOP", "a MGET $b {$b}1", "a SET $b 1", "b SET {$b}1 1", "a", "a MULTI", "a SET $b 2", "a GET $b", "a EXEC", "b SET $b 3", "a",
		"a CLIENT TRACKING off", "a CLIENT TRACKING on BCAST NOLOOP", "a DEL $b", "b DEL {$b}1", "a",
	},
	"silence": {
		"a HELLO 3", "a CLIENT TRACKING on", "a GET $b", "a+0 CLIENT REPLY off", "b SET $b 1", "a", "a CLIENT REPLY on", "a GET $b", "a RESET", "a CLIENT GETREDIR",
		"a CLIENT TRACKING on", "a GET $b", "b DEL $b", "a PING",
	},
	"errors": {
		"a CLIENT TRACKING", "a CLIENT TRACKING maybe", "a CLIENT TRACKING on what", "a CLIENT TRACKING on PREFIX a", "a CLIENT TRACKING on PREFIX", "a CLIENT CACHING yes",
		"a CLIENT TRACKING on REDIRECT x", "a CLIENT TRACKING on REDIRECT 0", "a CLIENT TRACKING on REDIRECT 99999999", "a CLIENT TRACKING on OPTIN OPTOUT",
		"a CLIENT TRACKING on BCAST OPTIN", "a CLIENT TRACKING on BCAST PREFIX ab PREFIX a", "a CLIENT TRACKINGINFO", "a CLIENT TRACKING on OPTIN", "a CLIENT GETREDIR",
		"a CLIENT TRACKING on BCAST", "a CLIENT TRACKING on OPTOUT", "a CLIENT CACHING no", "a CLIENT CACHING what", "a CLIENT CACHING yes no", "a CLIENT TRACKING off",
		"a CLIENT TRACKING on BCAST PREFIX ab", "a CLIENT TRACKING on BCAST PREFIX abc", "a CLIENT TRACKING on", "a CLIENT CACHING yes",
	},
}

func TestTrackingAsRedis(t *testing.T) {
	redis := oracle.StartRedis(t)
	withoutHello := func(s string) string {
		if strings.HasPrefix(s, "a HELLO") {
			return ""
		}
		return s
	}
	for kind, nodes := range map[string][]*nodetest.Node{"without replicas": nodetest.Start(t, 3, 2), "with replicas": nodetest.StartReplicated(t)} {
		for name, steps := range trackingDialogs {
			t.Run(kind+"/"+name, func(t *testing.T) { sameAsRedis(t, redis, nodetest.WaitForBrokers(t, nodes), steps, withoutHello) })
		}
	}
}

// TestVirtualTrackingOfExpiry checks that expiry invalidates a key, whichever node the client read it through.
func TestVirtualTrackingOfExpiry(t *testing.T) {
	for kind, start := range map[string]func(*testing.T) []*nodetest.Node{
		"without replicas": func(t *testing.T) []*nodetest.Node { return nodetest.Start(t, 3, 2) },
		"with replicas":    func(t *testing.T) []*nodetest.Node { return nodetest.StartReplicated(t) },
	} {
		t.Run(kind, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes, key := nodetest.WaitForBrokers(t, start(t)), nodetest.KeyOn(1, 3, "k")
				for _, nd := range nodes {
					c := nd.Client(t)
					c.Do("HELLO 3")
					c.Want("CLIENT TRACKING on", "+OK|")
					nodes[0].Client(t).Want("SET "+key+" 1 PX 700", "+OK|")
					c.Want("EXISTS "+key, ":1|")
					c.WantReply(fmt.Sprintf(">2|$10|invalidate|*1|$%d|%s|", len(key), key))
					c.Want("EXISTS "+key, ":0|")
				}
			})
		})
	}
}

// TestInvalidationFollowsOldValue races a write with a read. If the read gets the old value, an invalidation must
// follow.
func TestInvalidationFollowsOldValue(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodetest.Raced(t)
	nodes := nodetest.StartReplicated(t)
	key, far := nodetest.KeyOn(1, 3, "k"), nodetest.KeyOn(2, 3, "far")
	for _, read := range [][]string{{"GET " + key}, {"MGET " + far + " " + key}, {"MULTI", "GET " + far, "GET " + key, "EXEC"}} {
		for _, nd := range nodes {
			c, w := nd.TrackingClient(t, ""), nodes[1].Client(t)
			for range 50 {
				w.Send(nodetest.Cmd("INCR " + key))
				reply := ""
				for _, line := range read {
					c.Send(nodetest.Cmd(line))
				}
				for left := len(read); left > 0; {
					if reply = c.Reply(); reply != invalidation(key) {
						left--
					}
				}
				if now := strings.Trim(w.Reply(), ":|"); !strings.HasSuffix(reply, "|"+now+"|") {
					c.WantReply(invalidation(key))
				}
			}
		}
	}
}

// TestNoLoopReportsOthersWrites checks that a NOLOOP client's own writes, even no-ops, do not hide another client's.
func TestNoLoopReportsOthersWrites(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	key := nodetest.KeyOn(0, 3, "k")
	for _, nd := range nodes[:2] {
		c, other := nd.TrackingClient(t, "NOLOOP"), nd.Client(t)
		other.Want("SET "+key+" 1", "+OK|")
		c.Want("GET "+key, "$1|1|")
		c.Want("SETNX "+key+" 2", ":0|")
		c.Want("INCR "+key, ":2|")
		other.Want("INCR "+key, ":3|")
		c.WantReply(invalidation(key))
	}
}

// TestNoLoopPublishes checks that the writer's stamp does not make two messages look like duplicates.
func TestNoLoopPublishes(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, sub := nd.TrackingClient(t, "NOLOOP"), nd.Subscriber(t, "ch")
	for range 2 {
		c.Want("PUBLISH ch x", ":1|")
		sub.WantReply(nodetest.Push("*", "message", "ch", "x"))
	}
}

// TestOwnWriteInvalidatesWithReply checks that the invalidation directly follows the write's reply, for
// read-your-writes.
func TestOwnWriteInvalidatesWithReply(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	c := nodes[0].TrackingClient(t, "")
	for primary := range nodes {
		key := nodetest.KeyOn(primary, 2, "k")
		c.Want("GET "+key, "_|")
		c.Want("SET "+key+" 1", "+OK|")
		c.Want("PING", invalidation(key))
		c.WantReply("+PONG|")
	}
}

func TestOwnWriteInvalidatesLaterKeysWithReply(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nodes[1].Client(t).Want("SET "+nodetest.KeyOn(1, 2, "RENAMEa")+" 1", "+OK|")
	for _, write := range []string{"JSON.MSET %s $ 1 %s $ 1", "MSETNX %s 1 %s 1", "MSETEX 2 %s 1 %s 1 EX 1000", "RENAME %s %s"} {
		name, _, _ := strings.Cut(write, " ")
		t.Run(name, func(t *testing.T) {
			c := nodes[0].TrackingClient(t, "")
			first, second := nodetest.KeyOn(1, 2, name+"a"), nodetest.KeyOn(1, 2, name+"b")
			c.Want("EXISTS "+second, ":0|")
			c.Send(nodetest.Cmd(fmt.Sprintf(write, first, second)) + nodetest.Cmd("PING"))
			c.Reply()
			c.WantReply(invalidation(second))
			c.WantReply("+PONG|")
		})
	}
}

// TestBlockingReadIsInvalidated expects an invalidation after the reply, since the waking write also clears the mark.
func TestBlockingReadIsInvalidated(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key := nodetest.KeyOn(1, 2, "s")
	c, w := nodes[0].TrackingClient(t, ""), nodes[1].Client(t)
	c.Send(nodetest.Cmd("XREAD BLOCK 0 STREAMS " + key + " 0"))
	nodetest.WaitFor(t, "the read to wait", func() bool { n, _ := nodes[1].Executor.Waiters.Keys(); return n == 1 })
	w.Do("XADD " + key + " 1-1 f v")
	for !strings.HasPrefix(c.Reply(), "%1|") {
		t.Log("the client was invalidated before the reply")
	}
	c.WantReply(invalidation(key))
}

// TestLateReplyDelaysNoInvalidation checks that an invalidation is sent both ahead of and after a stalled reply.
func TestLateReplyDelaysNoInvalidation(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	key, stuck := nodetest.KeyOn(1, 3, "k"), nodetest.KeyOn(2, 3, "stuck")
	c := nodes[0].TrackingClient(t, "")
	c.Want("GET "+key, "_|")
	nodes[0].SetHold(nodetest.Timeout)
	nodes[2].SetHold(nodetest.Timeout)
	nodes[2].SetLease(0)
	c.Send(nodetest.Cmd("SET " + stuck + " 1"))
	nodetest.WaitFor(t, "the write to be held", func() bool { return nodes[2].Count(stats.Holding) == 1 })
	nodes[1].Client(t).Want("SET "+key+" 1", "+OK|")
	c.WantReply(invalidation(key))
	nodes[2].SetLease(1 << 62)
	c.WantReply("+OK|")
	c.WantReply(invalidation(key))
}

func TestFlushInvalidatesOnce(t *testing.T) {
	nodes := nodetest.Start(t, 3, 2)
	c, w := nodes[0].TrackingClient(t, ""), nodes[1].Client(t)
	for _, flush := range []string{"FLUSHALL", "FLUSHDB", "SWAPDB 0 1"} {
		for i := range 100 {
			key := "k" + flush[:6] + strconv.Itoa(i)
			w.Want("SET "+key+" 1", "+OK|")
			c.Want("GET "+key, "$1|1|")
		}
		w.Want(flush, "+OK|")
		c.WantReply(invalidateAll)
		sub := nodes[0].Subscriber(t, "x") // the confirmation follows all earlier events from other nodes
		sub.Conn.Close()
		c.Want("PING", "+PONG|")
	}
}

func TestTrackingFollowsTheMap(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 3, 1)
	moves, stays := nodetest.KeyOn(1, 3, "moves"), nodetest.KeyOn(1, 3, "stays")
	c, all := nodes[0].TrackingClient(t, ""), nodes[0].TrackingClient(t, "BCAST")
	moveTo := func(to ring.Index) {
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			s := &m.Slots[nodetest.SlotOf(moves)]
			s.Primary, s.Next, s.Epoch = to, ring.None, s.Epoch+1
		})
	}
	c.Want("MGET "+moves+" "+stays, "*2|_|_|")
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(moves)].Next = 2 })
	c.Want("PING", "+PONG|")
	moveTo(2)
	c.WantReply(invalidation(moves))
	all.Want("PING", "+PONG|")

	moveTo(1) // as after a failover
	c.WantReply(invalidateAll)
	all.WantReply(invalidateAll)
}

func TestTrackingWithoutLease(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key, c := nodetest.KeyOn(1, 2, "k"), nodes[0].TrackingClient(t, "")
	nodes[0].SetHold(time.Millisecond)
	nodes[0].SetLease(0)
	c.WantReply(invalidateAll)
	c.Want("GET "+key, "-CLUSTERDOWN The cluster is down|") // so there is nothing to cache

	nodes[0].SetHold(time.Hour)
	nodes[0].SetLease(1 << 62)
	c.Want("GET "+key, "_|")
	nodes[1].Client(t).Want("SET "+key+" v", "+OK|")
	c.WantReply(invalidation(key))
}

func TestTrackingLosesANode(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 2, 1)
	c, all := nodes[0].TrackingClient(t, ""), nodes[0].TrackingClient(t, "BCAST")
	nodes[1].Close()
	c.WantReply(invalidateAll)
	all.WantReply(invalidateAll)
}

// TestTrackedKeysAreBounded limits the table on the client's node, then on the primary. Evicted keys must be
// invalidated.
func TestTrackedKeysAreBounded(t *testing.T) {
	const keys, most = 1000, 100
	for bounded := range 2 {
		nodes := nodetest.Start(t, 2, 1)
		set := *nodes[bounded].Settings.Load()
		set.TrackedKeys = most
		nodes[bounded].Apply(set)
		c, invalidated := nodes[0].TrackingClient(t, ""), map[string]bool{}
		for i := range keys {
			c.Send(nodetest.Cmd("GET {" + nodetest.KeyOn(1, 2, "k") + "}" + strconv.Itoa(i)))
		}
		for replies := 0; replies < keys || len(invalidated) < keys-most; {
			if reply := c.Reply(); reply == "_|" {
				replies++
			} else {
				invalidated[reply] = true
			}
		}
		nodetest.WaitFor(t, "the table to be as large as it may", func() bool { return nodes[0].Tracking.Counts().Keys == most })
		if marked := nodes[1].Tracking.Marked(); bounded == 1 && marked != most {
			t.Errorf("the primary has %d marks, want %d", marked, most)
		}
		c.Conn.Close()
		nodetest.WaitFor(t, "all to be forgotten", func() bool {
			return nodes[0].Tracking.Counts() == tracking.Counts{} && !nodes[1].Broker.HasSubscribers(broker.Tracked)
		})
		for now := time.Hour; nodes[1].Tracking.Marked() > 0; now += time.Hour {
			if nodes[1].Tracking.DropIdleMarks(now, nodes[1].Map()); now > 10*time.Hour {
				t.Fatal("the primary keeps its marks")
			}
		}
	}
}

func TestLimitsOfTracking(t *testing.T) {
	nodes := nodetest.Start(t, 1, 1)
	c, long := nodes[0].TrackingClient(t, ""), strings.Repeat("k", tracking.MaxKey+1)
	c.Want("GET "+long, "_|")
	c.WantReply(invalidation(long))
	c.Want("CLIENT TRACKING OFF", "+OK|")
	c.Want("CLIENT TRACKING ON BCAST PREFIX "+long, "-ERR tracking prefix exceeds the limit of 511 bytes|")
	c.Want("CLIENT TRACKING ON BCAST"+strings.Repeat(" PREFIX a", tracking.MaxPrefixes+1), "-ERR too many tracking prefixes: the limit is 1024 per client|")
	c.Want("CLIENT TRACKING ON BCAST PREFIX "+strings.Repeat("*", tracking.MaxPrefix), "+OK|")
	if got := c.Do("track-key k 123456789"); !strings.HasPrefix(got, "-ERR unknown command") {
		t.Errorf("a client has sent a mark: %q", got)
	}
	nodes[0].SetLevel(feature.Broker - 1)
	nodes[0].Client(t).Want("CLIENT TRACKING ON", "-ERR client tracking is unavailable until all nodes are upgraded|")
}

// TestTrackingBeginsInMulti expects a full invalidation, because the transaction's own reads were not tracked.
func TestTrackingBeginsInMulti(t *testing.T) {
	c := nodetest.Start(t, 2, 1)[0].Client(t)
	c.Do("HELLO 3")
	if got := c.Multi("CLIENT TRACKING ON", "GET "+nodetest.KeyOn(1, 2, "k")); got != "*2|+OK|_|" {
		t.Fatalf("EXEC: %q", got)
	}
	c.WantReply(invalidateAll)
}

func TestRedirectAndClientList(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 2, 2)
	key, target, w := nodetest.KeyOn(1, 2, "k"), nodes[0].Client(t), nodes[0].Client(t)
	id := strings.Trim(target.Do("CLIENT ID"), ":|")
	target.Do("SUBSCRIBE __redis__:invalidate")
	c := nodes[0].TrackingClient(t, "REDIRECT "+id)
	c.Want("GET "+key, "_|")
	for line, parts := range map[string][]string{
		"CLIENT LIST TYPE pubsub": {"id=" + id + " ", " flags=P ", " sub=1 psub=0 ssub=0 ", " redir=-1 "},
		"CLIENT LIST TYPE normal": {" flags=t ", " redir=" + id + " "},
		"INFO":                    {"|tracking_clients:1|", "|tracking_total_keys:1|", "|tracking_total_items:1|", "|pubsub_channels:1|"},
	} {
		for _, part := range parts {
			nodetest.WaitFor(t, line+" to show "+part, func() bool { return strings.Contains(w.Do(line), part) })
		}
	}
	w.Want("SET "+key+" 1", "+OK|")
	target.WantReply("*3|$7|message|$20|__redis__:invalidate|*1|$" + strconv.Itoa(len(key)) + "|" + key + "|")

	c.Want("GET "+key, "$1|1|")
	w.Want("CLIENT KILL TYPE pubsub", ":1|")
	nodetest.WaitFor(t, "the target to be gone", func() bool { return nodes[0].Broker.Names(broker.Tracked) == 1 })
	w.Want("SET "+key+" 2", "+OK|")
	c.WantReply(">2|$21|tracking-redir-broken|:" + id + "|")
	if got := c.Do("CLIENT INFO"); !strings.Contains(got, " flags=tR ") {
		t.Errorf("CLIENT INFO: %q", got)
	}
}

// FuzzTracking has a client send any options, and then read and write a key. It must get a reply to each command, and
// leave nothing behind.
func FuzzTracking(f *testing.F) {
	for _, options := range []string{"on", "on BCAST PREFIX [ PREFIX \\ NOLOOP", "on OPTIN REDIRECT 1", "off PREFIX", "on BCAST PREFIX \r\n PREFIX \r"} {
		f.Add(options, "k")
	}
	nd := nodetest.WaitForBrokers(f, nodetest.Start(f, 1, 1))[0]
	f.Fuzz(func(t *testing.T, options, key string) {
		c := nd.Client(t)
		c.Do("HELLO 3")
		c.Send(nodetest.Encode(append([]string{"CLIENT", "TRACKING"}, strings.Split(options, " ")...)...), nodetest.Encode("GET", key), nodetest.Encode("SET", key, "1"), nodetest.Encode("DEL", key), nodetest.Cmd("PING"))
		last := ""
		for left := 5; left > 0; {
			if last = c.Reply(); last[0] != '>' {
				left--
			}
		}
		if c.Conn.Close(); last != "+PONG|" {
			t.Fatalf("the last reply is %q", last)
		}
		nodetest.WaitFor(t, "all to be forgotten", func() bool {
			return nd.Tracking.Counts() == tracking.Counts{} && !nd.Broker.HasSubscribers(broker.Change)
		})
	})
}
