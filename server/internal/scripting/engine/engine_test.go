package engine

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// TestRunsAreIsolated checks that a script cannot leave state behind for the next one.
func TestRunsAreIsolated(t *testing.T) {
	e := New(Options{States: 1})
	for _, c := range []struct{ leave, look, want string }{
		{`KEYS[5] = 1 ARGV.x = 2`, `return {tostring(KEYS[5]), tostring(ARGV.x)}`, "*2\r\n$3\r\nnil\r\n$3\r\nnil\r\n"},
		{`setmetatable(KEYS, {__index = function() return 7 end})`, `return tostring(KEYS[1])`, "$3\r\nnil\r\n"},
		{`cjson.encode_number_precision(2)`, `return cjson.encode(1.2345)`, "$6\r\n1.2345\r\n"},
		{`redis.setresp(3)`, `return true`, ":1\r\n"},
		{`pcall(function() getmetatable("").__index = function() return 5 end end)`, `return ("x"):len()`, ":1\r\n"},
		{`pcall(function() getmetatable("").__add = function() return 5 end end)`, `return ("5") + 1`, ":6\r\n"},
		{`pcall(function() rawset(redis, "call", 1) end)`, `return type(redis.call)`, "$8\r\nfunction\r\n"},
		{`setfenv(1, {}) x = 5`, `return pcall(function() return x end) and 1 or 2`, ":2\r\n"},
		{`local g = setfenv(1, setmetatable({}, {__index = _G})) string = 5`, `return type(string)`, "$5\r\ntable\r\n"},
		{`coroutine.wrap(function() coroutine.yield() end)()`, `return tostring(coroutine.running())`, "$3\r\nnil\r\n"},
		{`error({err = "FOO x"})`, `return 1`, ":1\r\n"},
		{`local function f() return 1 + f() end f()`, `local function f(n) if n == 0 then return 0 end return 1 + f(n - 1) end return f(19000)`, ":19000\r\n"},
		{`return ("x"):rep(1e9)`, `return #("x"):rep(1e8)`, ":100000000\r\n"},
	} {
		eval(t, e, 2, c.leave)
		if got := string(eval(t, e, 2, c.look)); got != c.want {
			t.Errorf("after %s\n%s replies %q, not %q", c.leave, c.look, got, c.want)
		}
	}
}

// TestIdleStateHoldsNoValue matters because no limit of a node counts what an idle state holds.
func TestIdleStateHoldsNoValue(t *testing.T) {
	const size = 8 << 20
	liveBytes := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	for _, source := range []string{
		`return 1`,
		`return #redis.pcall('SET', KEYS[1], ARGV[2])`,
		`redis.pcall('SET', KEYS[1], ARGV[2], nil) return redis.call('PING')`,
		`redis.acl_check_cmd('SET', KEYS[1], ARGV[2]) return redis.call('PING')`,
		`KEYS.x = ARGV[2] .. 'x'`,
		`return ARGV[2]`,
		`error(ARGV[2])`,
	} {
		for _, kind := range []string{"script", "script with immutable arguments", "function"} {
			e := New(Options{States: 1})
			s, err := e.Compile([]byte(source))
			if err != nil {
				t.Fatal(err)
			}
			l, err := e.Load(t.Context(), []byte("#!lua name=l\nredis.register_function('f', function(KEYS, ARGV) "+source+" end)"))
			if err != nil {
				t.Fatal(err)
			}
			before := liveBytes()
			r := &Request{Proto: 2, Caller: basicCaller{}, Immutable: kind != "script", Keys: [][]byte{{'k'}}, Args: [][]byte{{'a'}, make([]byte, size)}}
			if kind == "function" {
				e.Call(t.Context(), nil, l.Functions[0], r)
			} else {
				e.Run(t.Context(), nil, s, r)
			}
			*r = Request{}
			if held := liveBytes() - before; held > size/2 {
				t.Errorf("%s as a %s: %d bytes stay", source, kind, held)
			}
			runtime.KeepAlive(e)
			runtime.KeepAlive(l)
		}
	}
}

func TestErrorMayBeAnArgumentTable(t *testing.T) {
	for _, source := range []string{`KEYS.err = 'MY failure' error(KEYS)`, `ARGV.err = 'MY failure' error(ARGV)`} {
		if got := string(eval(t, New(Options{}), 2, source)); !strings.HasPrefix(got, "-MY failure ") {
			t.Errorf("%s returned %q", source, got)
		}
	}
}

// TestConcurrentManyAtOnce runs the same scripts on many goroutines, which share compiled code and libraries.
func TestConcurrentManyAtOnce(t *testing.T) {
	e := New(Options{States: 4})
	sources := []string{
		`local t = {} for i = 1, 50 do t["k" .. i] = i end local n = 0 for k, v in pairs(t) do n = n + v end return n`,
		`return cjson.encode({KEYS[1], ("%d"):format(5), string.upper("x")})`,
		`return {pcall(function() return x end)}`,
		`local c = coroutine.wrap(function(a) a = a + coroutine.yield(a) return a end) return c(1) + c(2)`,
		`return setmetatable({}, {__index = string}).format("%s", KEYS[1])`,
	}
	var want []string
	for _, source := range sources {
		want = append(want, string(eval(t, e, 2, source)))
	}
	var all sync.WaitGroup
	for g := range 8 {
		all.Go(func() {
			for i := range 200 {
				n := (g + i) % len(sources)
				s, err := e.Compile([]byte(sources[n]))
				if err != nil {
					t.Error(err)
					return
				}
				if got := e.Run(context.Background(), nil, s, &Request{Proto: 2, Caller: basicCaller{}}); string(got) != want[n] {
					t.Errorf("%s replied %q, not %q", sources[n], got, want[n])
				}
				if i%50 == 0 {
					e.Flush()
				}
			}
		})
	}
	all.Wait()
}

// TestScriptsAreFound checks lookup by SHA1 digest, eviction from the cache, and Flush.
func TestScriptsAreFound(t *testing.T) {
	e := New(Options{Scripts: func() int { return 10_000 }})
	s, err := e.Compile([]byte("return 1"))
	if err != nil {
		t.Fatal(err)
	}
	if s.SHA != "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" || e.Script([]byte(s.SHA)) != s || e.Script([]byte("x")) != nil {
		t.Errorf("%s is not found", s.SHA)
	}
	for i := range 1000 {
		if s, err = e.Compile(fmt.Appendf(nil, "return %d + 1", i)); err != nil {
			t.Fatal(err)
		}
	}
	if e.Script([]byte(s.SHA)) != s || e.mu.bytes > 10_000 || len(e.mu.bySource) != len(e.mu.bySHA) {
		t.Errorf("%d bytes are kept", e.mu.bytes)
	}
	if e.Flush(); e.Script([]byte(s.SHA)) != nil {
		t.Error("a script is there after Flush")
	}
	if _, err = e.Compile([]byte(strings.Repeat(" ", MaxSource+1))); err == nil {
		t.Error("a script of any length is taken")
	}
}

// TestFlags checks the parsing of shebang lines.
func TestFlags(t *testing.T) {
	for source, want := range map[string]Flags{
		"return 1":               Compat,
		"#!lua\nreturn 1":        0,
		"#!lua flags=\nreturn 1": 0,
		"#!lua flags=no-writes,allow-oom\nreturn 1":   NoWrites | AllowOOM,
		"#!lua flags=allow-cross-slot-keys\nreturn 1": AllowCrossSlot,
	} {
		if s, err := New(Options{}).Compile([]byte(source)); err != nil || s.Flags != want {
			t.Errorf("%q: %v, %v", source, s, err)
		}
	}
	for source, want := range map[string]string{
		"#!lua flags=x\n":     "ERR Unexpected flag in script shebang: x",
		"#!lua foo\n":         "ERR Unknown lua shebang option: foo",
		"#!lua":               "ERR Invalid script shebang",
		"#!python\n":          "ERR Unexpected engine in script shebang: #!python",
		"#!lua \"x\nreturn 1": "ERR Invalid engine in script shebang",
	} {
		if _, err := New(Options{}).Compile([]byte(source)); err == nil || err.Error() != want {
			t.Errorf("%q: %v", source, err)
		}
	}
}

// signalCaller is a Caller that signals each call on its channel.
type signalCaller chan struct{}

func (s signalCaller) Call([][]byte, int) []byte {
	s <- struct{}{}
	return []byte("+OK\r\n")
}

func (signalCaller) Allowed([][]byte) (allowed, known bool) { return false, false }

// TestConcurrentWaitingForAState has a run wait for another one, until its own context ends.
func TestConcurrentWaitingForAState(t *testing.T) {
	e := New(Options{States: 1})
	running := make(signalCaller)
	busy, err := e.Compile([]byte("redis.call('x') while true do end"))
	if err != nil {
		t.Fatal(err)
	}
	stopper, ended := &Stopper{}, make(chan []byte)
	go func() {
		ended <- e.Run(context.Background(), nil, busy, &Request{Proto: 2, Caller: running, Stopper: stopper})
	}()
	<-running
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(errors.New("no more time"))
	if got := e.Run(ctx, nil, busy, &Request{Proto: 2, Caller: basicCaller{}}); string(got) != "-ERR no more time\r\n" {
		t.Errorf("%q", got)
	}
	stopper.Stop(ErrKilled)
	if got := <-ended; !strings.HasPrefix(string(got), "-ERR Script killed by user") {
		t.Errorf("%q", got)
	}
}
