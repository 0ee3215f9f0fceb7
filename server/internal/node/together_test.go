package node

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestPipelineOverNodes has a client send transactions with keys of several nodes behind each other, and single commands among them, without waiting for a reply. Those that
// have a key in common are done in their order.
func TestPipelineOverNodes(t *testing.T) {
	nodes := startNodes(t, 3, 2)
	for i, nd := range nodes {
		a, b, c := keyOn(0, 3, "a"), keyOn(1, 3, "b"), keyOn(2, 3, "c")
		cl := nd.client(t)
		cl.want("DEL "+a+" "+b+" "+c, []string{":0|", ":3|", ":3|"}[i])
		var lines []string
		var want []string
		for n := range 20 {
			keys := [][2]string{{a, b}, {b, c}, {c, a}}[n%3]
			lines = append(lines, cmd("MULTI"), cmd("APPEND "+keys[0]+" x"), cmd("APPEND "+keys[1]+" y"), cmd("EXEC"), cmd("STRLEN "+keys[0]), cmd("STRLEN "+keys[1]))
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
		cl.send(lines...)
		for _, reply := range want {
			cl.wantReply(reply)
		}
	}
}

// startTogether starts three nodes whose slots have replicas, all in sync. Ticks and time-outs last longer than any test there.
func startTogether(t *testing.T) []*testNode {
	t.Helper()
	nodes := startSomeWith(t, 3, 3, 2, testSettings, func(nodes []*testNode) {
		for _, nd := range nodes {
			nd.copying, nd.timeout = true, 100*patience
		}
	})
	change(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			giveCopy(m, uint16(slot), ring.Index(slot%3), ring.Index((slot+1)%3))
		}
	})
	waitFor(t, "the copies to be equal", func() bool {
		for slot := range uint16(ring.Slots) {
			if !nodes[slot%3].copyIsLive(nodes[(slot+1)%3], slot) {
				return false
			}
		}
		return true
	})
	return nodes
}

// TestTransactionsNeedNoTime has clients of three nodes, whose slots have replicas, change the same keys. No transaction may wait for a tick or a time-out to go on.
func TestTransactionsNeedNoTime(t *testing.T) {
	slowUnderRace(t)
	nodes := startTogether(t)
	var wg sync.WaitGroup
	for i := range 6 {
		wg.Go(func() {
			c := nodes[i%3].client(t)
			for n := range testenv.Often(300, 60) {
				want := fmt.Sprintf("*3|+OK|:%d|:%d|", n+1, n+1)
				lines := []string{fmt.Sprint("SET a", i%2, " 1"), fmt.Sprint("HINCRBY b", i%3, " f", i, " 1"), fmt.Sprint("INCR own", i)}
				if reply := c.multi(lines...); reply != want {
					t.Errorf("%q: got %q, want %q", lines, reply, want)
					return
				}
				if n%5 == 0 {
					c.multi(fmt.Sprint("GET a", i%2), fmt.Sprint("GET own", i), fmt.Sprint("HLEN b", i%3))
				}
			}
		})
	}
	wg.Wait()
}

// TestTransactionsWakeWaiters has clients wait for what transactions over several nodes add to keys that are there already, and for keys that come and go.
func TestTransactionsWakeWaiters(t *testing.T) {
	nodes := startNodes(t, 3, 2)
	stream, list, other := keyOn(0, 3, "stream"), keyOn(1, 3, "list"), keyOn(2, 3, "other")
	writer, reader := nodes[2].client(t), nodes[1].client(t)
	writer.want("XADD "+stream+" 1-0 f v", "$3|1-0|")
	writer.want("XGROUP CREATE "+stream+" g $", "+OK|")
	for i := 2; i < 30; i++ {
		reader.send(cmd(fmt.Sprintf("XREAD BLOCK 0 STREAMS %s %d-0", stream, i-1)))
		waitFor(t, "the reader to wait", func() bool { return nodes[0].owner.Waiters.Len() == 1 })
		writer.multi(fmt.Sprintf("XADD %s %d-0 f v", stream, i), "INCR "+other)
		reader.wantReply(fmt.Sprintf("*1|*2|$%d|%s|*1|*2|$%d|%d-0|*2|$1|f|$1|v|", len(stream), stream, len(fmt.Sprint(i))+2, i))

		reader.send(cmd("BLPOP " + list + " 0"))
		waitFor(t, "the reader to wait", func() bool { return nodes[1].owner.Waiters.Len() == 1 })
		writer.multi("RPUSH "+list+" x", "INCR "+other)
		reader.wantReply(fmt.Sprintf("*2|$%d|%s|$1|x|", len(list), list))
	}
	reader.send(cmd("XREADGROUP GROUP g c BLOCK 0 STREAMS " + stream + " >"))
	reader.reply() // all that is there
	reader.send(cmd("XREADGROUP GROUP g c BLOCK 0 STREAMS " + stream + " >"))
	waitFor(t, "the reader to wait", func() bool { return nodes[0].owner.Waiters.Len() == 1 })
	writer.multi("XGROUP DESTROY "+stream+" g", "INCR "+other)
	if reply := reader.reply(); reply[0] != '-' {
		t.Errorf("the group has gone, and its reader gets %q", reply)
	}
}

// TestAllKeysDuringTransactions has commands about all keys run while transactions take the same slots without a pause.
func TestAllKeysDuringTransactions(t *testing.T) {
	nodes := startTogether(t)
	var writers sync.WaitGroup
	var over atomic.Bool
	for i := range 6 {
		writers.Go(func() {
			for c := nodes[i%3].client(t); !over.Load(); {
				c.multi("SET a0 1", "SET b0 1", fmt.Sprint("INCR own", i))
			}
		})
	}
	c := nodes[2].client(t)
	for n := range 15 {
		line := []string{"FLUSHALL", "SWAPDB 0 1", "DBSIZE", "KEYS nothing", "FLUSHDB"}[n%5]
		if reply := c.do(line); reply[0] == '-' {
			t.Errorf("%s: %s", line, reply)
		}
	}
	over.Store(true)
	writers.Wait()
}

// TestVirtualTransactionWithoutLease: when a node loses its lease in the middle of a transaction, the client gets an error after as long as for any other command.
func TestVirtualTransactionWithoutLease(t *testing.T) {
	virtually(t, func(t *testing.T) {
		settings := testSettings
		settings.Hold = time.Second
		nodes := startSome(t, 2, 2, 2, settings)
		c := nodes[0].client(t)
		nodes[1].setLease(0) // it does not answer
		c.send(cmd("MULTI"), cmd("INCR "+keyOn(0, 2, "a")), cmd("INCR "+keyOn(1, 2, "b")), cmd("EXEC"))
		c.wantReply("+OK|")
		c.wantReply("+QUEUED|")
		c.wantReply("+QUEUED|")
		waitFor(t, "the transaction to begin", nodes[0].ks.AnyTaken)
		nodes[0].setLease(0)
		if reply := c.reply(); reply[0] != '-' {
			t.Errorf("got %q", reply)
		}
	})
}
