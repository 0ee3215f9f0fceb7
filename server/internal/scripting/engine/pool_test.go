package engine

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// counting loads a library whose function counts its calls, runs code, and returns the count. The code sees args, and
// has the table kept for its own use.
func counting(t testing.TB, e *Engine, code string) *Function {
	t.Helper()
	l, err := e.Load(t.Context(), []byte(`#!lua name=l
		local calls, kept = 0, {}
		redis.log(redis.LOG_NOTICE, "loaded")
		redis.register_function("f", function(keys, args) calls = calls + 1 do `+code+` end return calls end)`))
	if err != nil {
		t.Fatal(err)
	}
	return l.Functions[0]
}

// fcall calls a function, and returns its reply without the line end.
func fcall(t testing.TB, e *Engine, fn *Function, r Request, args ...string) string {
	r.Proto = 2
	if r.Caller == nil {
		r.Caller = basicCaller{}
	}
	for _, arg := range args {
		r.Args = append(r.Args, []byte(arg))
	}
	return strings.TrimSpace(string(e.Call(t.Context(), nil, fn, &r)))
}

// TestLibraryBodyRunsOnce: calls that follow each other share the library's variables, whichever engine makes them.
func TestLibraryBodyRunsOnce(t *testing.T) {
	lines := 0
	options := Options{Log: func(int, string) { lines++ }}
	loader, other := New(options), New(options)
	fn := counting(t, loader, `
		if calls == 1 then
			kept.redis, kept.code, kept.args = redis, loadstring("return 7"), args
			cjson.encode_number_precision(3)
		end
		assert(kept.redis == redis and kept.code() == 7 and kept.args[1] == "0" and cjson.encode(3.14159) == "3.14")`)
	for i, e := range []*Engine{loader, other, other, loader} {
		if got := fcall(t, e, fn, Request{}, itoa(i)); got != ":"+itoa(i+1) {
			t.Errorf("call %d: %q", i+1, got)
		}
		if got := string(eval(t, e, 2, `return cjson.encode(3.14159)`)); got != "$7\r\n3.14159\r\n" {
			t.Errorf("a script sees the library's settings: %q", got)
		}
	}
	loader.Retain(nil)
	for range 2 {
		if got := fcall(t, other, fn, Request{}, "0"); got != ":1" || loader.pool.bytes != 0 || len(loader.pool.idle) != 0 {
			t.Errorf("an unloaded library replies %q, and keeps %d bytes", got, loader.pool.bytes)
		}
	}
	if lines != 1 {
		t.Errorf("the body has logged %d lines", lines)
	}
}

// TestWhichCallsDiscardTheState: the next call never sees variables that an interrupted call has half updated.
func TestWhichCallsDiscardTheState(t *testing.T) {
	stopper := &Stopper{}
	for _, c := range []struct {
		name, code string
		request    Request
		survives   bool
	}{
		{"error", `error("x")`, Request{}, true},
		{"failed command", `redis.call("x")`, Request{}, true},
		{"garbage", `for i = 1, 40 do local s = ("x"):rep(2^20) end`, Request{}, true},
		{"abandoned coroutine", `coroutine.wrap(function() coroutine.yield() end)()`, Request{}, true},
		{"dead coroutine", `kept.c = coroutine.create(function() end) coroutine.resume(kept.c)`, Request{}, true},
		{"suspended coroutine", `kept.c = coroutine.wrap(function() coroutine.yield() end) kept.c()`, Request{}, false},
		{"killed", `redis.call("x")`, Request{Stopper: stopper, Caller: stoppingCaller{stopper: stopper}}, false},
		{"time budget", `while true do end`, Request{Budget: time.Nanosecond}, false},
		{"memory budget", `local s = ("x"):rep(2^20)`, Request{Memory: 1 << 10}, false},
		{"out of memory", `pcall(string.rep, "x", 2^30)`, Request{}, false},
		{"retains too much", `kept.s = ("x"):rep(17 * 2^20)`, Request{}, false},
	} {
		e, goroutines := New(Options{Memory: 32 << 20}), runtime.NumGoroutine()
		fn := counting(t, e, `if args[1] then `+c.code+` end`)
		fcall(t, e, fn, c.request, "run")
		if got := fcall(t, e, fn, Request{}); got != map[bool]string{true: ":2", false: ":1"}[c.survives] {
			t.Errorf("%s: the next call replies %q", c.name, got)
		}
		if n := runtime.NumGoroutine() - goroutines; n > 0 {
			t.Errorf("%s: %d goroutines are left", c.name, n)
		}
	}
}

// TestRetainedMemoryIsCounted: the pool counts at least what a library holds, and the limit holds over many calls.
func TestRetainedMemoryIsCounted(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	long := strings.Repeat("x", 256<<10)
	for _, value := range []string{
		`args[2]`,
		`args[1]`,
		`loadstring("return '" .. args[2] .. "'")()`,
		`next(loadstring("return {name = 1} --" .. args[2])())`,
		`coroutine.create(function(s) error({s}) end) coroutine.resume(kept[calls], args[2])`,
	} {
		e := New(Options{})
		fn, before := counting(t, e, `kept[calls] = `+value), heap()
		for i := range 12 {
			if got := fcall(t, e, fn, Request{}, "short", long); got != ":"+itoa(i+1) {
				t.Fatalf("%s: %q", value, got)
			}
		}
		if held := heap() - before; held > e.pool.bytes+1<<20 {
			t.Errorf("%s: the library holds %d bytes, and %d are counted", value, held, e.pool.bytes)
		}
	}
	e := New(Options{})
	fn := counting(t, e, `kept[calls] = args[1]`)
	for range 3 * maxRetained / len(long) {
		if fcall(t, e, fn, Request{}, long); e.pool.bytes > 2*maxRetained+stateBytes {
			t.Fatalf("the library holds %d bytes", e.pool.bytes)
		}
	}
}

// TestPoolEvictsLeastRecentlyUsed loads more libraries than the pool has capacity for.
func TestPoolEvictsLeastRecentlyUsed(t *testing.T) {
	e := New(Options{})
	hot, cold := counting(t, e, ""), counting(t, e, "")
	fcall(t, e, cold, Request{})
	for i := range maxPooled / stateBytes {
		counting(t, e, "")
		if got := fcall(t, e, hot, Request{}); got != ":"+itoa(i+1) || e.pool.bytes > maxPooled {
			t.Fatalf("call %d replies %q, with %d bytes in the pool", i+1, got, e.pool.bytes)
		}
	}
	if got := fcall(t, e, cold, Request{}); got != ":1" {
		t.Errorf("the least recently used library replies %q", got)
	}
}

// TestConcurrentCallsShareNoState checks that concurrent calls of a function do not share its library's variables.
func TestConcurrentCallsShareNoState(t *testing.T) {
	e := New(Options{States: 4})
	fn := counting(t, e, `kept.mine = args[1] for i = 1, 5000 do assert(kept.mine == args[1]) end`)
	var all sync.WaitGroup
	for g := range 8 {
		all.Go(func() {
			for i := range 10 {
				if got := fcall(t, e, fn, Request{}, fmt.Sprint(g, i)); got[0] != ':' {
					t.Errorf("%q", got)
				}
			}
		})
	}
	all.Wait()
	if n := e.pool.lru.Len(); n < 1 || n > 4 {
		t.Errorf("the library has %d states", n)
	}
}

// BenchmarkFunction measures a call of a function that reads one key.
func BenchmarkFunction(b *testing.B) {
	e := New(Options{})
	fn := counting(b, e, `redis.call("get", keys[1])`)
	r := &Request{Keys: [][]byte{[]byte("x")}, Proto: 2, Caller: &mapCaller{m: map[string]string{"x": "a"}}}
	var out []byte
	b.ReportAllocs()
	for b.Loop() {
		out = e.Call(b.Context(), out[:0], fn, r)
	}
}
