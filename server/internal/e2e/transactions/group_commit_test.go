package transactions

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// stalledCluster has "from" and "to" on node 0, locked by a transaction that waits for a replica. Later requests queue
// up, and form one group commit.
type stalledCluster struct {
	*testing.T
	nodes   []*nodetest.Node
	proxies [2]*streamProxy
	first   *nodetest.Client
}

func startStalled(t *testing.T, before func(j *stalledCluster)) *stalledCluster {
	return startStalledWithTimeout(t, 100*nodetest.Timeout, before)
}

func startStalledWithTimeout(t *testing.T, timeout time.Duration, before func(j *stalledCluster)) *stalledCluster {
	j := &stalledCluster{T: t}
	j.nodes, j.proxies = startProxied(t, layouts[0], [2]string{"from", "to"}, timeout)
	j.first = j.nodes[0].Client(t)
	j.first.Want("MSET from 100 to 100", "+OK|")
	before(j)
	j.proxies[0].allow(0)
	j.proxies[1].allow(-1)
	j.first.Send(nodetest.Cmd("MSETNX from 1 to 1"))
	nodetest.WaitFor(t, "the first transaction to wait", j.proxies[0].isCut)
	return j
}

// queue sends a write, and waits until the primary has it. It reads all replies but the last.
func (sc *stalledCluster) queue(c *nodetest.Client, lines ...string) *nodetest.Client {
	underWay := func() (n int) {
		nodetest.OnLoop(sc, sc.nodes[0].Loops[0], func() { n = sc.nodes[0].Loops[0].Driver.InFlight() })
		return n
	}
	before := underWay()
	for _, line := range lines {
		c.Send(nodetest.Cmd(line))
	}
	for range lines[1:] {
		c.Reply()
	}
	nodetest.WaitFor(sc, "the request to arrive", func() bool { return underWay() > before })
	return c
}

// A member of a group commit that spans nodes must get the group's time.
func TestGroupCommitResolvesTTL(t *testing.T) {
	j := startStalled(t, func(*stalledCluster) {})
	far := nodetest.KeyOn(1, len(j.nodes), "far")
	var clients []*nodetest.Client
	for range 3 {
		clients = append(clients, j.queue(j.nodes[0].Client(t), "MSETEX 2 from 1 "+far+" 1 EX 100000"))
	}
	j.proxies[0].allow(-1)
	j.first.WantReply(":0|")
	for _, c := range clients {
		c.WantReply(":1|")
	}
	j.first.Want("EXISTS from "+far, ":2|")
	j.first.Want("PEXPIRETIME from", j.first.Do("PEXPIRETIME "+far))
}

var transferLines = []string{"MULTI", "DECR from", "INCR to", "EXEC"}

// sendBatch queues six transfers as one group commit. One replica gets that many frames, and acknowledges none of it.
func sendBatch(t *testing.T, frames int) (j *stalledCluster, clients []*nodetest.Client) {
	j = startStalled(t, func(*stalledCluster) {})
	for i := range 6 {
		lines := [][]string{transferLines, {"EVAL " + moveScript + " 2 from to"}}[i%2]
		clients = append(clients, j.queue(j.nodes[1+i%2].Client(t), lines...))
	}
	j.proxies[0].dropAcksAfter(3)
	j.proxies[0].allow(frames)
	j.first.WantReply(":0|")
	nodetest.WaitFor(t, "the group commit to be sent", func() bool {
		return j.proxies[0].passed() == frames && j.proxies[1].passed() >= 5
	})
	return j, clients
}

// wasLong reports whether a script has exceeded its time budget on the primary.
func (sc *stalledCluster) wasLong(source string) bool {
	s, err := sc.nodes[0].Executor.Scripts.Compile([]byte(source))
	return err == nil && s.IsLong()
}

// TestGroupCommitIsOneTransaction checks that requests queued for the same slots share one round trip to the replicas.
// If the primary dies before it replies, each must apply once.
func TestGroupCommitIsOneTransaction(t *testing.T) {
	nodetest.Raced(t)
	for _, frames := range []int{4, 5} { // three for the first transaction, then the group's ID and its prepare record
		j, clients := sendBatch(t, frames)
		// on a busy machine a script can be too slow for the group
		for try := 0; try < 20 && j.wasLong(moveScript); try++ {
			j, clients = sendBatch(t, frames)
		}
		killFirst(j.nodes, j.proxies, layouts[0], [2]string{"from", "to"})
		seen := map[string]bool{}
		for i, c := range clients {
			reply := c.Reply()
			seen[reply[len(reply)-5:]] = true
			if want := fmt.Sprintf(":%d|", 101+i); frames == 5 && !strings.HasSuffix(reply, want) {
				t.Errorf("client %d has got %q, and the batch had %q for it", i, reply, want)
			}
		}
		if len(seen) != len(clients) {
			t.Errorf("%d frames: the replies end with %v", frames, seen)
		}
		j.nodes[2].Client(t).Want("MGET from to", "*2|$2|94|$3|106|")
	}
}

// TestWatchInGroupCommit has an earlier request of the same group change a watched key.
func TestWatchInGroupCommit(t *testing.T) {
	var watchers [3]*nodetest.Client
	j := startStalled(t, func(j *stalledCluster) {
		for i, key := range []string{"to", "to", "{to}other"} {
			watchers[i] = j.nodes[i].Client(t)
			watchers[i].Want("WATCH "+key, "+OK|")
		}
	})
	for _, c := range watchers {
		j.queue(c, transferLines...)
	}
	j.proxies[0].allow(-1)
	for i, reply := range []string{"*2|:99|:101|", "*-1|", "*2|:98|:102|"} {
		watchers[i].WantReply(reply)
	}
}

// TestScriptLeavesGroupCommit has scripts use an undeclared key, before and after writing. The others must succeed.
func TestScriptLeavesGroupCommit(t *testing.T) {
	j := startStalled(t, func(*stalledCluster) {})
	var clients []*nodetest.Client
	for i, lines := range [][]string{
		transferLines,
		{"EVAL redis.call('INCR','far');" + moveScript + " 2 from to"},
		transferLines,
		{"EVAL redis.call('INCR',KEYS[2]);redis.call('INCR','far');return(redis.call('DECR',KEYS[1])) 2 from to"},
		transferLines,
	} {
		clients = append(clients, j.queue(j.nodes[i%3].Client(t), lines...))
	}
	j.proxies[0].allow(-1)
	for i, c := range clients {
		if reply := c.Reply(); reply[0] == '-' {
			t.Errorf("client %d: %s", i, reply)
		}
	}
	j.nodes[2].Client(t).Want("MGET from to far", "*3|$2|95|$3|105|$1|2|")
}

// TestLongRepliesInGroupCommit checks that a group ends once its replies are long, and the rest runs in the next.
func TestLongRepliesInGroupCommit(t *testing.T) {
	long := strings.Repeat("x", 300<<10)
	j := startStalled(t, func(j *stalledCluster) { j.first.Want("SET {from}long "+long, "+OK|") })
	var clients []*nodetest.Client
	for i := range 5 {
		clients = append(clients, j.queue(j.nodes[i%3].Client(t), "MULTI", "GET {from}long", "INCR to", "EXEC"))
	}
	j.proxies[0].allow(-1)
	for i, c := range clients {
		if reply, want := c.Reply(), fmt.Sprintf("*2|$%d|%s|:%d|", len(long), long, 101+i); reply != want {
			t.Errorf("client %d has got %d bytes that end with %q", i, len(reply), reply[max(0, len(reply)-20):])
		}
	}
}

// TestGroupCommitLosesSlot moves a slot while requests are queued for it.
func TestGroupCommitLosesSlot(t *testing.T) {
	j := startStalled(t, func(*stalledCluster) {})
	var clients []*nodetest.Client
	for i := range 3 {
		clients = append(clients, j.queue(j.nodes[i].Client(t), transferLines...))
	}
	nodetest.WaitFor(t, "the other replica to have its prepare record", func() bool { return j.proxies[1].passed() == 2 })
	successorFirst := []*nodetest.Node{j.nodes[2], j.nodes[1], j.nodes[0]} // node 0 asks the successor only once
	nodetest.ChangeMap(successorFirst, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf("to")] = ring.Slot{Primary: 2, Next: ring.None, Epoch: m.Epoch}
	})
	j.proxies[0].allow(-1)
	for _, c := range clients {
		c.Reply()
	}
	j.nodes[1].Client(t).Want("MGET from to", "*2|$2|97|$3|103|")
}

// TestGroupCommitsDoNotStarveOthers pushes and pops on slots that group commits keep busy, without ticks or timeouts.
func TestGroupCommitsDoNotStarveOthers(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	from, to := nodetest.KeyOn(0, 3, "from"), nodetest.KeyOn(0, 3, "to")
	over := make(chan struct{})
	var busy sync.WaitGroup
	for i := range 6 {
		c := nodes[i%3].Client(t)
		busy.Go(func() {
			for {
				select {
				case <-over:
					return
				default:
					c.Multi("INCR {"+from+"}n", "INCR {"+to+"}n")
				}
			}
		})
	}
	pusher, mover := nodes[0].Client(t), nodes[1].Client(t)
	for i := range 50 {
		mover.Send(nodetest.Cmd("BLMOVE " + from + " " + to + " LEFT RIGHT 0"))
		pusher.Want(fmt.Sprintf("RPUSH %s %02d", from, i), ":1|")
		mover.WantReply(fmt.Sprintf("$2|%02d|", i))
	}
	close(over)
	busy.Wait()
}

// TestWaiterGetsReplicas adds a replica while a two-slot BLMOVE is blocked. It must then run as a transaction, not
// inline.
func TestWaiterGetsReplicas(t *testing.T) {
	nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].Replicate, nodes[1].Replicate = true, true })
	from, to := nodetest.KeyOn(0, 2, "from"), nodetest.KeyOn(0, 2, "to")
	c := nodes[1].Client(t)
	c.Send(nodetest.Cmd("BLMOVE " + from + " " + to + " LEFT RIGHT 0"))
	nodetest.WaitForWaiters(t, nodes[0], 1)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(to), 0, 1) })
	nodetest.WaitFor(t, "a passive waiter to replace it", func() bool { return nodes[0].Count(stats.Served) > 1 })
	nodes[0].Client(t).Want("RPUSH "+from+" a", ":1|")
	c.WantReply("$1|a|")
}

// TestGroupCommitBehindScript has one request need a slot that a script holds. It must get BUSY, and not delay the
// other.
func TestGroupCommitBehindScript(t *testing.T) {
	nodetest.SkipHeavy(t)
	// slots are locked in order, so waiting for the lowest holds no other
	held := keyIn(0, min(nodetest.SlotOf("from"), nodetest.SlotOf("to")), 3)
	j := startStalledWithTimeout(t, 2*time.Second, func(j *stalledCluster) { t.Cleanup(startEndlessScript(t, j.nodes[0], held)) })
	free, behind := j.nodes[1].Client(t), j.nodes[2].Client(t)
	free.SendMulti("DECR from", "INCR to")
	behind.SendMulti("INCR to", "INCR "+held)
	behind.Silent() // used as a short delay
	j.proxies[0].allow(-1)
	free.WantReply("*2|:99|:101|")

	settings := nodetest.DefaultSettings()
	settings.BusyAfter = 1
	j.nodes[0].Apply(settings)
	busy := "-EXECABORT Transaction discarded because of: " + resp.ErrBusy + "|"
	behind.WantReply(busy)
	behind.WantMulti(busy, "INCR to", "INCR "+held)
	free.Want("GET to", "$3|101|")
}

// TestScriptOutOfBatchNeedsReplicas checks that min-replicas-to-write applies to a script, in a group commit or after
// leaving it.
func TestScriptOutOfBatchNeedsReplicas(t *testing.T) {
	nodes, _ := startProxied(t, layouts[0], [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
	settings := nodetest.DefaultSettings()
	settings.MinReplicas = 2
	nodes[0].Apply(settings)
	c := nodes[0].Client(t)
	for _, first := range []string{"", "redis.call('get', 'far')"} {
		c.Send(nodetest.Eval(first+" return redis.pcall('set', KEYS[2], 1)", "from", "to"))
		c.WantReply("-" + resp.ErrNoReplicas + "|")
	}
}
