package node

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// eval is the request for a script.
func eval(script string, keys ...string) string {
	w := resp.Writer{}
	w.Array(3 + len(keys))
	for _, arg := range append([]string{"EVAL", script, fmt.Sprint(len(keys))}, keys...) {
		w.BulkString(arg)
	}
	return string(w.B)
}

// TestMultiAllKeys has commands about all keys in transactions and scripts, through a single node and through one of three with replicas.
func TestMultiAllKeys(t *testing.T) {
	slowUnderRace(t)
	for _, nd := range []*testNode{startNodes(t, 1, 2)[0], startTogether(t)[1]} {
		c := nd.client(t)
		a, b := keyOn(0, 3, "a"), keyOn(2, 3, "b")
		bulk := fmt.Sprintf("$%d|%s|", len(a), a)
		c.wantMulti("*1|:0|", "DBSIZE")
		c.wantMulti("*8|+OK|+OK|:2|*1|"+bulk+"+OK|:0|*2|$1|0|*0|$-1|", "SET "+a+" 1", "SET "+b+" 1", "DBSIZE", "KEYS a*", "FLUSHALL", "DBSIZE", "SCAN 0", "RANDOMKEY")
		c.wantMulti("*8|+OK|+OK|$-1|+OK|"+bulk+"*2|$1|0|*1|"+bulk+"+OK|+OK|",
			"SET "+a+" 1", "SWAPDB 0 1", "GET "+a, "SELECT 1", "RANDOMKEY", "SCAN 0 COUNT 5000", "SWAPDB 0 1", "SELECT 0")
		c.wantMulti("*4|-ERR syntax error|-ERR DB index is out of range|+PONG|:1|", "FLUSHDB X", "SWAPDB 0 99", "PING", "DBSIZE")

		c.want("WATCH "+b, "+OK|")
		c.want("SET "+b+" 2", "+OK|")
		c.wantMulti("*-1|", "FLUSHDB")
		c.send(eval("return {#redis.call('keys', '*'), redis.call('flushdb'), redis.call('set', KEYS[1], 1), redis.call('dbsize')}", b))
		c.wantReply("*4|:2|+OK|+OK|:1|")
		c.send(eval(`for i = 1, 30 do redis.call('set', 'k' .. i, 1) end
			local at, seen = '0', 0
			repeat local got = redis.call('scan', at, 'count', 4) at, seen = got[1], seen + #got[2] until at == '0'
			return seen`))
		c.wantReply(":31|")
	}
}

// TestMultiSeesAllKeysAtOnce has others move keys from node to node meanwhile. A transaction always counts the same number.
func TestMultiSeesAllKeysAtOnce(t *testing.T) {
	slowUnderRace(t)
	const movers = 4
	nodes := startNodes(t, 3, 2)
	var wg sync.WaitGroup
	var over atomic.Bool
	for i := range movers {
		c := nodes[i%3].client(t)
		name := func(n int) string { return keyOn(n%3, 3, fmt.Sprint("key", i, "-", n%30)) }
		c.want("SET "+name(0)+" 1", "+OK|")
		wg.Go(func() {
			for n := 0; !over.Load(); n++ {
				c.want("RENAME "+name(n)+" "+name(n+1), "+OK|")
			}
		})
	}
	for _, nd := range nodes {
		nd.client(t).wantMulti(fmt.Sprintf("*2|:%d|:%[1]d|", movers), "DBSIZE", "DBSIZE")
	}
	over.Store(true)
	wg.Wait()
}

// TestBusy has a script keep a slot of another node. Whoever needs it gets BUSY after busy-reply-threshold, and not after --hold. The script is taken back.
func TestBusy(t *testing.T) {
	settings := testSettings
	settings.BusyAfter = 10
	nodes := startImpatient(t, 2, 2, 2, settings)
	a, b, free := keyOn(0, 2, "a"), keyOn(1, 2, "b"), keyOn(1, 2, "free")
	runner := nodes[0].client(t)
	runner.want("SET "+free+" 1", "+OK|")
	runner.send(eval("redis.call('set', KEYS[2], 1) while true do redis.call('get', KEYS[1]) end", a, b))
	waitFor(t, "the script to have its slot", nodes[1].ks.AnyTaken)
	busy, aborted := "-"+resp.ErrBusy+"|", "-EXECABORT Transaction discarded because of: "+resp.ErrBusy+"|"
	for _, nd := range nodes {
		c := nd.client(t)
		c.send(strings.Repeat(cmd("GET "+b), 500))
		for range 500 {
			c.wantReply(busy)
		}
		c.wantMulti(aborted, "INCR "+b)
		c.wantMulti(aborted, "INCR "+keyOn(0, 2, "other"), "INCR "+b)
		c.want("DBSIZE", busy)
		c.want("GET "+free, "$1|1|")
	}
	nodes[0].client(t).want("SCRIPT KILL", "+OK|")
	if reply := runner.reply(); !strings.Contains(reply, "killed") {
		t.Errorf("the script answers %q", reply)
	}
	waitFor(t, "the slot to be free", func() bool { return !nodes[1].ks.AnyTaken() })
	runner.want("GET "+b, "$-1|")
}

// TestNotBusyBeforeThreshold has a script take longer than --hold and --node-timeout, while it uses only one of its slots. Time stands still for it.
// It ends, and others get their turn.
func TestNotBusyBeforeThreshold(t *testing.T) {
	slowUnderRace(t)
	testenv.CheckOnly(t, "a script spins for longer than the timeouts")
	settings := testSettings
	settings.Hold = 3 * time.Second
	nodes := startImpatient(t, 2, 2, 2, settings)
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	runner, single, multi := nodes[0].client(t), nodes[0].client(t), nodes[0].client(t)
	runner.send(eval(`local time = redis.call('time')
		redis.call('set', KEYS[1], 1)
		redis.call('set', KEYS[2], 0, 'px', 1)
		while redis.call('info', 'memory'):find('number_of_cached_scripts:1') do redis.call('get', KEYS[2]) end
		return {redis.call('persist', KEYS[2]), redis.call('incr', KEYS[2]), redis.call('time')[2] == time[2]}`, a, b))
	waitFor(t, "the script to have its slot", nodes[1].ks.AnyTaken)
	single.send(cmd("GET " + b))
	multi.send(cmd("MULTI"), cmd("GET "+a), cmd("GET "+b), cmd("EXEC"))
	began := time.Now()
	waitFor(t, "the time-outs to pass", func() bool { return time.Since(began) > settings.Hold*3/2 })
	nodes[0].client(t).want("SCRIPT FLUSH", "+OK|") // the script sees that, and ends
	for _, reply := range []string{"+OK|", "+QUEUED|", "+QUEUED|", "*2|$1|1|$1|1|"} {
		multi.wantReply(reply)
	}
	single.wantReply("$1|1|")
	runner.wantReply("*3|:1|:1|:1|")
}

// TestScriptOverNodesNeedsReplicas: min-replicas-to-write also holds for a script whose keys have several owners, if it writes.
func TestScriptOverNodesNeedsReplicas(t *testing.T) {
	settings := testSettings
	settings.MinReplicas = 1
	c := startSome(t, 2, 2, 1, settings)[0].client(t)
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	c.send(eval("return redis.pcall('set', KEYS[2], 1)", a, b), eval("return redis.call('exists', KEYS[1], KEYS[2])", a, b))
	c.wantReply("-" + resp.ErrNoReplicas + "|")
	c.wantReply(":0|")
}

// TestInfoOfScripts looks at what INFO says of scripts. An error that a script passes on counts once.
func TestInfoOfScripts(t *testing.T) {
	c := startNodes(t, 1, 1)[0].client(t)
	c.want("SET k x", "+OK|")
	for {
		c.want("CONFIG RESETSTAT", "+OK|")
		c.send(eval("return redis.call('lpop', KEYS[1])", "k"))
		c.reply()
		if strings.Contains(c.do("INFO commandstats"), "cmdstat_lpop:calls=1,") { // else a busy machine has made it begin again beside the loop
			break
		}
	}
	info := c.do("INFO memory errorstats")
	for _, line := range []string{"number_of_cached_scripts:1|", "errorstat_WRONGTYPE:count=1|"} {
		if !strings.Contains(info, line) {
			t.Errorf("%q is not in %s", line, info)
		}
	}
}

// TestErrorsOfScriptOverNodes: the errors of a script beside the event loops count once each, too.
func TestErrorsOfScriptOverNodes(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	c := nodes[0].client(t)
	c.want("SET "+a+" x", "+OK|")
	for _, source := range []string{"return redis.call('lpop', KEYS[1])", "return redis.error_reply('MINE no')", "return redis.call('nothing')"} {
		c.send(eval(source, a, b))
		c.reply()
	}
	waitFor(t, "the errors to be counted", func() bool {
		return strings.Contains(c.do("INFO errorstats"), "errorstat_ERR:count=1|errorstat_MINE:count=1|errorstat_WRONGTYPE:count=1|")
	})
}

// TestSortROWithPatterns has SORT_RO find keys of any owner, as SORT does.
func TestSortROWithPatterns(t *testing.T) {
	for _, nd := range append(startNodes(t, 1, 1), startNodes(t, 2, 1)...) {
		c := nd.client(t)
		c.do("DEL list")
		c.want("RPUSH list a b", ":2|")
		c.want("MSET w:a 2 w:b 1", "+OK|")
		c.want("SORT_RO list BY w:* GET w:*", "*2|$1|1|$1|2|")
		c.want("READONLY", "+OK|")
		c.want("SORT_RO list BY w:*", "*2|$1|b|$1|a|")
	}
}

// TestWatchWithLongScript has a transaction begin again beside the loops, because its script takes long. Only a change of the watched key itself ends it.
func TestWatchWithLongScript(t *testing.T) {
	c := startNodes(t, 1, 1)[0].client(t)
	for changed, want := range map[string]string{"{a}other": "*1|:1|", "{a}watched": "*-1|"} {
		c.want("WATCH {a}watched", "+OK|")
		c.want("SET "+changed+" 1", "+OK|")
		c.send(cmd("MULTI"), eval("for i = 1, 1e6 do end return 1", "{a}watched"), cmd("EXEC"))
		for _, reply := range []string{"+OK|", "+QUEUED|", want} {
			c.wantReply(reply)
		}
	}
}

// TestScriptWithoutLease has a node lose its lease while a long script runs, which is given up then. Nothing of the script remains when the lease is back.
func TestScriptWithoutLease(t *testing.T) {
	settings := testSettings
	settings.Hold = 200 * time.Millisecond
	nd := startImpatient(t, 1, 1, 1, settings)[0]
	c, other := nd.client(t), nd.client(t)
	c.send(eval("redis.call('set', KEYS[1], 1) while true do end", "k"))
	waitFor(t, "the script to write", func() bool { return nd.ks.AnyHolder() && nd.ks.Keys() == 1 })
	nd.setLease(0)
	if reply := c.reply(); reply[0] != '-' {
		t.Errorf("got %q", reply)
	}
	nd.setLease(1 << 62)
	waitFor(t, "the slot to be free", func() bool { return !nd.ks.AnyTaken() })
	other.want("GET k", "$-1|")
}
