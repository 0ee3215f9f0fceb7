package command

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func (cl *cluster) eval(script string, args ...string) string {
	all := [][]byte{[]byte("EVAL"), []byte(script)}
	for _, arg := range args {
		all = append(all, []byte(arg))
	}
	return string(cl.do(all...))
}

// evalUntimed is eval in virtual time, where even the slowest machine stays within a script's time budget.
func (cl *cluster) evalUntimed(t *testing.T, script string, args ...string) (reply string) {
	t.Helper()
	synctest.Test(t, func(*testing.T) { reply = cl.eval(script, args...) })
	return reply
}

// Covers allowed and forbidden calls from scripts.
func TestScriptCalls(t *testing.T) {
	cl := newCluster(1)
	for _, c := range []struct {
		script string
		args   []string
		want   string
	}{
		{"return redis.call('set', KEYS[1], ARGV[1])", []string{"1", "a", "5"}, "+OK\r\n"},
		{"redis.call('incr', KEYS[1]) return redis.call('get', KEYS[1])", []string{"1", "a"}, "$1\r\n6\r\n"},
		{"return redis.call('mset', 'b', 1, 'c', 2)", []string{"0"}, "+OK\r\n"},
		{"return redis.call('mget', 'a', 'b', 'c', 'd')", []string{"1", "a"}, "*4\r\n$1\r\n6\r\n$1\r\n1\r\n$1\r\n2\r\n$-1\r\n"},
		{"redis.call('select', 3) redis.call('set', KEYS[1], 'x') redis.call('select', 0) return redis.call('get', KEYS[1])", []string{"1", "a"}, "$1\r\n6\r\n"},
		{"redis.call('select', 3) return redis.call('get', KEYS[1])", []string{"1", "a"}, "$1\r\nx\r\n"},
		{"return redis.call('get', KEYS[1])", []string{"1", "a"}, "$1\r\n6\r\n"},
		{"return redis.call('blpop', KEYS[1], 0)", []string{"1", "list"}, "$-1\r\n"},
		{"return redis.call('ping')", []string{"0"}, "+PONG\r\n"},
		{"return redis.call('dbsize')", []string{"0"}, ":3\r\n"},
		{"return redis.pcall('get').err", []string{"0"}, "$58\r\nERR Wrong number of args calling Redis command from script\r\n"},
		{"return redis.pcall('foo').err", []string{"0"}, "$44\r\nERR Unknown Redis command called from script\r\n"},
		{"return redis.pcall('eval', 'return 1', 0).err", []string{"0"}, "$49\r\nERR This Redis command is not allowed from script\r\n"},
		{"return redis.pcall('mset', 'a').err", []string{"0"}, "$58\r\nERR Wrong number of args calling Redis command from script\r\n"},
		{"return redis.pcall('incr', KEYS[1]).err", []string{"1", "list"}, "-"},
		{"#!lua flags=no-writes\nreturn redis.pcall('set', KEYS[1], 1).err", []string{"1", "a"}, "$58\r\nERR Write commands are not allowed from read-only scripts.\r\n"},
		{"return 1", []string{"x"}, "-ERR value is not an integer or out of range\r\n"},
		{"return 1", []string{"2", "a"}, "-ERR Number of keys can't be greater than number of args\r\n"},
		{"return 1", []string{"-1"}, "-ERR Number of keys can't be negative\r\n"},
		{"return", []string{"0"}, "$-1\r\n"},
		{"return }", []string{"0"}, "-ERR Error compiling script (new function): user_script:1: unexpected symbol near '}'\r\n"},
	} {
		got := cl.evalUntimed(t, c.script, c.args...)
		if c.want != "-" && got != c.want {
			t.Errorf("%s %v\n got %q\nwant %q", c.script, c.args, got, c.want)
		}
	}
}

func TestScriptEffects(t *testing.T) {
	cl := newCluster(1)
	cl.evalUntimed(t, "redis.call('set', KEYS[1], 1) redis.call('incr', KEYS[1]) redis.call('get', KEYS[1]) redis.call('lpush', 'other', 'x')", "1", "a")
	var got []string
	for _, e := range cl.sinks[0].effects {
		got = append(got, strings.ToLower(e.String()))
	}
	if want := `0: ["set" "a" "1"]; 0: ["incr" "a"]; 0: ["lpush" "other" "x"]`; strings.Join(got, "; ") != want {
		t.Errorf("got %s", got)
	}
}

// A script that exceeds its budget must roll back completely, and ask for a restart.
func TestScriptBudget(t *testing.T) {
	cl := newCluster(1)
	cl.evalUntimed(t, "return redis.call('set', KEYS[1], 5)", "1", "a")
	cl.sinks[0].effects = nil
	c := cl.nodes[0]
	for _, script := range []string{
		"while true do end", "while true do redis.call('incr', KEYS[1]) end", "return string.rep('x', 1e8)", "while true do pcall(function() while true do end end) end",
		"redis.call('set', KEYS[1], 'x', 'EX', 100) redis.call('lpush', 'list', 1) while true do end", "redis.call('del', KEYS[1]) while true do end",
	} {
		if got := cl.eval(script, "1", "a"); got != "" || !c.needsTxn {
			t.Errorf("%s: %q", script, got)
		}
		if got := cl.text("GET a") + cl.text("TTL a") + cl.text("EXISTS list"); got != "$1\r\n5\r\n:-1\r\n:0\r\n" {
			t.Errorf("%s has left %q", script, got)
		}
	}
	if got := cl.evalUntimed(t, "return redis.call('incr', KEYS[1])", "1", "a"); got != ":6\r\n" {
		t.Errorf("after that: %q", got)
	}
}

// execOf runs a transaction as an event loop would, and returns its reply.
func (cl *cluster) execOf(t *testing.T, lines ...[]string) string {
	t.Helper()
	var q Queue
	for _, line := range lines {
		var args [][]byte
		var raw resp.Writer
		raw.Array(len(line))
		for _, arg := range line {
			args = append(args, []byte(arg))
			raw.BulkString(arg)
		}
		q.Add(testTable.Lookup(args), raw.B, len(args), 0, 2)
	}
	var rd resp.Reader
	rd.Feed(q.Request())
	cmd, ok, err := rd.Next()
	if !ok || err != nil {
		t.Fatal(err)
	}
	return string(cl.on(0, cmd.Args, func(c *Ctx) { c.Execute(testTable.LookupInternal(cmd.Args)) }))
}

// slowSink makes each write take longer than txnScriptTime.
type slowSink struct{}

func (slowSink) Effect(uint16, int, [][]byte) { <-time.After(txnScriptTime + time.Millisecond) }

// The scripts of a transaction share a time budget, because many short ones could stall the event loop.
func TestScriptsShareABudget(t *testing.T) {
	cl := newCluster(1)
	c := cl.nodes[0]
	c.KS = store.New(store.Options{Hash: testHash, Sink: slowSink{}})
	cl.evalUntimed(t, "return 1", "0")
	if got := cl.execOf(t, []string{"INCR", "a"}, []string{"EVAL", "return 1", "1", "a"}); got != "" || !c.needsTxn || cl.text("EXISTS a") != ":0\r\n" {
		t.Errorf("got %q", got)
	}
}

// Compiling a long script can take a second, so an event loop must not do it. Invalid and evicted scripts are not
// cached.
func TestLoopsCompileNothingLong(t *testing.T) {
	cl := newCluster(1)
	c := cl.nodes[0]
	c.Scripts = registry.New(registry.Options{})
	long := "local x = 0 " + strings.Repeat("x = 1 ", 1000)
	sum, err := c.Scripts.Load([]byte(long))
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range [][]string{{"EVAL", long + "}", "1", "a"}, {"EVALSHA", sum, "1", "a"}} {
		if got := cl.do([]byte(line[0]), []byte(line[1]), []byte("0")); len(got) > 0 || !c.needsTxn {
			t.Errorf("%s: got %q", line[0], got)
		}
		if got := cl.execOf(t, line); got != "" || !c.needsTxn {
			t.Errorf("%s in a transaction: got %q", line[0], got)
		}
	}
}

// Flushes all scripts and functions in the middle of a transaction.
func TestTransactionKeepsItsScripts(t *testing.T) {
	const body = "return redis.call('incr', 'undeclared')"
	for _, name := range slices.Repeat([]string{"EVALSHA", "FCALL"}, 20) { // some attempts exceed their budget
		cl := newCluster(1)
		c, n := cl.nodes[0], registry.New(registry.Options{})
		called, err := n.Load([]byte(body))
		if name == "FCALL" {
			called, err = "f", n.Change(&registry.Change{Add: [][]byte{[]byte("#!lua name=l\nredis.register_function('f', function() " + body + " end)")}})
		}
		if err != nil {
			t.Fatal(err)
		}
		c.Scripts, c.Serves = n, func(uint16) bool {
			n.Flush()
			return n.Change(&registry.Change{Flush: true}) == nil
		}
		call := []string{name, called, "1", "a"}
		got := cl.execOf(t, call, call)
		if got != "*2\r\n:1\r\n:2\r\n" && (!c.needsTxn || cl.text("EXISTS undeclared") != ":0\r\n") {
			t.Fatalf("%s: got %q", name, got)
		}
	}
}

// An attempt on the event loop is interrupted, which discards the
// library's Lua state. If each transaction made one, each would run the library's body again.
func TestLongFunctionKeepsItsStateInTransactions(t *testing.T) {
	cl := newCluster(1)
	c, n := cl.nodes[0], registry.New(registry.Options{})
	c.Scripts = n
	source := "#!lua name=l\nlocal n = 0 redis.register_function('f', function(_, a) while a[1] do end n = n + 1 return n end)"
	if err := n.Change(&registry.Change{Add: [][]byte{[]byte(source)}}); err != nil {
		t.Fatal(err)
	}
	fn := n.Function([]byte("f"))
	fn.MarkLong()
	for _, want := range []string{":1\r\n", ":2\r\n", ":3\r\n"} {
		if got := cl.execOf(t, []string{"INCR", "a"}, []string{"FCALL", "f", "1", "a", "spin"}); got != "" || !c.needsTxn {
			t.Fatalf("the transaction replies %q", got)
		}
		if got := string(n.CallLong(nil, fn, &engine.Request{Proto: 2})); got != want {
			t.Errorf("the offloaded call replies %q, want %q", got, want)
		}
	}
	if got := cl.text("EXISTS a"); got != ":0\r\n" {
		t.Errorf("the transactions were not rolled back: %q", got)
	}
}

func TestDeleteLibraryWithoutName(t *testing.T) {
	cl := newCluster(1)
	cl.nodes[0].Scripts = registry.New(registry.Options{})
	if got := string(cl.do([]byte("FUNCTION"), []byte("DELETE"), []byte{})); got != "-ERR Library not found\r\n" {
		t.Errorf("got %q", got)
	}
}

// TestScriptsAreRecognized checks what keeps scripts away from the transaction planner, which cannot run them: the
// router can tell that a transaction has one, and no script can call another.
func TestScriptsAreRecognized(t *testing.T) {
	for i := range testTable.Len() {
		row := testTable.At(i)
		if !row.RunsScript() {
			continue
		}
		if !row.Has(NoScript) {
			t.Errorf("a script may call %s", row.Name)
		}
		var call resp.Writer
		call.Array(3)
		appendBulks(&call, [][]byte{[]byte(row.Name), []byte("x"), []byte("0")})
		var q Queue
		q.Add(row, call.B, 3, 0, 2)
		var rd resp.Reader
		rd.Feed(q.Request())
		if cmd, ok, err := rd.Next(); !ok || err != nil || !testTable.HasScripts(cmd.Args) {
			t.Errorf("HasScripts misses %s (%v)", row.Name, err)
		}
	}
}

// A run may exceed its budget only because it was preempted, which must not cut the following batches too.
func TestBatchedScriptIsNotMarkedLong(t *testing.T) {
	cl := newCluster(1)
	c, row := cl.nodes[0], testTable.LookupName("eval")
	c.Scripts = registry.New(registry.Options{})
	args := [][]byte{[]byte("EVAL"), []byte("while true do end"), []byte("1"), []byte("a")}
	for _, batched := range []bool{true, false} {
		cl.on(0, args, func(c *Ctx) { c.ExecuteMember(row, batched) })
		s, err := findScript(c.Scripts, row, args, c.Scripts.Script)
		if err != nil {
			t.Fatal(err)
		}
		if s.IsLong() == batched {
			t.Errorf("batched and marked as long: both %v", batched)
		}
	}
}
