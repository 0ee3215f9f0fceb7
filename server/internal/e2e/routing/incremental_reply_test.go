package routing

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// fillHash creates a hash with n fields.
func fillHash(c *nodetest.Client, key string, n int) {
	const step = 10000
	for i := 0; i < n; i += step {
		var b strings.Builder
		for j := i; j < min(i+step, n); j++ {
			fmt.Fprint(&b, " f", j, " v")
		}
		c.Want("HSET "+key+b.String(), fmt.Sprint(":", min(step, n-i), "|"))
	}
}

// TestOthersAreServedBetweenSteps checks that a PING is answered during a local or forwarded read of a large hash.
func TestOthersAreServedBetweenSteps(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(max(2, runtime.GOMAXPROCS(0)))) // a busy loop never yields to the test
	nodes := nodetest.Start(t, 2, 1)
	key, other := nodetest.KeyOn(0, 2, "h"), nodes[0].Client(t)
	const size = 50000
	fillHash(other, key, size)
	left := nodetest.CountOffloads(nodes[0])
	for _, nd := range nodes {
		c := nd.Client(t)
		nodetest.WaitFor(t, "a PING to be answered before the hash", func() bool {
			was := left.Load()
			c.Send(nodetest.Cmd("HGETALL " + key))
			nodetest.WaitFor(t, "the reply to begin", func() bool { return left.Load() > was })
			other.Want("PING", "+PONG|")
			between := nodes[0].Executor.Tasks.Running() == 1
			if reply := c.Reply(); !strings.HasPrefix(reply, fmt.Sprint("*", 2*size, "|")) {
				t.Fatalf("HGETALL: %.60s", reply)
			}
			return between
		})
	}
	nodetest.WaitFor(t, "the work budget to be released", func() bool {
		bytes, _ := nodes[0].Executor.WorkBudget.Usage()
		return bytes == 0 && nodes[0].Executor.Tasks.Running() == 0
	})
}

// TestIncrementalReplyIsIsolated modifies a large hash during a read, from the same pipeline and from another client.
func TestIncrementalReplyIsIsolated(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.Start(t, 2, 2)
	key, other := nodetest.KeyOn(0, 2, "h"), nodes[0].Client(t)
	const size = 20000
	for _, nd := range nodes {
		for _, change := range []string{"DEL " + key, "HDEL " + key + " f1 f2", "RENAME " + key + " {" + key + "}2", "FLUSHALL"} {
			c := nd.Client(t)
			c.Do("DEL " + key)
			fillHash(c, key, size)
			c.Send(nodetest.Cmd("HGETALL "+key), nodetest.Cmd("HKEYS "+key), nodetest.Cmd(change), nodetest.Cmd("HLEN "+key))
			other.Want("HSET "+key+"x f v", ":1|")
			other.Do("DEL " + key + "x")
			for n, want := range []int{2 * size, size} {
				if reply := c.Reply(); !strings.HasPrefix(reply, fmt.Sprint("*", want, "|")) {
					t.Errorf("%s, reply %d: %.60s", change, n, reply)
				}
			}
			c.Reply()
			left := 0
			if strings.HasPrefix(change, "HDEL") {
				left = size - 2
			}
			c.WantReply(fmt.Sprint(":", left, "|"))
		}
	}

	// Another client's write may be visible, but only atomically.
	c := nodes[1].Client(t)
	fillHash(c, key, size)
	for i := range 20 {
		c.Send(nodetest.Cmd("HGETALL " + key))
		other.Want(fmt.Sprint("HSET ", key, " new", i, " v"), ":1|")
		reply := c.Reply()
		lines := strings.Count(reply, "|") - 1
		if !strings.HasPrefix(reply, fmt.Sprint("*", lines/2, "|")) || lines/4 != size+i && lines/4 != size+i+1 {
			t.Errorf("with %d or %d fields: %.60s, %d lines", size+i, size+i+1, reply, lines)
		}
	}
}

// TestSlotMovesBetweenSteps moves and empties a slot during a read. The reply must be complete, or the new primary's.
func TestSlotMovesBetweenSteps(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key, ks := nodetest.KeyOn(0, 2, "h"), nodes[0].Options.Keyspace
	c := nodes[0].Client(t)
	const size = 100000
	fillHash(c, key, size)
	left := nodetest.CountOffloads(nodes[0])
	c.Send(nodetest.Cmd("HGETALL "+key), nodetest.Cmd("HSET "+key+" later v"), nodetest.Cmd("HLEN "+key))
	nodetest.WaitFor(t, "the reply to begin", func() bool { return left.Load() > 0 })
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = 1, m.Epoch
	})
	ks.LockSlot(nodetest.SlotOf(key))
	ks.FlushSlot(nodetest.SlotOf(key))
	ks.UnlockSlot(nodetest.SlotOf(key))
	if reply := c.Reply(); reply != "*0|" && !strings.HasPrefix(reply, fmt.Sprint("*", 2*size, "|")) {
		t.Errorf("HGETALL: %.60s", reply)
	}
	for range 2 { // the write may have been done by either node
		if reply := c.Reply(); reply[0] != ':' {
			t.Errorf("behind it: %.60s", reply)
		}
	}
}

// TestVirtualStepsGetFairShare checks that after a long time on other work, a loop runs several steps of a reply at
// once.
func TestVirtualStepsGetFairShare(t *testing.T) {
	if !netloop.Portable {
		t.Skip("only with -tags front_portable: it needs steps that take no time")
	}
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		c := nd.Client(t)
		fillHash(c, "h", 50000)
		const step = 512 * len("$6||f12345||$1||v||")
		nd.OnLoops(func(l *node.LoopComponents) {
			take := l.Executor.Ctx.ReserveOffload
			l.Executor.Ctx.ReserveOffload = func(bytes int64) command.Admission { // the reply begins
				l.Executor.Backdate(-time.Hour)
				l.Events.Post(func() {
					before := l.Executor.IncrementalBytes()
					if l.Executor.ContinueReads(); l.Executor.IncrementalBytes() <= before || l.Executor.IncrementalBytes() > before+2*step {
						t.Errorf("others took no time, and the reply grew from %d to %d bytes", before, l.Executor.IncrementalBytes())
					}
					l.Executor.Backdate(executor.MaxTimeSlice)
					if l.Executor.ContinueReads(); l.Executor.IncrementalBytes() > 0 {
						t.Errorf("its share of the time is not used up, and the reply has only %d bytes", l.Executor.IncrementalBytes())
					}
				})
				return take(bytes)
			}
		})
		if reply := c.Do("HGETALL h"); !strings.HasPrefix(reply, "*100000|") {
			t.Errorf("got %.40q", reply)
		}
	})
}

// TestReadsAreMonotonic pipelines HGETALL and HLEN while fields are added. HLEN must not see an older state.
func TestReadsAreMonotonic(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.Start(t, 2, 2)
	key := nodetest.KeyOn(0, 2, "h")
	fillHash(nodes[0].Client(t), key, 20000)
	var writers []*nodetest.Client
	for range 8 { // on both loops
		writers = append(writers, nodes[0].Client(t))
	}
	for i, nd := range nodes {
		c := nd.Client(t)
		for n := range 12 {
			c.Send(nodetest.Cmd("HGETALL "+key), nodetest.Cmd("HLEN "+key))
			for w, wr := range writers {
				wr.Want(fmt.Sprint("HSET ", key, " new", i, ".", n, ".", w, " v"), ":1|")
			}
			all, later := c.Reply(), c.Reply()
			var fields, size int
			fmt.Sscanf(all, "*%d|", &fields)
			fmt.Sscanf(later, ":%d|", &size)
			if fields/2 > size {
				t.Fatalf("node %d: HGETALL has %d fields, HLEN behind it says %d", i, fields/2, size)
			}
		}
	}
}
