package node

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

// pipeline is commands, and the replies that they get if they run in their order.
type pipeline struct{ commands, replies []string }

func (p *pipeline) add(reply string, args ...string) {
	p.commands, p.replies = append(p.commands, encode(args...)), append(p.replies, reply)
}

// addMulti adds a transaction.
func (p *pipeline) addMulti(reply string, commands ...[]string) {
	p.add("+OK|", "MULTI")
	for _, args := range commands {
		p.add("+QUEUED|", args...)
	}
	p.add(reply, "EXEC")
}

func (p *pipeline) check(t *testing.T, c *tclient, what string) {
	t.Helper()
	c.send(p.commands...)
	for i, want := range p.replies {
		if got := c.reply(); got != want {
			t.Fatalf("%s: command %d, %q: got %q, want %q", what, i, p.commands[i], got, want)
		}
	}
}

// TestUndeclaredKeysKeepOrder counts one key up in a pipeline, in turn by a command that names it and by a script that does not. The client, the declared key and the
// counter are at any nodes.
func TestUndeclaredKeysKeepOrder(t *testing.T) {
	slowUnderRace(t)
	const source = "return redis.call('INCR', ARGV[1])"
	for _, nodes := range [][]*testNode{startNodes(t, 3, 1), startTogether(t)} {
		var sum string
		for _, nd := range nodes { // these nodes do not pass on what is loaded
			c := nd.client(t)
			c.send(encode("SCRIPT", "LOAD", source), encode("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(_, a) return redis.call('INCR', a[1]) end)"))
			sum = strings.Split(c.reply(), "|")[1]
			c.wantReply("$1|l|")
		}
		c := nodes[0].client(t)
		for at := range 9 {
			own, n, other := keyOn(at/3, 3, "own"), keyOn(at%3, 3, fmt.Sprint("n", at)), keyOn((at+1)%3, 3, "other")
			var p pipeline
			count := 0
			next := func(format string) string { count++; return fmt.Sprintf(format, count) }
			for _, call := range [][]string{{"EVAL", source, "0", n}, {"EVAL", source, "1", own, n}, {"EVALSHA", sum, "1", own, n}, {"FCALL", "f", "1", own, n}, {"EVAL", source, "2", own, other, n}} {
				p.add(next(":%d|"), "INCR", n)
				p.add(next(":%d|"), call...)
				p.add(next(":%d|"), call...)
				p.add(next(":%d|"), "INCR", n)
				p.addMulti(next("*1|:%d|"), call)
				p.addMulti(next("*2|:%d|:0|"), []string{"INCR", n}, []string{"DEL", other})
				p.addMulti(next("*2|:0|:%d|"), []string{"DEL", own}, call)
				p.add(next(":%d|"), "INCR", n)
				p.add(fmt.Sprintf(":%d|", count), "EVAL_RO", "return tonumber(redis.call('GET', ARGV[1]))", "1", own, n)
			}
			p.check(t, c, fmt.Sprintf("keys on nodes %d and %d", at/3, at%3))
		}
	}
}

// TestScriptWaitsForEarlierCommand: the owner of a key cannot serve it for a while. A script that is sent later does not run before the command that waits there.
func TestScriptWaitsForEarlierCommand(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	c, mark := nodes[0].client(t), keyOn(0, 3, "mark")
	nodes[1].setLease(0)
	c.send(cmd("SET "+keyOn(1, 3, "slow")+" 1"), encode("EVAL", "return redis.call('INCR', ARGV[1])", "0", mark))
	waitHeld(t, nodes[1], 1, 0)
	nodes[0].client(t).want("GET "+mark, "$-1|")
	nodes[1].setLease(1 << 62)
	c.wantReply("+OK|")
	c.wantReply(":1|")
}

// TestSortPatternsKeepOrder: SORT reads a key that it does not name, between commands and transactions that write it.
func TestSortPatternsKeepOrder(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	c := nodes[0].client(t)
	for at := range 9 {
		list, n, other := keyOn(at/3, 3, fmt.Sprint("list", at)), keyOn(at%3, 3, fmt.Sprint("n", at)), keyOn((at+1)%3, 3, "other")
		sort := []string{"SORT", list, "BY", "nosort", "GET", "*"}
		var p pipeline
		p.add(":1|", "RPUSH", list, n)
		for i := 1; i < 9; i += 2 {
			p.addMulti(fmt.Sprintf("*2|:0|:%d|", i), []string{"DEL", other}, []string{"INCR", n})
			p.add(fmt.Sprintf("*1|$1|%d|", i), sort...)
			p.addMulti(fmt.Sprintf("*1|*1|$1|%d|", i), sort)
			p.add(fmt.Sprintf(":%d|", i+1), "INCR", n)
		}
		p.check(t, c, fmt.Sprintf("keys on nodes %d and %d", at/3, at%3))
	}
}

// TestConfinedScriptsShareTheWay: scripts that use only their keys do not wait for each other's replies.
func TestConfinedScriptsShareTheWay(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	c, call := nodes[0].client(t), []string{"EVAL", "return redis.call('INCR', KEYS[1])", "1", keyOn(1, 3, "n")}
	var p pipeline
	p.add(":1|", call...)
	p.addMulti("*1|:2|", call)
	p.add(":3|", call...)
	nodes[1].setLease(0)
	c.send(p.commands...)
	waitHeld(t, nodes[1], 3, 0)
	nodes[1].setLease(1 << 62)
	for _, reply := range p.replies {
		c.wantReply(reply)
	}
}

// TestLongScriptKeepsItsTurn: only the owner finds out that a script is too long for its event loop. The next commands are on their way by then.
func TestLongScriptKeepsItsTurn(t *testing.T) {
	slowUnderRace(t)
	nodes := startNodes(t, 2, 1)
	key := keyOn(1, 2, "n")
	var p pipeline
	for n := 1; n < 6; n += 2 {
		p.add(fmt.Sprintf(":%d|", n), "EVAL", "for i = 1, 1e6 do end return redis.call('INCR', KEYS[1])", "1", key)
		p.add(fmt.Sprintf(":%d|", n+1), "INCR", key)
	}
	p.check(t, nodes[0].client(t), "a long script")
}

// TestCloseWhileScriptWaits: a node ends though a script waits for another node.
func TestCloseWhileScriptWaits(t *testing.T) {
	nodes := startImpatient(t, 2, 2, 1, testSettings)
	nodes[1].setLease(0)
	nodes[0].client(t).send(cmd(farScript(keyOn(0, 2, "key"), keyOn(1, 2, "far"))))
	waitFor(t, "the script to have its slot", nodes[0].ks.AnyHolder)
	var closed atomic.Bool
	go func() {
		nodes[0].Close()
		closed.Store(true)
	}()
	waitFor(t, "the node to end", closed.Load)
}
