package transactions

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/resp"
)

// TestMultiAllKeys runs whole-keyspace commands in transactions and scripts, on one node and on three with replicas.
func TestMultiAllKeys(t *testing.T) {
	nodetest.SkipHeavy(t)
	for _, nd := range []*nodetest.Node{nodetest.Start(t, 1, 2)[0], nodetest.StartReplicated(t)[1]} {
		c := nd.Client(t)
		a, b := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(2, 3, "b")
		bulk := fmt.Sprintf("$%d|%s|", len(a), a)
		c.WantMulti("*1|:0|", "DBSIZE")
		c.WantMulti("*8|+OK|+OK|:2|*1|"+bulk+"+OK|:0|*2|$1|0|*0|$-1|", "SET "+a+" 1", "SET "+b+" 1", "DBSIZE", "KEYS a*", "FLUSHALL", "DBSIZE", "SCAN 0", "RANDOMKEY")
		c.WantMulti("*8|+OK|+OK|$-1|+OK|"+bulk+"*2|$1|0|*1|"+bulk+"+OK|+OK|",
			"SET "+a+" 1", "SWAPDB 0 1", "GET "+a, "SELECT 1", "RANDOMKEY", "SCAN 0 COUNT 5000", "SWAPDB 0 1", "SELECT 0")
		c.WantMulti("*4|-ERR syntax error|-ERR DB index is out of range|+PONG|:1|", "FLUSHDB X", "SWAPDB 0 99", "PING", "DBSIZE")

		c.Want("WATCH "+b, "+OK|")
		c.Want("SET "+b+" 2", "+OK|")
		c.WantMulti("*-1|", "FLUSHDB")
		c.Send(nodetest.Eval("return {#redis.call('keys', '*'), redis.call('flushdb'), redis.call('set', KEYS[1], 1), redis.call('dbsize')}", b))
		c.WantReply("*4|:2|+OK|+OK|:1|")
		c.Send(nodetest.Eval(`for i = 1, 30 do redis.call('set', 'k' .. i, 1) end
			local at, seen = '0', 0
			repeat local got = redis.call('scan', at, 'count', 4) at, seen = got[1], seen + #got[2] until at == '0'
			return seen`))
		c.WantReply(":31|")
	}
}

// TestMultiSeesAllKeysAtOnce checks that DBSIZE in a transaction is constant while keys are renamed across nodes.
func TestMultiSeesAllKeysAtOnce(t *testing.T) {
	nodetest.SkipHeavy(t)
	const movers = 4
	nodes := nodetest.Start(t, 3, 2)
	var wg sync.WaitGroup
	var over atomic.Bool
	for i := range movers {
		c := nodes[i%3].Client(t)
		name := func(n int) string { return nodetest.KeyOn(n%3, 3, fmt.Sprint("key", i, "-", n%30)) }
		c.Want("SET "+name(0)+" 1", "+OK|")
		wg.Go(func() {
			for n := 0; !over.Load(); n++ {
				c.Want("RENAME "+name(n)+" "+name(n+1), "+OK|")
			}
		})
	}
	for _, nd := range nodes {
		nd.Client(t).WantMulti(fmt.Sprintf("*2|:%d|:%[1]d|", movers), "DBSIZE", "DBSIZE")
	}
	over.Store(true)
	wg.Wait()
}

// TestBusy has a script lock a remote slot. Other requests must get BUSY after busy-reply-threshold, not --hold.
// Killing the script rolls it back.
func TestBusy(t *testing.T) {
	nodetest.Raced(t)
	settings := nodetest.DefaultSettings()
	settings.BusyAfter = 10
	nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 2, settings)
	a, b, free := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b"), nodetest.KeyOn(1, 2, "free")
	runner := nodes[0].Client(t)
	runner.Want("SET "+free+" 1", "+OK|")
	runner.Send(nodetest.Eval("redis.call('set', KEYS[2], 1) while true do redis.call('get', KEYS[1]) end", a, b))
	nodetest.WaitFor(t, "the script to have its slot", nodes[1].Keyspace.AnyTxnLocked)
	busy, aborted := "-"+resp.ErrBusy+"|", "-EXECABORT Transaction discarded because of: "+resp.ErrBusy+"|"
	for _, nd := range nodes {
		c := nd.Client(t)
		c.Send(strings.Repeat(nodetest.Cmd("GET "+b), 500))
		for range 500 {
			c.WantReply(busy)
		}
		c.WantMulti(aborted, "INCR "+b)
		c.WantMulti(aborted, "INCR "+nodetest.KeyOn(0, 2, "other"), "INCR "+b)
		c.Want("DBSIZE", busy)
		c.Want("GET "+free, "$1|1|")
	}
	nodes[0].Client(t).Want("SCRIPT KILL", "+OK|")
	if reply := runner.Reply(); !strings.Contains(reply, "killed") {
		t.Errorf("the script answers %q", reply)
	}
	nodetest.WaitFor(t, "the slot to be free", func() bool { return !nodes[1].Keyspace.AnyTxnLocked() })
	runner.Want("GET "+b, "$-1|")
}

// TestNotBusyBeforeThreshold runs a script beyond --hold and --node-timeout while it uses only one of its slots. Its
// clock must stay frozen, and waiting requests must succeed afterwards.
func TestNotBusyBeforeThreshold(t *testing.T) {
	testenv.CheckOnly(t, "a script spins for longer than the timeouts")
	settings := nodetest.DefaultSettings()
	settings.Hold = 3 * time.Second
	nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 2, settings)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	runner, single, multi := nodes[0].Client(t), nodes[0].Client(t), nodes[0].Client(t)
	runner.Send(nodetest.Eval(`local time = redis.call('time')
		redis.call('set', KEYS[1], 1)
		redis.call('set', KEYS[2], 0, 'px', 1)
		while redis.call('info', 'memory'):find('number_of_cached_scripts:1') do redis.call('get', KEYS[2]) end
		return {redis.call('persist', KEYS[2]), redis.call('incr', KEYS[2]), redis.call('time')[2] == time[2]}`, a, b))
	nodetest.WaitFor(t, "the script to have its slot", nodes[1].Keyspace.AnyTxnLocked)
	single.Send(nodetest.Cmd("GET " + b))
	multi.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("GET "+a), nodetest.Cmd("GET "+b), nodetest.Cmd("EXEC"))
	began := time.Now()
	nodetest.WaitFor(t, "the time-outs to pass", func() bool { return time.Since(began) > settings.Hold*3/2 })
	nodes[0].Client(t).Want("SCRIPT FLUSH", "+OK|") // the script sees that, and ends
	for _, reply := range []string{"+OK|", "+QUEUED|", "+QUEUED|", "*2|$1|1|$1|1|"} {
		multi.WantReply(reply)
	}
	single.WantReply("$1|1|")
	runner.WantReply("*3|:1|:1|:1|")
}

// TestScriptOverNodesNeedsReplicas checks that min-replicas-to-write applies to a distributed script if it writes.
func TestScriptOverNodesNeedsReplicas(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MinReplicas = 1
	c := nodetest.StartPartial(t, 2, 2, 1, settings)[0].Client(t)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c.Send(nodetest.Eval("return redis.pcall('set', KEYS[2], 1)", a, b), nodetest.Eval("return redis.call('exists', KEYS[1], KEYS[2])", a, b))
	c.WantReply("-" + resp.ErrNoReplicas + "|")
	c.WantReply(":0|")
}

// TestInfoOfScripts checks the script fields of INFO. An error that a script propagates counts once.
func TestInfoOfScripts(t *testing.T) {
	c := nodetest.Start(t, 1, 1)[0].Client(t)
	c.Want("SET k x", "+OK|")
	for {
		c.Want("CONFIG RESETSTAT", "+OK|")
		c.Send(nodetest.Eval("return redis.call('lpop', KEYS[1])", "k"))
		c.Reply()
		// otherwise a busy machine has restarted it as a long-running script
		if strings.Contains(c.Do("INFO commandstats"), "cmdstat_lpop:calls=1,") {
			break
		}
	}
	info := c.Do("INFO memory errorstats")
	for _, line := range []string{"number_of_cached_scripts:1|", "errorstat_WRONGTYPE:count=1|"} {
		if !strings.Contains(info, line) {
			t.Errorf("%q is not in %s", line, info)
		}
	}
}

// TestErrorsOfScriptOverNodes checks that each error of a distributed script is counted once.
func TestErrorsOfScriptOverNodes(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c := nodes[0].Client(t)
	c.Want("SET "+a+" x", "+OK|")
	for _, source := range []string{"return redis.call('lpop', KEYS[1])", "return redis.error_reply('MINE no')", "return redis.call('nothing')"} {
		c.Send(nodetest.Eval(source, a, b))
		c.Reply()
	}
	nodetest.WaitFor(t, "the errors to be counted", func() bool {
		return strings.Contains(c.Do("INFO errorstats"), "errorstat_ERR:count=1|errorstat_MINE:count=1|errorstat_WRONGTYPE:count=1|")
	})
}

// TestSortROWithPatterns checks that the BY and GET patterns of SORT_RO reach keys on any node.
func TestSortROWithPatterns(t *testing.T) {
	for _, nd := range append(nodetest.Start(t, 1, 1), nodetest.Start(t, 2, 1)...) {
		c := nd.Client(t)
		c.Do("DEL list")
		c.Want("RPUSH list a b", ":2|")
		c.Want("MSET w:a 2 w:b 1", "+OK|")
		c.Want("SORT_RO list BY w:* GET w:*", "*2|$1|1|$1|2|")
		c.Want("READONLY", "+OK|")
		c.Want("SORT_RO list BY w:*", "*2|$1|b|$1|a|")
	}
}

// TestWatchWithLongScript restarts a transaction because its script runs long. Only a change of the watched key aborts
// it.
func TestWatchWithLongScript(t *testing.T) {
	c := nodetest.Start(t, 1, 1)[0].Client(t)
	for changed, want := range map[string]string{"{a}other": "*1|:1|", "{a}watched": "*-1|"} {
		c.Want("WATCH {a}watched", "+OK|")
		c.Want("SET "+changed+" 1", "+OK|")
		c.Send(nodetest.Cmd("MULTI"), nodetest.Eval("for i = 1, 1e6 do end return 1", "{a}watched"), nodetest.Cmd("EXEC"))
		for _, reply := range []string{"+OK|", "+QUEUED|", want} {
			c.WantReply(reply)
		}
	}
}

// TestScriptWithoutLease checks that a long-running script is aborted and rolled back if its node loses the lease.
func TestScriptWithoutLease(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.Hold = 200 * time.Millisecond
	nd := nodetest.StartWithNodeTimeout(t, 1, 1, 1, settings)[0]
	c, other := nd.Client(t), nd.Client(t)
	c.Send(nodetest.Eval("redis.call('set', KEYS[1], 1) while true do end", "k"))
	nodetest.WaitFor(t, "the script to write", func() bool { return nd.Keyspace.AnyHolder() && nd.Keyspace.Keys() == 1 })
	nd.SetLease(0)
	if reply := c.Reply(); reply[0] != '-' {
		t.Errorf("got %q", reply)
	}
	nd.SetLease(1 << 62)
	nodetest.WaitFor(t, "the slot to be free", func() bool { return !nd.Keyspace.AnyTxnLocked() })
	other.Want("GET k", "$-1|")
}
