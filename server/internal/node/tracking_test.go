package node

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/oracle"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
)

// hearing waits until all nodes get the news of all. Before that, clients are told to forget each key that they read.
func hearing(tb testing.TB, nodes []*testNode) []*testNode {
	tb.Helper()
	waitFor(tb, "the nodes to hear each other", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testNode) bool {
			return slices.ContainsFunc(nodes, func(other *testNode) bool { return !n.news.Hears(other.id) })
		})
	})
	return nodes
}

// tracker is a new client of the node that speaks RESP3 and tracks.
func (n *testNode) tracker(tb testing.TB, options string) *tclient {
	tb.Helper()
	c := n.client(tb)
	c.do("HELLO 3")
	c.want("CLIENT TRACKING ON "+options, "+OK|")
	return c
}

const forgetAll = ">2|$10|invalidate|_|"

func invalidation(key string) string {
	return fmt.Sprintf(">2|$10|invalidate|*1|$%d|%s|", len(key), key)
}

// The talks end with a change that is told. So they would notice if an earlier one of the same owner was told in vain.
var trackingTalks = map[string]talk{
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
	slowUnderRace(t)
	redis := oracle.StartRedis(t)
	withoutHello := func(s string) string {
		if strings.HasPrefix(s, "a HELLO") {
			return ""
		}
		return s
	}
	for kind, nodes := range map[string][]*testNode{"without replicas": startNodes(t, 3, 2), "with replicas": startTogether(t)} {
		for name, steps := range trackingTalks {
			t.Run(kind+"/"+name, func(t *testing.T) { sameAsRedis(t, redis, hearing(t, nodes), steps, withoutHello) })
		}
	}
}

// TestVirtualTrackingOfExpiry: a client is told when a key that it has read expires, through whichever node it reads.
func TestVirtualTrackingOfExpiry(t *testing.T) {
	for kind, start := range map[string]func(*testing.T) []*testNode{
		"without replicas": func(t *testing.T) []*testNode { return startNodes(t, 3, 2) },
		"with replicas":    func(t *testing.T) []*testNode { return startTogether(t) },
	} {
		t.Run(kind, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				nodes, key := hearing(t, start(t)), keyOn(1, 3, "k")
				for _, nd := range nodes {
					c := nd.client(t)
					c.do("HELLO 3")
					c.want("CLIENT TRACKING on", "+OK|")
					nodes[0].client(t).want("SET "+key+" 1 PX 700", "+OK|")
					c.want("EXISTS "+key, ":1|")
					c.wantReply(fmt.Sprintf(">2|$10|invalidate|*1|$%d|%s|", len(key), key))
					c.want("EXISTS "+key, ":0|")
				}
			})
		})
	}
}

// TestInvalidationFollowsOldValue has a write race with a read, again and again. Whenever the read has got the old value, the client must be told behind it.
func TestInvalidationFollowsOldValue(t *testing.T) {
	nodes := hearing(t, startTogether(t))
	key, far := keyOn(1, 3, "k"), keyOn(2, 3, "far")
	for _, read := range [][]string{{"GET " + key}, {"MGET " + far + " " + key}, {"MULTI", "GET " + far, "GET " + key, "EXEC"}} {
		for _, nd := range nodes {
			c, w := nd.tracker(t, ""), nodes[1].client(t)
			for range 50 {
				w.send(cmd("INCR " + key))
				reply := ""
				for _, line := range read {
					c.send(cmd(line))
				}
				for left := len(read); left > 0; {
					if reply = c.reply(); reply != invalidation(key) {
						left--
					}
				}
				if now := strings.Trim(w.reply(), ":|"); !strings.HasSuffix(reply, "|"+now+"|") {
					c.wantReply(invalidation(key))
				}
			}
		}
	}
}

// TestNoLoopTellsOfOthers has a client with NOLOOP write in vain, or just after another client. Neither may hide what the other one writes.
func TestNoLoopTellsOfOthers(t *testing.T) {
	nodes := hearing(t, startNodes(t, 3, 1))
	key := keyOn(0, 3, "k")
	for _, nd := range nodes[:2] {
		c, other := nd.tracker(t, "NOLOOP"), nd.client(t)
		other.want("SET "+key+" 1", "+OK|")
		c.want("GET "+key, "$1|1|")
		c.want("SETNX "+key+" 2", ":0|")
		c.want("INCR "+key, ":2|")
		other.want("INCR "+key, ":3|")
		c.wantReply(invalidation(key))
	}
}

// TestNoLoopPublishes: what names the writer must not make two messages look like one that was sent twice.
func TestNoLoopPublishes(t *testing.T) {
	nd := hearing(t, startNodes(t, 1, 1))[0]
	c, sub := nd.tracker(t, "NOLOOP"), nd.subscriber(t, "ch")
	for range 2 {
		c.want("PUBLISH ch x", ":1|")
		sub.wantReply(pushed("*", "message", "ch", "x"))
	}
}

// TestOwnWriteIsToldWithItsReply: a library that has got the reply to its write must not find the old value in its cache.
func TestOwnWriteIsToldWithItsReply(t *testing.T) {
	nodes := hearing(t, startNodes(t, 2, 1))
	c := nodes[0].tracker(t, "")
	for owner := range nodes {
		key := keyOn(owner, 2, "k")
		c.want("GET "+key, "_|")
		c.want("SET "+key+" 1", "+OK|")
		c.want("PING", invalidation(key))
		c.wantReply("+PONG|")
	}
}

// TestWaitingReadIsInvalidated: the change that ends the waiting also ends the mark, so the reply must not be kept.
func TestWaitingReadIsInvalidated(t *testing.T) {
	nodes := hearing(t, startNodes(t, 2, 1))
	key := keyOn(1, 2, "s")
	c, w := nodes[0].tracker(t, ""), nodes[1].client(t)
	c.send(cmd("XREAD BLOCK 0 STREAMS " + key + " 0"))
	waitFor(t, "the read to wait", func() bool { n, _ := nodes[1].owner.Waiters.Keys(); return n == 1 })
	w.do("XADD " + key + " 1-1 f v")
	for !strings.HasPrefix(c.reply(), "%1|") {
		t.Log("the client was told before the reply")
	}
	c.wantReply(invalidation(key))
}

// TestLateReplyHoldsUpNoInvalidation has a client wait for a slot that is not served. It is told ahead of that reply, and again behind it.
func TestLateReplyHoldsUpNoInvalidation(t *testing.T) {
	nodes := hearing(t, startNodes(t, 3, 1))
	key, stuck := keyOn(1, 3, "k"), keyOn(2, 3, "stuck")
	c := nodes[0].tracker(t, "")
	c.want("GET "+key, "_|")
	nodes[0].setHold(patience)
	nodes[2].setHold(patience)
	nodes[2].setLease(0)
	c.send(cmd("SET " + stuck + " 1"))
	waitFor(t, "the write to be held", func() bool { return nodes[2].count(stats.Holding) == 1 })
	nodes[1].client(t).want("SET "+key+" 1", "+OK|")
	c.wantReply(invalidation(key))
	nodes[2].setLease(1 << 62)
	c.wantReply("+OK|")
	c.wantReply(invalidation(key))
}

func TestFlushIsToldOnce(t *testing.T) {
	nodes := hearing(t, startNodes(t, 3, 2))
	c, w := nodes[0].tracker(t, ""), nodes[1].client(t)
	for _, flush := range []string{"FLUSHALL", "FLUSHDB", "SWAPDB 0 1"} {
		for i := range 100 {
			key := "k" + flush[:6] + strconv.Itoa(i)
			w.want("SET "+key+" 1", "+OK|")
			c.want("GET "+key, "$1|1|")
		}
		w.want(flush, "+OK|")
		c.wantReply(forgetAll)
		sub := nodes[0].subscriber(t, "x") // it is confirmed behind all that the other nodes have sent
		sub.nc.Close()
		c.want("PING", "+PONG|")
	}
}

func TestTrackingFollowsTheMap(t *testing.T) {
	nodes := hearing(t, startNodes(t, 3, 1))
	moves, stays := keyOn(1, 3, "moves"), keyOn(1, 3, "stays")
	c, all := nodes[0].tracker(t, ""), nodes[0].tracker(t, "BCAST")
	moveTo := func(to ring.Index) {
		change(nodes, func(m *ring.Map) {
			s := &m.Slots[slotOf(moves)]
			s.Primary, s.Next, s.Epoch = to, ring.None, s.Epoch+1
		})
	}
	c.want("MGET "+moves+" "+stays, "*2|_|_|")
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(moves)].Next = 2 })
	c.want("PING", "+PONG|")
	moveTo(2)
	c.wantReply(invalidation(moves))
	all.want("PING", "+PONG|")

	moveTo(1) // as after a failover
	c.wantReply(forgetAll)
	all.wantReply(forgetAll)
}

func TestTrackingWithoutLease(t *testing.T) {
	nodes := hearing(t, startNodes(t, 2, 1))
	key, c := keyOn(1, 2, "k"), nodes[0].tracker(t, "")
	nodes[0].setLease(0)
	c.wantReply(forgetAll)
	c.want("GET "+key, "_|")
	c.wantReply(invalidation(key))
}

func TestTrackingLosesANode(t *testing.T) {
	nodes := hearing(t, startNodes(t, 2, 1))
	c, all := nodes[0].tracker(t, ""), nodes[0].tracker(t, "BCAST")
	nodes[1].Close()
	c.wantReply(forgetAll)
	all.wantReply(forgetAll)
}

// TestTrackedKeysAreBounded lets the node of the client remember few keys, and then their owner. The client must be told of each key that is dropped.
func TestTrackedKeysAreBounded(t *testing.T) {
	const keys, most = 1000, 100
	for bounded := range 2 {
		nodes := hearing(t, startNodes(t, 2, 1))
		set := *nodes[bounded].settings.Load()
		set.TrackedKeys = most
		nodes[bounded].Apply(set)
		c, told := nodes[0].tracker(t, ""), map[string]bool{}
		for i := range keys {
			c.send(cmd("GET {" + keyOn(1, 2, "k") + "}" + strconv.Itoa(i)))
		}
		for replies := 0; replies < keys || len(told) < keys-most; {
			if reply := c.reply(); reply == "_|" {
				replies++
			} else {
				told[reply] = true
			}
		}
		waitFor(t, "the table to be as large as it may", func() bool { return nodes[0].tracking.Counts().Keys == most })
		if marked := nodes[1].tracking.Marked(); bounded == 1 && marked != most {
			t.Errorf("the owner has %d marks, want %d", marked, most)
		}
		c.nc.Close()
		waitFor(t, "all to be forgotten", func() bool {
			return nodes[0].tracking.Counts() == tracking.Counts{} && !nodes[1].news.Wanted(broker.Tracked)
		})
		for now := time.Hour; nodes[1].tracking.Marked() > 0; now += time.Hour {
			if nodes[1].tracking.Tidy(now, nodes[1].Map()); now > 10*time.Hour {
				t.Fatal("the owner keeps its marks")
			}
		}
	}
}

func TestLimitsOfTracking(t *testing.T) {
	nodes := hearing(t, startNodes(t, 1, 1))
	c, long := nodes[0].tracker(t, ""), strings.Repeat("k", tracking.MaxKey+1)
	c.want("GET "+long, "_|")
	c.wantReply(invalidation(long))
	c.want("CLIENT TRACKING OFF", "+OK|")
	c.want("CLIENT TRACKING ON BCAST PREFIX "+long, "-ERR a prefix may have at most 511 bytes|")
	c.want("CLIENT TRACKING ON BCAST"+strings.Repeat(" PREFIX a", tracking.MaxPrefixes+1), "-ERR a client may have at most 1024 prefixes|")
	c.want("CLIENT TRACKING ON BCAST PREFIX "+strings.Repeat("*", tracking.MaxPrefix), "+OK|")
	if got := c.do("track-key k 123456789"); !strings.HasPrefix(got, "-ERR unknown command") {
		t.Errorf("a client has sent a mark: %q", got)
	}
	nodes[0].speak(feature.Broker - 1)
	nodes[0].client(t).want("CLIENT TRACKING ON", "-ERR tracking is possible when all nodes have this version|")
}

// TestTrackingBeginsInMulti: the reads of that transaction have had no marks.
func TestTrackingBeginsInMulti(t *testing.T) {
	c := hearing(t, startNodes(t, 2, 1))[0].client(t)
	c.do("HELLO 3")
	if got := c.multi("CLIENT TRACKING ON", "GET "+keyOn(1, 2, "k")); got != "*2|+OK|_|" {
		t.Fatalf("EXEC: %q", got)
	}
	c.wantReply(forgetAll)
}

func TestRedirectAndClientList(t *testing.T) {
	nodes := hearing(t, startNodes(t, 2, 2))
	key, told, w := keyOn(1, 2, "k"), nodes[0].client(t), nodes[0].client(t)
	id := strings.Trim(told.do("CLIENT ID"), ":|")
	told.do("SUBSCRIBE __redis__:invalidate")
	c := nodes[0].tracker(t, "REDIRECT "+id)
	c.want("GET "+key, "_|")
	for line, parts := range map[string][]string{
		"CLIENT LIST TYPE pubsub": {"id=" + id + " ", " flags=P ", " sub=1 psub=0 ssub=0 ", " redir=-1 "},
		"CLIENT LIST TYPE normal": {" flags=t ", " redir=" + id + " "},
		"INFO":                    {"|tracking_clients:1|", "|tracking_total_keys:1|", "|tracking_total_items:1|", "|pubsub_channels:1|"},
	} {
		for _, part := range parts {
			waitFor(t, line+" to show "+part, func() bool { return strings.Contains(w.do(line), part) })
		}
	}
	w.want("SET "+key+" 1", "+OK|")
	told.wantReply("*3|$7|message|$20|__redis__:invalidate|*1|$" + strconv.Itoa(len(key)) + "|" + key + "|")

	c.want("GET "+key, "$1|1|")
	w.want("CLIENT KILL TYPE pubsub", ":1|")
	waitFor(t, "the target to be gone", func() bool { return nodes[0].news.Names(broker.Tracked) == 1 })
	w.want("SET "+key+" 2", "+OK|")
	c.wantReply(">2|$21|tracking-redir-broken|:" + id + "|")
	if got := c.do("CLIENT INFO"); !strings.Contains(got, " flags=tR ") {
		t.Errorf("CLIENT INFO: %q", got)
	}
}

// FuzzTracking has a client send any options, and then read and write a key. It must get a reply to each command, and leave nothing behind.
func FuzzTracking(f *testing.F) {
	for _, options := range []string{"on", "on BCAST PREFIX [ PREFIX \\ NOLOOP", "on OPTIN REDIRECT 1", "off PREFIX", "on BCAST PREFIX \r\n PREFIX \r"} {
		f.Add(options, "k")
	}
	nd := hearing(f, startNodes(f, 1, 1))[0]
	f.Fuzz(func(t *testing.T, options, key string) {
		c := nd.client(t)
		c.do("HELLO 3")
		c.send(encode(append([]string{"CLIENT", "TRACKING"}, strings.Split(options, " ")...)...), encode("GET", key), encode("SET", key, "1"), encode("DEL", key), cmd("PING"))
		last := ""
		for left := 5; left > 0; {
			if last = c.reply(); last[0] != '>' {
				left--
			}
		}
		if c.nc.Close(); last != "+PONG|" {
			t.Fatalf("the last reply is %q", last)
		}
		waitFor(t, "all to be forgotten", func() bool { return nd.tracking.Counts() == tracking.Counts{} && !nd.news.Wanted(broker.Change) })
	})
}
