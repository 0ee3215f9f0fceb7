package transactions

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestUndeclaredKeysKeepOrder pipelines increments of one key, alternately by INCR and by a script that does not
// declare it, for every placement of the keys.
func TestUndeclaredKeysKeepOrder(t *testing.T) {
	nodetest.SkipHeavy(t)
	const source = "return redis.call('INCR', ARGV[1])"
	for _, nodes := range [][]*nodetest.Node{nodetest.Start(t, 3, 1), nodetest.StartReplicated(t)} {
		var sum string
		for _, nd := range nodes { // test nodes do not share loaded scripts
			c := nd.Client(t)
			c.Send(nodetest.Encode("SCRIPT", "LOAD", source), nodetest.Encode("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(_, a) return redis.call('INCR', a[1]) end)"))
			sum = strings.Split(c.Reply(), "|")[1]
			c.WantReply("$1|l|")
		}
		c := nodes[0].Client(t)
		for at := range 9 {
			own, n, other := nodetest.KeyOn(at/3, 3, "own"), nodetest.KeyOn(at%3, 3, fmt.Sprint("n", at)), nodetest.KeyOn((at+1)%3, 3, "other")
			var p nodetest.Pipeline
			count := 0
			next := func(format string) string { count++; return fmt.Sprintf(format, count) }
			for _, call := range [][]string{{"EVAL", source, "0", n}, {"EVAL", source, "1", own, n}, {"EVALSHA", sum, "1", own, n}, {"FCALL", "f", "1", own, n}, {"EVAL", source, "2", own, other, n}} {
				p.Add(next(":%d|"), "INCR", n)
				p.Add(next(":%d|"), call...)
				p.Add(next(":%d|"), call...)
				p.Add(next(":%d|"), "INCR", n)
				p.AddMulti(next("*1|:%d|"), call)
				p.AddMulti(next("*2|:%d|:0|"), []string{"INCR", n}, []string{"DEL", other})
				p.AddMulti(next("*2|:0|:%d|"), []string{"DEL", own}, call)
				p.Add(next(":%d|"), "INCR", n)
				p.Add(fmt.Sprintf(":%d|", count), "EVAL_RO", "return tonumber(redis.call('GET', ARGV[1]))", "1", own, n)
			}
			p.Check(t, c, fmt.Sprintf("keys on nodes %d and %d", at/3, at%3))
		}
	}
}

// TestScriptWaitsForEarlierCommand checks that a script with undeclared keys waits for an earlier command held on
// another node.
func TestScriptWaitsForEarlierCommand(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	c, mark := nodes[0].Client(t), nodetest.KeyOn(0, 3, "mark")
	nodes[1].SetLease(0)
	c.Send(nodetest.Cmd("SET "+nodetest.KeyOn(1, 3, "slow")+" 1"), nodetest.Encode("EVAL", "return redis.call('INCR', ARGV[1])", "0", mark))
	nodetest.WaitForHeld(t, nodes[1], 1, 0)
	nodes[0].Client(t).Want("GET "+mark, "$-1|")
	nodes[1].SetLease(1 << 62)
	c.WantReply("+OK|")
	c.WantReply(":1|")
}

// TestSortPatternsKeepOrder: SORT reads a key that it does not name, between commands and transactions that write it.
func TestSortPatternsKeepOrder(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	c := nodes[0].Client(t)
	for at := range 9 {
		list, n, other := nodetest.KeyOn(at/3, 3, fmt.Sprint("list", at)), nodetest.KeyOn(at%3, 3, fmt.Sprint("n", at)), nodetest.KeyOn((at+1)%3, 3, "other")
		sort := []string{"SORT", list, "BY", "nosort", "GET", "*"}
		var p nodetest.Pipeline
		p.Add(":1|", "RPUSH", list, n)
		for i := 1; i < 9; i += 2 {
			p.AddMulti(fmt.Sprintf("*2|:0|:%d|", i), []string{"DEL", other}, []string{"INCR", n})
			p.Add(fmt.Sprintf("*1|$1|%d|", i), sort...)
			p.AddMulti(fmt.Sprintf("*1|*1|$1|%d|", i), sort)
			p.Add(fmt.Sprintf(":%d|", i+1), "INCR", n)
		}
		p.Check(t, c, fmt.Sprintf("keys on nodes %d and %d", at/3, at%3))
	}
}

// TestConfinedScriptsArePipelined checks that scripts that use only declared keys are forwarded without waiting.
func TestConfinedScriptsArePipelined(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	c, call := nodes[0].Client(t), []string{"EVAL", "return redis.call('INCR', KEYS[1])", "1", nodetest.KeyOn(1, 3, "n")}
	var p nodetest.Pipeline
	p.Add(":1|", call...)
	p.AddMulti("*1|:2|", call)
	p.Add(":3|", call...)
	nodes[1].SetLease(0)
	c.Send(p.Commands...)
	nodetest.WaitForHeld(t, nodes[1], 3, 0)
	nodes[1].SetLease(1 << 62)
	for _, reply := range p.Replies {
		c.WantReply(reply)
	}
}

// TestCrossNodeScriptsArePipelined checks that only scripts with a common slot wait for each other.
func TestCrossNodeScriptsArePipelined(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 3, 1)
	call := func(first, second string) []string {
		const source = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
		return []string{"EVAL", source, "2", nodetest.KeyOn(1, 3, first), nodetest.KeyOn(2, 3, second)}
	}
	var p nodetest.Pipeline
	p.Add(":1|", call("a", "x")...)
	p.Add(":1|", call("b", "y")...)
	p.Add(":2|", "INCR", nodetest.KeyOn(2, 3, "y"))
	p.Add(":3|", call("c", "y")...)
	p.Add(":4|", call("d", "y")...)
	c := nodes[0].Client(t)
	nodes[1].SetLease(0)
	c.Send(p.Commands[:2]...) // with the others, they would form a batch
	nodetest.WaitForHeld(t, nodes[1], 2, 0)
	c.Send(p.Commands[2:]...)
	nodetest.WaitForHeld(t, nodes[0], 0, 1)
	nodetest.WaitForHeld(t, nodes[1], 2, 0)
	nodes[1].SetLease(1 << 62)
	for _, reply := range p.Replies {
		c.WantReply(reply)
	}
}

// TestLongScriptKeepsOrder has the primary discover that a script is long after later commands were forwarded.
func TestLongScriptKeepsOrder(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key := nodetest.KeyOn(1, 2, "n")
	var p nodetest.Pipeline
	for n := 1; n < 6; n += 2 {
		p.Add(fmt.Sprintf(":%d|", n), "EVAL", "for i = 1, 1e6 do end return redis.call('INCR', KEYS[1])", "1", key)
		p.Add(fmt.Sprintf(":%d|", n+1), "INCR", key)
	}
	p.Check(t, nodes[0].Client(t), "a long script")
}

// TestCloseWhileScriptWaits checks that Close returns while a script waits for another node.
func TestCloseWhileScriptWaits(t *testing.T) {
	nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 1, nodetest.DefaultSettings())
	nodes[1].SetLease(0)
	nodes[0].Client(t).Send(nodetest.Cmd(farScript(nodetest.KeyOn(0, 2, "key"), nodetest.KeyOn(1, 2, "far"))))
	nodetest.WaitFor(t, "the script to have its slot", nodes[0].Keyspace.AnyHolder)
	var closed atomic.Bool
	go func() {
		nodes[0].Close()
		closed.Store(true)
	}()
	nodetest.WaitFor(t, "the node to end", closed.Load)
}
