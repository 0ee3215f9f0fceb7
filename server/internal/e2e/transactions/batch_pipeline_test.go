package transactions

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// repeatPipeline encodes the commands, repeated the given number of times.
func repeatPipeline(times int, lines ...string) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(nodetest.Cmd(line))
	}
	return strings.Repeat(b.String(), times)
}

// wantTransfers checks the replies to the first n transfers.
func wantTransfers(c *nodetest.Client, n int) {
	c.TB.Helper()
	for i := 1; i <= n; i++ {
		if got, want := c.ExecReply(2), fmt.Sprintf("*2|:%d|:%d|", 100-i, 100+i); got != want {
			c.TB.Errorf("transfer %d has got %q, not %q", i, got, want)
		}
	}
}

// sendPipeline sends raw through node via, and waits until its first request reaches the primary.
func (sc *stalledCluster) sendPipeline(via int, raw string) *nodetest.Client {
	c, l := sc.nodes[via].Client(sc), sc.nodes[0].Loops[0]
	c.Send(raw)
	nodetest.WaitFor(sc, "the pipeline to arrive", func() (arrived bool) {
		nodetest.OnLoop(sc, l, func() { arrived = l.Driver.InFlight() > 1 })
		return arrived
	})
	return c
}

// TestBatchIsOneRequest checks that pipelined transactions on the same slots are forwarded as one request, if
// the protocol level allows it.
func TestBatchIsOneRequest(t *testing.T) {
	for level, requests := range map[int]int64{feature.Batches - 1: 20, feature.Batches: 1} {
		nodes, _ := startProxied(t, layouts[0], [2]string{"from", "to"}, 100*nodetest.Timeout)
		for _, nd := range nodes {
			nd.SetLevel(level)
		}
		nodetest.ChangeMap(nodes, func(*ring.Map) {})
		nodes[0].Client(t).Want("MSET from 100 to 100", "+OK|")
		c := nodes[1].Client(t)
		c.Send(repeatPipeline(20, transferLines...))
		wantTransfers(c, 20)
		var n int64
		nodetest.OnLoop(t, nodes[1].Loops[0], func() { n = nodes[1].Loops[0].Stats.Count[stats.Forwarded] })
		if n != requests {
			t.Errorf("at level %d, %d requests were forwarded", level, n)
		}
	}
}

// TestBatchAppliesOnce kills the primary before it replies. Replicated or not, each member must apply once, in
// order.
func TestBatchAppliesOnce(t *testing.T) {
	for _, frames := range []int{4, 5} { // as in TestGroupCommitIsOneTransaction
		for via := 1; via < 3; via++ {
			j := startStalled(t, func(*stalledCluster) {})
			c := j.sendPipeline(via, repeatPipeline(10, transferLines...)+nodetest.Cmd("GET to"))
			j.proxies[0].dropAcksAfter(3)
			j.proxies[0].allow(frames)
			j.first.WantReply(":0|")
			nodetest.WaitFor(t, "the group commit to be sent", func() bool { return j.proxies[0].passed() == frames && j.proxies[1].passed() >= 5 })
			killFirst(j.nodes, j.proxies, layouts[0], [2]string{"from", "to"})
			wantTransfers(c, 10)
			c.WantReply("$3|110|")
		}
	}
}

// TestLongRepliesInBatch checks that a batch ends before a long reply, so that a failover loses no reply.
func TestLongRepliesInBatch(t *testing.T) {
	long := strings.Repeat("x", 2<<20)
	for _, dies := range []bool{false, true} {
		j := startStalled(t, func(*stalledCluster) {})
		j.proxies[0].allow(-1)
		j.first.WantReply(":0|")
		j.first.Want("SET {from}long "+long, "+OK|")
		c := j.nodes[1].Client(t)
		before := [2]int{j.proxies[0].passed(), j.proxies[1].passed()}
		if dies {
			j.proxies[0].dropAcksAfter(before[0])
		}
		c.Send(repeatPipeline(2, transferLines...) + repeatPipeline(2, "MULTI", "GET {from}long", "INCR to", "EXEC"))
		if dies {
			nodetest.WaitFor(t, "the prepare records to be sent", func() bool { return j.proxies[0].passed() >= before[0]+2 && j.proxies[1].passed() >= before[1]+2 })
			killFirst(j.nodes, j.proxies, layouts[0], [2]string{"from", "to"})
		}
		wantTransfers(c, 2)
		for i := 103; i <= 104; i++ {
			want := fmt.Sprintf("*2|$%d|%s|:%d|", len(long), long, i)
			if got := c.ExecReply(2); got != want {
				t.Errorf("dies=%v: reply %d has %d bytes that end with %q", dies, i, len(got), got[max(0, len(got)-40):])
			}
		}
	}
}

// TestBatchLosesSlot moves a slot while a batch is queued for it.
func TestBatchLosesSlot(t *testing.T) {
	for via := range 3 {
		j := startStalled(t, func(*stalledCluster) {})
		c := j.sendPipeline(via, repeatPipeline(10, transferLines...))
		nodetest.WaitFor(t, "the other replica to have its prepare record", func() bool { return j.proxies[1].passed() == 2 })
		nodetest.ChangeMap([]*nodetest.Node{j.nodes[2], j.nodes[1], j.nodes[0]}, func(m *ring.Map) {
			m.Slots[nodetest.SlotOf("to")] = ring.Slot{Primary: 2, Next: ring.None, Epoch: m.Epoch}
		})
		j.proxies[0].allow(-1)
		wantTransfers(c, 10)
	}
}

// TestWatchWithBatch checks that a watched transaction is not batched unchecked with the write before it.
func TestWatchWithBatch(t *testing.T) {
	nodes, _ := startProxied(t, layouts[0], [2]string{"from", "to"}, 100*nodetest.Timeout)
	for _, nd := range nodes {
		c := nd.Client(t)
		c.Want("MSET from 100 to 100", "+OK|")
		c.Want("WATCH to", "+OK|")
		c.Send(nodetest.Cmd("COPY from to REPLACE") + repeatPipeline(1, transferLines...))
		c.WantReply(":1|")
		if got := c.ExecReply(2); got != "*-1|" {
			t.Errorf("EXEC has got %q", got)
		}
	}
}

// TestBatchOfHalfClosedClient checks that the members of a declined batch still run after the client's EOF.
func TestBatchOfHalfClosedClient(t *testing.T) {
	c, primary, _, keys := startWithFakePrimary(t)
	pop := "LMPOP 2 " + keys + " LEFT"
	c.Send(repeatPipeline(2, pop))
	h, _ := readBatch(primary)
	c.Conn.(*net.TCPConn).CloseWrite()
	c.Silent() // let the node see the EOF
	primary.SendReply(h.ID, "*0\r\n")
	for range 2 {
		primary.SendReply(primary.Expect(pop).ID, "*-1\r\n")
		c.WantReply("*-1|")
	}
	c.WantClosed()
}

// startWithFakePrimary returns a client, and two keys in different slots of a fake node.
func startWithFakePrimary(t *testing.T) (_ *nodetest.Client, _ *nodetest.PeerConn, _ <-chan *nodetest.PeerConn, keys string) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	primary := nodetest.AwaitPeer(t, nd, links, nodes[1])
	from, to := nodetest.KeyOn(1, 2, "from"), nodetest.KeyOn(1, 2, "to")
	nodetest.ChangeMap(nodes[:1], func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(to), 1, 0) })
	c := nd.Client(t)
	c.Want("PING", "+PONG|") // the next command sees the new map
	return c, primary, links, from + " " + to
}

func readBatch(primary *nodetest.PeerConn) (bus.Header, string) {
	primary.TB.Helper()
	h, raw := primary.ReadRequest()
	if !strings.Contains(raw, "exec-batch") {
		primary.TB.Fatalf("%q is no batch", raw)
	}
	return h, raw
}

// TestBatchIsResentUnchanged checks that a retry has the same ID and bytes, although more commands have arrived.
func TestBatchIsResentUnchanged(t *testing.T) {
	c, primary, links, keys := startWithFakePrimary(t)
	c.Send(repeatPipeline(1, "SMOVE "+keys+" a", "SMOVE "+keys+" b"))
	_, first := readBatch(primary)
	id := primary.LastID
	c.Send(nodetest.Cmd("SMOVE " + keys + " c"))
	primary.Conn.Close()
	primary = nodetest.AcceptPeer(t, links)
	h, again := readBatch(primary)
	if again != first || primary.LastID != id || h.Flags&bus.FlagRetry == 0 {
		t.Errorf("the retry is %q, with the ID %v and flags %#x", again, primary.LastID, h.Flags)
	}
	primary.SendReply(h.ID, "*1\r\n:1\r\n")
	c.WantReply(":1|")
	if primary.Expect("SMOVE " + keys + " b"); primary.LastID.Number == id.Number {
		t.Error("a member that was cut has the ID of its batch")
	}
}

// TestBatchFollowsHeldWrite checks that no batch of pushes leaves while an earlier write waits on its primary.
func TestBatchFollowsHeldWrite(t *testing.T) {
	j := startStalled(t, func(*stalledCluster) {})
	lists := []string{nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(0, 3, "b")}
	c := j.nodes[1].Client(t)
	c.Send(nodetest.Cmd("SET from job") + repeatPipeline(20, "RPUSH "+lists[0]+" from", "RPUSH "+lists[1]+" from"))
	nodetest.WaitFor(t, "the pushes to wait", func() bool { return j.nodes[1].Count(stats.Backlogged) == 40 })
	j.nodes[1].Client(t).Want("LLEN "+lists[0], ":0|")
	if n := j.nodes[1].Count(stats.SentBatches); n != 0 {
		t.Errorf("%d batches have left", n)
	}
	j.proxies[0].allow(-1)
	c.WantReply("+OK|")
	for i := range 40 {
		c.WantReply(fmt.Sprintf(":%d|", 1+i/2))
	}
	nodetest.WaitFor(t, "a batch to be counted", func() bool { return j.nodes[1].Count(stats.SentBatches) > 0 })
}

// TestBatchServesWaiters checks that a blocked client gets a pushed element before a later member can remove
// it.
func TestBatchServesWaiters(t *testing.T) {
	nodetest.Raced(t)
	nodes, _ := startProxied(t, layouts[0], [2]string{"from", "to"}, 100*nodetest.Timeout)
	push := []string{"MULTI", "INCR from", "RPUSH {to}l x", "EXEC"}
	for _, lines := range [][]string{
		{"LMOVE {from}l {to}l LEFT RIGHT", "LMOVE {to}l {from}l LEFT RIGHT"},
		append(push, "MULTI", "INCR from", "DEL {to}l", "EXEC"),
		append(push, "MULTI", "INCR from", "INCR to", "EXEC", "LMPOP 2 {to}l {from}l LEFT"),
	} {
		for _, nd := range nodes[:2] {
			c, waiter := nd.Client(t), nodes[2].Client(t)
			c.Do("RPUSH {from}l x")
			waiter.Block(t, nodes[0], 1, "BLPOP {to}l 0")
			c.Send(repeatPipeline(1, lines...))
			for range lines {
				c.Reply()
			}
			waiter.WantReply("*2|$5|{to}l|$1|x|")
		}
	}
}

// TestPushesStayInBatch checks that a pipeline that only pushes is one request, even if a worker is blocked.
func TestPushesStayInBatch(t *testing.T) {
	nodes, _ := startProxied(t, layouts[0], [2]string{"from", "to"}, 100*nodetest.Timeout)
	c := nodes[1].Client(t)
	nodes[0].Client(t).Block(t, nodes[0], 1, "BRPOP to 0")
	c.Send(repeatPipeline(20, "MULTI", "INCR from", "LPUSH to job", "EXEC"))
	for range 20 {
		c.ExecReply(2)
	}
	if n := nodes[1].Count(stats.Forwarded); n != 1 {
		t.Errorf("%d requests were forwarded", n)
	}
}

// TestBatchWithLostReply checks that all members report an unknown outcome, since some may not have run.
func TestBatchWithLostReply(t *testing.T) {
	c, primary, _, keys := startWithFakePrimary(t)
	c.Send(repeatPipeline(2, "SMOVE "+keys+" a"))
	h, _ := readBatch(primary)
	primary.SendReply(h.ID, "-"+request.ErrLostReply+"\r\n")
	for range 2 {
		c.WantReply("-" + request.ErrLostWrite + "|")
	}
}

// randomPipeline returns random commands, mostly writes to two slots.
func randomPipeline(rng *rand.Rand) (lines []string) {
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
	unusual := func() string {
		return pick("SELECT 1", "SELECT 0", "PING", "NOSUCH", "INCR", "WATCH "+key("to"), "UNWATCH", "MULTI", "DISCARD", "EXEC", "INCR far", "MGET {from}a {to}a",
			"DEL {from}a {to}a", "MSET {from}b 1 {to}b 2", "EVAL return(redis.call('TYPE',KEYS[2])) 2 {from}a {to}a", "PUBLISH c m", "RENAME {from}a", one("from"))
	}
	for range 1 + rng.IntN(30) {
		switch rng.IntN(8) {
		case 0:
			lines = append(lines, unusual())
		case 1:
			lines = append(lines, "MULTI", one("from"), unusual(), one("to"), "EXEC")
		case 2, 3, 4:
			lines = append(lines, write())
		default:
			lines = append(lines, "MULTI", one("from"), pick(write(), one("to")), one("to"), "EXEC")
		}
	}
	return append(lines, "DISCARD", "UNWATCH", "SELECT 0")
}

// TestBatchesChangeNoReply compares random pipelines with the same commands sent singly, including rejected
// writes.
func TestBatchesChangeNoReply(t *testing.T) {
	nodetest.SkipHeavy(t)
	full, lacking := nodetest.DefaultSettings(), nodetest.DefaultSettings()
	full.MaxMemory, full.Policy = 1, "noeviction"
	lacking.MinReplicas = 2
	var clusters [2][]*nodetest.Node
	for i := range clusters {
		clusters[i], _ = startProxied(t, layouts[0], [2]string{"from", "to"}, 100*nodetest.Timeout)
	}
	sixth := testenv.Iterations(25, 8)
	for seed := range 6 * sixth {
		rng := rand.New(rand.NewPCG(uint64(seed), 0))
		var clients [2]*nodetest.Client
		for i, nodes := range clusters {
			for _, nd := range nodes {
				switch seed {
				case 4 * sixth:
					nd.Apply(full)
				case 5 * sixth:
					nd.Apply(lacking)
				}
			}
			if clients[i] = nodes[seed%3].Client(t); seed%2 == 0 {
				clients[i].Do("HELLO 3")
			}
		}
		lines := randomPipeline(rng)
		clients[0].Send(repeatPipeline(1, lines...))
		for i, line := range lines {
			if got, want := clients[0].Reply(), clients[1].Do(line); got != want {
				t.Fatalf("seed %d: got %q, not %q, after\n%s", seed, got, want, strings.Join(lines[:i+1], "\n"))
			}
		}
	}
}
