package routing

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// exhaustBudget takes the node's whole work budget until release is called.
func exhaustBudget(t *testing.T, nd *nodetest.Node) (release func()) {
	t.Helper()
	const all = 1 << 50
	nodetest.WaitFor(t, "the work budget to be free", func() bool { return nd.Executor.WorkBudget.TryAcquire(all) })
	return func() { nd.Executor.WorkBudget.Release(all) }
}

func waitQueued(t *testing.T, nd *nodetest.Node, n int) {
	t.Helper()
	nodetest.WaitFor(t, fmt.Sprint(n, " requests in the work queue"), func() bool { return nd.Executor.QueuedWork() == n })
}

// TestLongWorkWaitsForBudget sends each kind of long command, local and forwarded, while the budget is exhausted. The
// command must wait, and so must its client's next write, but no other client.
func TestLongWorkWaitsForBudget(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.Hold = 0 // waiting for a turn is no outage
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	tag, elsewhere := "{"+nodetest.KeyOn(0, 2, "t")+"}", nodetest.KeyOn(0, 2, "elsewhere")
	const size = command.OffloadThreshold + 1
	list, count := tag+"l", fmt.Sprint(size, "|")
	for _, nd := range nodes {
		c, other := nd.Client(t), nd.Client(t)
		for line, want := range map[string]string{
			"LRANGE " + list + " 0 -1":               "*" + count,
			"SORT_RO " + list:                        "*" + count,
			"SORT " + list + " STORE " + tag + "out": ":" + count,
			"MGET" + strings.Repeat(" "+list, size):  "*" + count,
		} {
			c.Want("RPUSH "+list+strings.Repeat(" 1", size), ":"+count)
			release := exhaustBudget(t, nodes[0])
			c.Send(nodetest.Cmd(line), nodetest.Cmd("DEL "+list))
			waitQueued(t, nodes[0], 1)
			other.Want("SET "+elsewhere+" v", "+OK|")
			nodes[0].Client(t).Want("LLEN "+list, ":"+count)
			release()
			if reply := c.Reply(); !strings.HasPrefix(reply, want) {
				t.Errorf("%.40s: %.60s", line, reply)
			}
			c.WantReply(":1|")
		}
	}
}

// TestWorkQueueIsFIFO queues reads on several event loops, and checks the order in which they start.
func TestWorkQueueIsFIFO(t *testing.T) {
	nd := nodetest.Start(t, 1, 2)[0]
	const size, clients = command.OffloadThreshold, 4
	c := nd.Client(t)
	c.Want("RPUSH l"+strings.Repeat(" 1", size), fmt.Sprint(":", size, "|"))
	started := make(chan string, clients)
	nd.OnLoops(func(l *node.LoopComponents) {
		admit := l.Executor.Ctx.ReserveOffload
		l.Executor.Ctx.ReserveOffload = func(bytes int64) command.Admission {
			answer := admit(bytes)
			if answer == command.AdmitJob {
				started <- string(l.Executor.Ctx.Args[3])
			}
			return answer
		}
	})
	release := exhaustBudget(t, nd)
	for i := range clients {
		nd.Client(t).Send(nodetest.Cmd(fmt.Sprint("LRANGE l 0 ", size+i)))
		waitQueued(t, nd, i+1)
	}
	release()
	waitQueued(t, nd, 0)
	for i := range clients {
		if got := <-started; got != fmt.Sprint(size+i) {
			t.Errorf("turn %d went to the read up to %s", i, got)
		}
	}
}

// TestQueuedReadEndsWithItsClient checks that a read of a killed client leaves the queue, although nothing is free.
func TestQueuedReadEndsWithItsClient(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	nodetest.FillLongList(t, nd, "l")
	c := nd.Client(t)
	id := strings.Trim(c.Do("CLIENT ID"), ":|")
	defer exhaustBudget(t, nd)()
	c.Send(nodetest.Cmd("LRANGE l 0 -1"))
	waitQueued(t, nd, 1)
	nd.Client(t).Want("CLIENT KILL ID "+id, ":1|")
	waitQueued(t, nd, 0)
}

// TestQueuedWriteOutlivesItsClient resets the connection of a queued write, whose turn then finds its slot locked.
func TestQueuedWriteOutlivesItsClient(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	const size = command.OffloadThreshold
	c := nd.Client(t)
	c.Want("RPUSH {t}l"+strings.Repeat(" 1", size), fmt.Sprint(":", size, "|"))
	release := exhaustBudget(t, nd)
	c.Send(nodetest.Cmd("SORT {t}l STORE {t}out"))
	waitQueued(t, nd, 1)
	nodetest.SetSlotLocked(nd, "{t}l", true)
	if err := c.Conn.(*net.TCPConn).SetLinger(0); err != nil {
		t.Fatal(err)
	}
	c.Conn.Close()
	nodetest.WaitFor(t, "the reset", func() bool {
		connected := false
		nodetest.OnSessions(t, nd, func(s *session.Session) { connected = !s.State().Shut })
		return !connected
	})
	release()
	waitQueued(t, nd, 0)
	nodetest.SetSlotLocked(nd, "{t}l", false)
	nodetest.OnLoop(t, nd.Loops[0], nd.Loops[0].Router.RetryHeld)
	other := nd.Client(t)
	nodetest.WaitFor(t, "the write", func() bool { return other.Do("LLEN {t}out") == fmt.Sprint(":", size, "|") })
	other.Conn.Close()
	nodetest.WaitFor(t, "the sessions to close", func() bool {
		open := false
		nodetest.OnSessions(t, nd, func(*session.Session) { open = true })
		return !open
	})
}

// TestQueuedWorkFollowsItsSlot promotes the replica while a command is queued. The command must run there, and before
// its client's next write.
func TestQueuedWorkFollowsItsSlot(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "t")
	const size = command.OffloadThreshold
	list, count := "{"+key+"}l", fmt.Sprint(size, "|")
	for line, want := range map[string]string{
		"LRANGE " + list + " 0 -1":                "*" + count,
		"SORT " + list + " STORE " + list + "out": ":" + count,
	} {
		for via := range 2 {
			primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
			nodes := []*nodetest.Node{primary, replica}
			c := nodes[via].Client(t)
			c.Want("RPUSH "+list+strings.Repeat(" 1", size), ":"+count)
			release := exhaustBudget(t, primary)
			c.Send(nodetest.Cmd(line), nodetest.Cmd("DEL "+list))
			waitQueued(t, primary, 1)
			nodetest.ChangeMap(nodes, func(m *ring.Map) {
				nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0)
				m.Slots[nodetest.SlotOf(key)].Epoch = m.Epoch
			})
			release()
			if reply := c.Reply(); !strings.HasPrefix(reply, want) {
				t.Errorf("%s through node %d: %.60s", line, via, reply)
			}
			c.WantReply(":1|")
		}
	}
}

// TestContendedWorkTakesSlotLock changes a key as soon as a job has begun on it. The command must then neither start
// another job nor run inline.
func TestContendedWorkTakesSlotLock(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	list, l := "{"+nodetest.KeyOn(0, 2, "t")+"}l", nodes[0].Loops[0]
	const size = 2 * command.OffloadThreshold
	answers := make(chan command.Admission, 8)
	nodetest.OnLoop(t, l, func() {
		admit := l.Executor.Ctx.ReserveOffload
		l.Executor.Ctx.ReserveOffload = func(bytes int64) command.Admission {
			answer := admit(bytes)
			if answers <- answer; answer == command.AdmitJob {
				l.Executor.Backdate(-time.Hour) // one step per batch
				l.Events.Post(func() {
					l.Executor.RunNow(nodetest.NewReplyCollector().NewRequest(l, "RPUSH "+list+" 2"), nodetest.SlotOf(list))
				})
			}
			return answer
		}
	})
	for _, nd := range nodes {
		c := nd.Client(t)
		for line, want := range map[string]string{
			"LRANGE " + list + " 0 -1":                fmt.Sprint("*", size+1, "|", strings.Repeat("$1|1|", size), "$1|2|"),
			"SORT " + list + " STORE " + list + "out": fmt.Sprint(":", size+1, "|"),
		} {
			c.Want("RPUSH "+list+strings.Repeat(" 1", size), fmt.Sprint(":", size, "|"))
			c.Send(nodetest.Cmd(line), nodetest.Cmd("DEL "+list))
			if reply := c.Reply(); reply != want {
				t.Errorf("%s: %.60s", line, reply)
			}
			c.WantReply(":1|")
			if len(answers) != 2 || <-answers != command.AdmitJob || <-answers != command.AdmitLocked {
				t.Fatalf("%s did not run as a job and then as a transaction", line)
			}
		}
	}
}

// TestCrowdOfLongReadsDelaysNobody measures another client's latency while 200 clients read a hash of 50,000 fields.
func TestCrowdOfLongReadsDelaysNobody(t *testing.T) {
	testenv.Timed(t, "it asserts on latency")
	nodes := nodetest.Start(t, 2, 1)
	key, elsewhere := nodetest.KeyOn(0, 2, "h"), nodetest.KeyOn(0, 2, "elsewhere")
	const size, clients = 50_000, 200
	fillHash(nodes[0].Client(t), key, size)
	for i, nd := range nodes {
		var crowd []*nodetest.Client
		for range clients {
			crowd = append(crowd, nd.Client(t))
		}
		var over atomic.Bool
		other, worst := nd.Client(t), make(chan time.Duration, 1)
		go func() { worst <- longestWait(other, "GET "+elsewhere, over.Load) }()
		for _, c := range crowd {
			c.Send(nodetest.Cmd("HGETALL " + key))
		}
		for _, c := range crowd {
			if reply := c.Reply(); !strings.HasPrefix(reply, fmt.Sprint("*", 2*size, "|")) {
				t.Errorf("HGETALL: %.60s", reply)
			}
		}
		over.Store(true)
		if wait := <-worst; wait > 2*maxBystanderWait { // the clients share this process
			t.Errorf("another client of node %d waited %v", i, wait)
		}
	}
}
