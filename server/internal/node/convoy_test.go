package node

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// atOnce is a pipeline that has some commands so many times.
func atOnce(times int, lines ...string) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(cmd(line))
	}
	return strings.Repeat(b.String(), times)
}

// execReply reads the replies to a transaction of so many commands, and returns the last.
func (c *tclient) execReply(commands int) string {
	c.tb.Helper()
	c.wantReply("+OK|")
	for range commands {
		c.wantReply("+QUEUED|")
	}
	return c.reply()
}

// wantTransfers reads the replies to the first transfers.
func (c *tclient) wantTransfers(n int) {
	c.tb.Helper()
	for i := 1; i <= n; i++ {
		if got, want := c.execReply(2), fmt.Sprintf("*2|:%d|:%d|", 100-i, 100+i); got != want {
			c.tb.Errorf("transfer %d has got %q, not %q", i, got, want)
		}
	}
}

// sendInJam has a client of a node send a pipeline, and waits until the owner has the first of it.
func (j *jam) sendInJam(via int, raw string) *tclient {
	c, l := j.nodes[via].client(j), j.nodes[0].loops[0]
	c.send(raw)
	waitFor(j, "the pipeline to arrive", func() (arrived bool) {
		onLoop(j, l, func() { arrived = l.txns.UnderWay() > 1 })
		return arrived
	})
	return c
}

// TestConvoyIsOneRequest: transactions of a pipeline that have the same slots are passed on together, unless a node is too old for that.
func TestConvoyIsOneRequest(t *testing.T) {
	for level, requests := range map[int]int64{8: 20, 9: 1} {
		nodes, _ := startCut(t, layouts[0], [2]string{"from", "to"}, 100*patience)
		for _, nd := range nodes {
			nd.speak(level)
		}
		change(nodes, func(*ring.Map) {})
		nodes[0].client(t).want("MSET from 100 to 100", "+OK|")
		c := nodes[1].client(t)
		c.send(atOnce(20, transferLines...))
		c.wantTransfers(20)
		var n int64
		onLoop(t, nodes[1].loops[0], func() { n = nodes[1].loops[0].usage.Count[stats.Forwarded] })
		if n != requests {
			t.Errorf("at level %d, %d requests were passed on", level, n)
		}
	}
}

// TestConvoyIsDoneOnce: the owner dies before it answers. Whether the replicas have the convoy or not, each member is done once, and in its order.
func TestConvoyIsDoneOnce(t *testing.T) {
	for _, frames := range []int{4, 5} { // as in TestBatchIsOneTransaction
		for via := 1; via < 3; via++ {
			j := startJam(t, func(*jam) {})
			c := j.sendInJam(via, atOnce(10, transferLines...)+cmd("GET to"))
			j.cutters[0].deafAfter(3)
			j.cutters[0].allow(frames)
			j.first.wantReply(":0|")
			waitFor(t, "the batch to leave", func() bool { return j.cutters[0].passed() == frames && j.cutters[1].passed() >= 5 })
			killFirst(j.nodes, j.cutters, layouts[0], [2]string{"from", "to"})
			c.wantTransfers(10)
			c.wantReply("$3|110|")
		}
	}
}

// TestLongRepliesInConvoy: the owner stops when the replies are long. If it dies then, only a member whose own reply was too long loses it.
func TestLongRepliesInConvoy(t *testing.T) {
	long := strings.Repeat("x", 2<<20)
	for _, dies := range []bool{false, true} {
		j := startJam(t, func(*jam) {})
		j.cutters[0].allow(-1)
		j.first.wantReply(":0|")
		j.first.want("SET {from}long "+long, "+OK|")
		c := j.nodes[1].client(t)
		before := [2]int{j.cutters[0].passed(), j.cutters[1].passed()}
		if dies {
			j.cutters[0].deafAfter(before[0])
		}
		c.send(atOnce(2, transferLines...) + atOnce(2, "MULTI", "GET {from}long", "INCR to", "EXEC"))
		if dies {
			waitFor(t, "the parts to leave", func() bool { return j.cutters[0].passed() >= before[0]+2 && j.cutters[1].passed() >= before[1]+2 })
			killFirst(j.nodes, j.cutters, layouts[0], [2]string{"from", "to"})
		}
		c.wantTransfers(2)
		for i := 103; i <= 104; i++ {
			want := fmt.Sprintf("*2|$%d|%s|:%d|", len(long), long, i)
			if dies && i == 103 {
				want = "-" + request.ErrLostReply + "|"
			}
			if got := c.execReply(2); got != want {
				t.Errorf("dies=%v: reply %d has %d bytes that end with %q", dies, i, len(got), got[max(0, len(got)-40):])
			}
		}
	}
}

// TestConvoyLosesSlot: a slot gets another primary while a convoy waits for its batch.
func TestConvoyLosesSlot(t *testing.T) {
	slowUnderRace(t)
	for via := range 3 {
		j := startJam(t, func(*jam) {})
		c := j.sendInJam(via, atOnce(10, transferLines...))
		waitFor(t, "the other replica to have its part", func() bool { return j.cutters[1].passed() == 2 })
		change([]*testNode{j.nodes[2], j.nodes[1], j.nodes[0]}, func(m *ring.Map) {
			m.Slots[slotOf("to")] = ring.Slot{Primary: 2, Next: ring.None, Epoch: m.Epoch}
		})
		j.cutters[0].allow(-1)
		c.wantTransfers(10)
	}
}

// TestWatchOutlastsConvoy: a client watches a key. Its next transaction must not follow another write unchecked.
func TestWatchOutlastsConvoy(t *testing.T) {
	nodes, _ := startCut(t, layouts[0], [2]string{"from", "to"}, 100*patience)
	for _, nd := range nodes {
		c := nd.client(t)
		c.want("MSET from 100 to 100", "+OK|")
		c.want("WATCH to", "+OK|")
		c.send(cmd("COPY from to REPLACE") + atOnce(1, transferLines...))
		c.wantReply(":1|")
		if got := c.execReply(2); got != "*-1|" {
			t.Errorf("EXEC has got %q", got)
		}
	}
}

// TestConvoyOfShutClient: a client has sent all, and waits for the replies. Its convoy comes back unrun, because it was held at the owner for a moment.
func TestConvoyOfShutClient(t *testing.T) {
	j := startJam(t, func(j *jam) { j.first.want("RPUSH {from}l a b c", ":3|") })
	held := func(n int64) {
		waitFor(t, "the owner to hold a request", func() bool { return j.nodes[0].count(stats.Held) >= n })
	}
	before, c := j.nodes[0].count(stats.Held), j.nodes[1].client(t)
	j.nodes[1].client(t).send(cmd("GET from"))
	held(before + 1)
	c.send(atOnce(3, "LMPOP 2 {from}l {to}l LEFT"))
	held(before + 2)
	c.nc.(*net.TCPConn).CloseWrite()
	c.silent() // its node sees the end meanwhile
	j.cutters[0].allow(-1)
	for _, element := range []string{"a", "b", "c"} {
		c.wantReply("*2|$7|{from}l|*1|$1|" + element + "|")
	}
	c.wantEnd()
}

// TestConvoyLeavesWaitersTheirTurn: a member pushes what a client waits for. That client is served before a later member can take the element away.
func TestConvoyLeavesWaitersTheirTurn(t *testing.T) {
	nodes, _ := startCut(t, layouts[0], [2]string{"from", "to"}, 100*patience)
	push := []string{"MULTI", "INCR from", "RPUSH {to}l x", "EXEC"}
	for _, lines := range [][]string{
		{"LMOVE {from}l {to}l LEFT RIGHT", "LMOVE {to}l {from}l LEFT RIGHT"},
		append(push, "MULTI", "INCR from", "DEL {to}l", "EXEC"),
		append(push, "MULTI", "INCR from", "INCR to", "EXEC", "LMPOP 2 {to}l {from}l LEFT"),
	} {
		for _, nd := range nodes[:2] {
			c, waiter := nd.client(t), nodes[2].client(t)
			c.do("RPUSH {from}l x")
			waiter.block(t, nodes[0], 1, "BLPOP {to}l 0")
			c.send(atOnce(1, lines...))
			for range lines {
				c.reply()
			}
			waiter.wantReply("*2|$5|{to}l|$1|x|")
		}
	}
}

// TestPushesStayInConvoy: a pipeline that only fills a queue is one request, even if a worker waits.
func TestPushesStayInConvoy(t *testing.T) {
	nodes, _ := startCut(t, layouts[0], [2]string{"from", "to"}, 100*patience)
	c := nodes[1].client(t)
	nodes[0].client(t).block(t, nodes[0], 1, "BRPOP to 0")
	c.send(atOnce(20, "MULTI", "INCR from", "LPUSH to job", "EXEC"))
	for range 20 {
		c.execReply(2)
	}
	if n := nodes[1].count(stats.Forwarded); n != 1 {
		t.Errorf("%d requests were passed on", n)
	}
}

// TestConvoyWithoutItsReply: the owner knows only that it has answered a convoy. Some members may not have run, so none is told that it has been done.
func TestConvoyWithoutItsReply(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	owner := awaitLink(t, nd, links, nodes[1])
	from, to := keyOn(1, 2, "from"), keyOn(1, 2, "to")
	change(nodes[:1], func(m *ring.Map) { giveCopy(m, slotOf(to), 1, 0) })
	c := nd.client(t)
	c.send(atOnce(2, "SMOVE "+from+" "+to+" a"))
	h, _ := owner.request()
	owner.answer(h.ID, "-"+request.ErrLostReply+"\r\n")
	for range 2 {
		c.wantReply("-" + request.ErrLostWrite + "|")
	}
}

// convoyLines is a random pipeline, mostly of writes in the slots of two keys.
func convoyLines(rng *rand.Rand) (lines []string) {
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	key := func(tag string) string { return "{" + tag + "}" + pick("a", "b") }
	write := func() string {
		a, b := key("from"), key("to")
		if rng.IntN(2) == 0 {
			a, b = b, a
		}
		return strings.NewReplacer("A!", a, "B!", b).Replace(pick("RENAME A! B!", "COPY A! B!", "LMOVE A! B! LEFT RIGHT", "SMOVE A! B! 1", "MSETNX A! 1 B! 2", "LMPOP 2 A! B! LEFT"))
	}
	one := func(tag string) string {
		return strings.ReplaceAll(pick("INCR K!", "RPUSH K! x", "SADD K! 1", "DEL K!", "GET K!", "LRANGE K! 0 -1", "TYPE K!", "HGETALL K!"), "K!", key(tag))
	}
	odd := func() string {
		return pick("SELECT 1", "SELECT 0", "PING", "NOSUCH", "INCR", "WATCH "+key("to"), "UNWATCH", "MULTI", "DISCARD", "EXEC", "INCR far", "MGET {from}a {to}a",
			"DEL {from}a {to}a", "MSET {from}b 1 {to}b 2", "EVAL return(redis.call('TYPE',KEYS[2])) 2 {from}a {to}a", "PUBLISH c m", "RENAME {from}a", one("from"))
	}
	for range 1 + rng.IntN(30) {
		switch rng.IntN(8) {
		case 0:
			lines = append(lines, odd())
		case 1:
			lines = append(lines, "MULTI", one("from"), odd(), one("to"), "EXEC")
		case 2, 3, 4:
			lines = append(lines, write())
		default:
			lines = append(lines, "MULTI", one("from"), pick(write(), one("to")), one("to"), "EXEC")
		}
	}
	return append(lines, "DISCARD", "UNWATCH", "SELECT 0")
}

// TestConvoysChangeNoReply: random pipelines get the replies that their commands get one by one, also when writes are refused.
func TestConvoysChangeNoReply(t *testing.T) {
	heavy(t)
	full, lacking := testSettings, testSettings
	full.MaxMemory, full.Policy = 1, "noeviction"
	lacking.MinReplicas = 2
	var clusters [2][]*testNode
	for i := range clusters {
		clusters[i], _ = startCut(t, layouts[0], [2]string{"from", "to"}, 100*patience)
	}
	sixth := testenv.Often(25, 8)
	for seed := range 6 * sixth {
		rng := rand.New(rand.NewPCG(uint64(seed), 0))
		var clients [2]*tclient
		for i, nodes := range clusters {
			for _, nd := range nodes {
				switch seed {
				case 4 * sixth:
					nd.Apply(full)
				case 5 * sixth:
					nd.Apply(lacking)
				}
			}
			if clients[i] = nodes[seed%3].client(t); seed%2 == 0 {
				clients[i].do("HELLO 3")
			}
		}
		lines := convoyLines(rng)
		clients[0].send(atOnce(1, lines...))
		for i, line := range lines {
			if got, want := clients[0].reply(), clients[1].do(line); got != want {
				t.Fatalf("seed %d: got %q, not %q, after\n%s", seed, got, want, strings.Join(lines[:i+1], "\n"))
			}
		}
	}
}

// FuzzConvoy gives the owner of two slots a convoy of any bytes. It gets one reply.
func FuzzConvoy(f *testing.F) {
	for _, seed := range []string{"", "x", "*1\r\n", cmd("RENAME from to"), atOnce(3, "COPY from to", "INCR far"), cmd("EXEC"), cmd("exec-convoy from to x"), cmd("BLPOP from to 0")} {
		f.Add([]byte(seed))
	}
	nodes, _ := startCut(f, layouts[0], [2]string{"from", "to"}, 100*patience)
	var number uint64
	f.Fuzz(func(t *testing.T, members []byte) {
		number++
		id := writeid.ID{Origin: 7, Number: number, Low: number}.Append(nil)
		in := nodes[1].dialAs(t, nodes[0])
		in.nc.Write([]byte(frame(bus.Header{ID: 1, Type: bus.FrameRequest, Flags: bus.FlagNumbered, Hops: 1, Epoch: 1}, string(id)+encode("exec-convoy", "from", "to", string(members)))))
		_, reply := in.answered()
		if n, rest, err := countReplies([]byte(reply)); n != 1 || len(rest) > 0 || err != nil || reply[0] != '*' {
			t.Errorf("%q is not one array", reply)
		}
		nodes[0].client(t).want("EXISTS far", ":0|")
	})
}
