package transactions

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestPipelineOverNodes pipelines distributed transactions and plain commands. Those that share a key must run in
// order.
func TestPipelineOverNodes(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 3, 2)
	for i, nd := range nodes {
		a, b, c := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b"), nodetest.KeyOn(2, 3, "c")
		cl := nd.Client(t)
		cl.Want("DEL "+a+" "+b+" "+c, []string{":0|", ":3|", ":3|"}[i])
		var lines []string
		var want []string
		for n := range 20 {
			keys := [][2]string{{a, b}, {b, c}, {c, a}}[n%3]
			lines = append(lines, nodetest.Cmd("MULTI"), nodetest.Cmd("APPEND "+keys[0]+" x"), nodetest.Cmd("APPEND "+keys[1]+" y"), nodetest.Cmd("EXEC"), nodetest.Cmd("STRLEN "+keys[0]), nodetest.Cmd("STRLEN "+keys[1]))
			length := func(key string) (sum int) { // each key is in two of three transactions
				for k := range n + 1 {
					if pair := [][2]string{{a, b}, {b, c}, {c, a}}[k%3]; pair[0] == key || pair[1] == key {
						sum++
					}
				}
				return sum
			}
			x, y := length(keys[0]), length(keys[1])
			want = append(want, "+OK|", "+QUEUED|", "+QUEUED|", fmt.Sprintf("*2|:%d|:%d|", x, y), fmt.Sprintf(":%d|", x), fmt.Sprintf(":%d|", y))
		}
		cl.Send(lines...)
		for _, reply := range want {
			cl.WantReply(reply)
		}
	}
}

// TestTransactionsNeedNoTimers checks that conflicting transactions on three nodes finish without any tick or timeout.
func TestTransactionsNeedNoTimers(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.StartReplicated(t)
	var wg sync.WaitGroup
	for i := range 6 {
		wg.Go(func() {
			c := nodes[i%3].Client(t)
			for n := range testenv.Iterations(300, 60) {
				want := fmt.Sprintf("*3|+OK|:%d|:%d|", n+1, n+1)
				lines := []string{fmt.Sprint("SET a", i%2, " 1"), fmt.Sprint("HINCRBY b", i%3, " f", i, " 1"), fmt.Sprint("INCR own", i)}
				if reply := c.Multi(lines...); reply != want {
					t.Errorf("%q: got %q, want %q", lines, reply, want)
					return
				}
				if n%5 == 0 {
					c.Multi(fmt.Sprint("GET a", i%2), fmt.Sprint("GET own", i), fmt.Sprint("HLEN b", i%3))
				}
			}
		})
	}
	wg.Wait()
}

// TestTransactionsWakeWaiters checks that distributed transactions wake blocked XREAD, BLPOP and XREADGROUP commands.
func TestTransactionsWakeWaiters(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 3, 2)
	stream, list, other := nodetest.KeyOn(0, 3, "stream"), nodetest.KeyOn(1, 3, "list"), nodetest.KeyOn(2, 3, "other")
	writer, reader := nodes[2].Client(t), nodes[1].Client(t)
	writer.Want("XADD "+stream+" 1-0 f v", "$3|1-0|")
	writer.Want("XGROUP CREATE "+stream+" g $", "+OK|")
	for i := 2; i < 30; i++ {
		reader.Send(nodetest.Cmd(fmt.Sprintf("XREAD BLOCK 0 STREAMS %s %d-0", stream, i-1)))
		nodetest.WaitFor(t, "the reader to wait", func() bool { return nodes[0].Executor.Waiters.Len() == 1 })
		writer.Multi(fmt.Sprintf("XADD %s %d-0 f v", stream, i), "INCR "+other)
		reader.WantReply(fmt.Sprintf("*1|*2|$%d|%s|*1|*2|$%d|%d-0|*2|$1|f|$1|v|", len(stream), stream, len(fmt.Sprint(i))+2, i))

		reader.Send(nodetest.Cmd("BLPOP " + list + " 0"))
		nodetest.WaitFor(t, "the reader to wait", func() bool { return nodes[1].Executor.Waiters.Len() == 1 })
		writer.Multi("RPUSH "+list+" x", "INCR "+other)
		reader.WantReply(fmt.Sprintf("*2|$%d|%s|$1|x|", len(list), list))
	}
	reader.Send(nodetest.Cmd("XREADGROUP GROUP g c BLOCK 0 STREAMS " + stream + " >"))
	reader.Reply() // the existing entries
	reader.Send(nodetest.Cmd("XREADGROUP GROUP g c BLOCK 0 STREAMS " + stream + " >"))
	nodetest.WaitFor(t, "the reader to wait", func() bool { return nodes[0].Executor.Waiters.Len() == 1 })
	writer.Multi("XGROUP DESTROY "+stream+" g", "INCR "+other)
	if reply := reader.Reply(); reply[0] != '-' {
		t.Errorf("the group has gone, and its reader gets %q", reply)
	}
}

// TestAllKeysDuringTransactions runs whole-keyspace commands while transactions lock the same slots continuously.
func TestAllKeysDuringTransactions(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.StartReplicated(t)
	var writers sync.WaitGroup
	var over atomic.Bool
	for i := range 6 {
		writers.Go(func() {
			for c := nodes[i%3].Client(t); !over.Load(); {
				c.Multi("SET a0 1", "SET b0 1", fmt.Sprint("INCR own", i))
			}
		})
	}
	c := nodes[2].Client(t)
	for n := range 15 {
		line := []string{"FLUSHALL", "SWAPDB 0 1", "DBSIZE", "KEYS nothing", "FLUSHDB"}[n%5]
		if reply := c.Do(line); reply[0] == '-' {
			t.Errorf("%s: %s", line, reply)
		}
	}
	over.Store(true)
	writers.Wait()
}

// TestVirtualTransactionWithoutLease checks that a transaction fails after --hold if its coordinator loses the lease.
func TestVirtualTransactionWithoutLease(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		settings := nodetest.DefaultSettings()
		settings.Hold = time.Second
		nodes := nodetest.StartPartial(t, 2, 2, 2, settings)
		c := nodes[0].Client(t)
		nodes[1].SetLease(0) // the participant stops responding
		c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("INCR "+nodetest.KeyOn(0, 2, "a")), nodetest.Cmd("INCR "+nodetest.KeyOn(1, 2, "b")), nodetest.Cmd("EXEC"))
		c.WantReply("+OK|")
		c.WantReply("+QUEUED|")
		c.WantReply("+QUEUED|")
		nodetest.WaitFor(t, "the transaction to begin", nodes[0].Keyspace.AnyTxnLocked)
		nodes[0].SetLease(0)
		if reply := c.Reply(); reply[0] != '-' {
			t.Errorf("got %q", reply)
		}
	})
}
