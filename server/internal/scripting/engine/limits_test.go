package engine

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// greedy are scripts that would take all memory. Each must end with an error.
var greedy = map[string]string{
	"doubled string":      `local s = "x" while true do s = s .. s end`,
	"joined string":       `local s = ("x"):rep(1e6) while true do s = s .. s .. s .. s .. s .. s .. s .. s end`,
	"repeated string":     `return ("x"):rep(2^31 - 1)`,
	"repeated twice":      `return ("x"):rep(1e6):rep(1e6)`,
	"replaced string":     `return ("x"):rep(1e6):gsub("x", ("y"):rep(1e4))`,
	"replaced by calls":   `local b = ("y"):rep(1e5) return ("x"):rep(1e6):gsub("x", function() return b end)`,
	"captures":            `return ("x"):rep(3e6):match(("("):rep(32) .. "x*" .. (")"):rep(32))`,
	"table":               `local t = {} for i = 1, 1e12 do t[i] = i end`,
	"hash":                `local t = {} for i = 1, 1e12 do t["k" .. i] = i end`,
	"tables in tables":    `local t = {} while true do t = {t} end`,
	"table of strings":    `local t = {} for i = 1, 1e12 do t[i] = ("x"):rep(1000) .. i end`,
	"closures":            `local t = {} for i = 1, 1e12 do t[i] = function() return i end end`,
	"coroutines":          `local t = {} for i = 1, 1e12 do t[i] = coroutine.create(function() end) end`,
	"sleeping coroutines": `local t = {} for i = 1, 1e12 do local c = coroutine.wrap(function() coroutine.yield() end) c() t[i] = c end`,
	"deep coroutines": `local function f(n) if n == 0 then coroutine.yield() else f(n - 1) end return n end
		local t = {} for i = 1, 1e12 do local c = coroutine.wrap(f) c(15000) t[i] = c end`,
	"nested coroutines":  `local function f() local c = coroutine.wrap(f) return c() end return f()`,
	"held by recursion":  `local function f(n) return {("x"):rep(1e5) .. n, f(n + 1)} end return f(1)`,
	"held by operators":  `local function f(n) return (("x"):rep(1e5) .. n) == f(n + 1) end return f(1)`,
	"held by arguments":  `local function g() end local function f(n) return g(("x"):rep(1e5) .. n, f(n + 1), 1) end return f(1)`,
	"recursion":          `local function f() return 1 + f() end return f()`,
	"recursion by pcall": `local function f() return pcall(f) end local n = 0 while true do n = n + 1 f() if n == 100 then error("as it should") end end`,
	"recursion by index": `local t = setmetatable({}, {}) getmetatable(t).__index = function(_, k) return t[k .. "x"] end return t.x`,
	"json":               `local t = {} for i = 1, 24 do t = {t, t} end return cjson.encode(t)`,
	"read json":          `return #cjson.decode("[" .. ("{},"):rep(1e6) .. "1]")`,
	"msgpack":            `local t = {("x"):rep(1e4)} for i = 1, 14 do t = {t, t, t} end return cmsgpack.pack(t)`,
	"read msgpack":       `return #cmsgpack.unpack("\221\0\15\66\64" .. ("\144"):rep(1e6))`,
	"struct":             `return struct.pack(("i32"):rep(1e6), unpack({}))`,
	"format":             `return (("%99d"):rep(70)):rep(1e4):format(unpack({}, 1, 7000))`,
	"code":               `local s = "x=1 " while true do s = s .. s loadstring(s) end`,
	"code by pieces":     `return load(function() return "x = 1 " end)()`,
	"long reply":         `local s = ("x"):rep(1e6) local t = {} for i = 1, 1000 do t[i] = s end return t`,
	"endless reply":      `local t = {} t[1] = t t[2] = t return t`,
	"concat":             `local t, s = {}, ("x"):rep(1e6) for i = 1, 1000 do t[i] = s end return table.concat(t)`,
	"arguments":          `local s = ("x"):rep(1e6) local t = {} for i = 1, 1000 do t[i] = s end return redis.call("echo", unpack(t))`,
}

// TestScriptMemoryLimit checks that scripts that exceed the memory limit fail, and that the process stays small.
func TestScriptMemoryLimit(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	const limit = 16 << 20
	e := New(Options{Memory: limit})
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for name, source := range greedy {
		t.Run(name, func(t *testing.T) {
			runtime.GC() // Go sizes new stacks by recent usage, and the previous script may have recursed deeply.
			goroutines := runtime.NumGoroutine()
			s, err := e.Compile([]byte(source))
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			reply := e.Run(ctx, nil, s, &Request{Proto: 2, Caller: basicCaller{}})
			if ctx.Err() != nil {
				t.Errorf("it went on until it was stopped")
			}
			if !strings.Contains(string(reply[:min(len(reply), 300)]), "-ERR ") {
				t.Errorf("%.300q", reply)
			}
			if n := runtime.NumGoroutine(); n > goroutines {
				t.Errorf("%d goroutines are left", n-goroutines)
			}
			runtime.ReadMemStats(&after)
			if allocated := int(after.Sys - before.Sys); allocated > 16*limit {
				t.Errorf("the process has taken %d MB", allocated>>20)
			}
			t.Logf("%d MB; %.100q", int(after.Sys-before.Sys)>>20, reply)
		})
	}
}

// endless are scripts that never end by themselves, nor by an error that they could catch.
var endless = map[string]string{
	"while":       `while true do end`,
	"repeat":      `repeat until false`,
	"for":         `for i = 1, math.huge do end`,
	"pairs":       `for k in function() return 1 end do end`,
	"compiler":    `while true do loadstring(("x=x+1 "):rep(1e5)) end`,
	"dots":        `local function f(...) return f(1, 2, 3, ...) end return f()`,
	"recursion":   `local function f() return f() end f()`,
	"pcall":       `while true do pcall(function() while true do end end) end`,
	"xpcall":      `while true do xpcall(function() while true do end end, function() while true do end end) end`,
	"coroutine":   `while true do coroutine.wrap(function() while true do end end)() end`,
	"pattern":     `return (("a"):rep(40)):find(("a?"):rep(40) .. ("a"):rep(40))`,
	"slow find":   `return (("a"):rep(1e6)):find((".-"):rep(4) .. "b")`,
	"balance":     `return (("("):rep(1e6)):find("%b()")`,
	"sort":        `local t = {} for i = 1, 1e5 do t[i] = i end while true do table.sort(t, function(a, b) return a > b end) table.sort(t) end`,
	"insert":      `local t = {} for i = 1, 1e5 do t[i] = i end while true do table.insert(t, 1, 5) table.remove(t, 1) end`,
	"same again":  `return ("a"):rep(3e6):find("^(.*)%1b")`,
	"calls":       `while true do redis.pcall("ping") end`,
	"json":        `local t = {} for i = 1, 1e4 do t[i] = {} end while true do cjson.encode(t) end`,
	"garbage":     `while true do local t = {{}, {}, {}} end`,
	"long reply":  `local t = {} t[1] = t t[2] = t return t`,
	"tostring":    `local t t = setmetatable({}, {__tostring = function() while true do end end}) return tostring(t)`,
	"comparisons": `local mt = {} mt.__lt = function() while true do end end return setmetatable({}, mt) < setmetatable({}, mt)`,
}

// TestConcurrentEndlessScripts stops scripts while they run, by a Stopper and by a context.
func TestConcurrentEndlessScripts(t *testing.T) {
	e := New(Options{Memory: 1 << 30})
	for name, source := range endless {
		t.Run(name, func(t *testing.T) {
			s, err := e.Compile([]byte(source))
			if err != nil {
				t.Fatal(err)
			}
			stopper := &Stopper{}
			ctx, cancel := context.WithCancelCause(context.Background())
			defer cancel(nil)
			began, stopped := make(chan struct{}), make(chan time.Time, 1)
			go func() {
				<-began
				time.AfterFunc(20*time.Millisecond, func() {
					stopped <- time.Now()
					if len(name)%2 == 0 {
						stopper.Stop(ErrKilled)
					} else {
						cancel(errors.New("enough"))
					}
				})
			}()
			close(began)
			reply := e.Run(ctx, nil, s, &Request{Proto: 2, Caller: basicCaller{}, Stopper: stopper})
			t.Logf("ended after %v with %.100q", time.Since(<-stopped), reply)
			if reply[0] != '-' {
				t.Errorf("%.300q", reply)
			}
		})
	}
	if reply := eval(t, e, 2, "return 1"); string(reply) != ":1\r\n" {
		t.Errorf("the next script got %q", reply)
	}
}

// stoppingCaller is a Caller that stops the run.
type stoppingCaller struct {
	basicCaller
	stopper *Stopper
}

func (s stoppingCaller) Call([][]byte, int) []byte {
	s.stopper.Stop(errors.New("begin again"))
	return []byte("+OK\r\n")
}

// TestCallerStops checks that a script cannot catch a stop triggered by one of its commands.
func TestCallerStops(t *testing.T) {
	e := New(Options{})
	s, err := e.Compile([]byte(`pcall(redis.call, "x") coroutine.wrap(function() redis.pcall("x") end)() return "went on"`))
	if err != nil {
		t.Fatal(err)
	}
	stopper := &Stopper{}
	reply := e.Run(context.Background(), nil, s, &Request{Proto: 2, Caller: stoppingCaller{stopper: stopper}, Stopper: stopper})
	if !strings.HasPrefix(string(reply), "-ERR begin again") {
		t.Errorf("%q", reply)
	}
}

// slowCaller is a Caller whose commands exceed the time budget.
type slowCaller struct {
	basicCaller
	calls *int
}

func (s slowCaller) Call([][]byte, int) []byte {
	*s.calls++
	<-time.After(2 * time.Millisecond)
	return []byte("+OK\r\n")
}

// TestSlowCommands checks that a script is aborted right after the command that exhausts its budget.
func TestSlowCommands(t *testing.T) {
	e := New(Options{})
	s, err := e.Compile([]byte(`for i = 1, 100 do redis.call("x") end`))
	if err != nil {
		t.Fatal(err)
	}
	calls := 0
	r := &Request{Proto: 2, Caller: slowCaller{calls: &calls}, Budget: time.Millisecond}
	if e.Run(context.Background(), nil, s, r); !r.OverBudget || calls != 1 {
		t.Errorf("over: %v, after %d calls", r.OverBudget, calls)
	}
}

// TestConcurrentScriptYields checks that other goroutines run during a long script with GOMAXPROCS=1.
func TestConcurrentScriptYields(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	e := New(Options{})
	s, err := e.Compile([]byte(`for i = 1, 1e6 do end`))
	if err != nil {
		t.Fatal(err)
	}
	turns, over, ended := 0, make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-over:
				return
			default:
				turns++
				runtime.Gosched()
			}
		}
	}()
	e.Run(context.Background(), nil, s, &Request{Proto: 2, Caller: basicCaller{}})
	close(over)
	<-ended
	if turns < 100 {
		t.Errorf("they got it %d times", turns)
	}
}

// TestLongReplies checks that a long reply allocates about its own size, and an oversized one very little.
func TestLongReplies(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	const limit = 64 << 20
	e := New(Options{Memory: limit})
	for _, pieces := range []int{40, 100} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		reply := eval(t, e, 2, fmt.Sprintf(`local s, t = ("x"):rep(2^20), {} for i = 1, %d do t[i] = {s, 7} end return t`, pieces))
		runtime.ReadMemStats(&after)
		want := fmt.Sprintf("*%d\r\n", pieces) + strings.Repeat("*2\r\n$1048576\r\n"+strings.Repeat("x", 1<<20)+"\r\n:7\r\n", pieces)
		if len(want) > limit {
			want = "-" + errReplyTooLong + "\r\n"
		}
		if allocated := int(after.TotalAlloc - before.TotalAlloc); string(reply) != want || allocated > len(want)+limit/2 {
			t.Errorf("%d pieces: %.40q of %d bytes has taken %d MB", pieces, reply, len(reply), allocated>>20)
		}
	}
}

// heapCaller replies to every command with the live heap in megabytes.
type heapCaller struct{ basicCaller }

func (heapCaller) Call([][]byte, int) []byte {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return fmt.Appendf(nil, ":%d\r\n", stats.HeapAlloc>>20)
}

// TestGrownTablesDoNotPinMemory checks that a resized table does not retain a removed value, unseen by the limit.
func TestGrownTablesDoNotPinMemory(t *testing.T) {
	e := New(Options{Memory: 16 << 20})
	s, err := e.Compile([]byte(`local list, long, before = {}, ("x"):rep(2^20), redis.call("weigh")
		for i = 1, 64 do local t = {a = long .. i} t.b = 1 t.a = nil list[i] = t end
		for i = 1, 32 do local t = {a = long .. i, b = 1} t.c = 1 t.a = nil list[-i] = t end
		for i = 1, 32 do local t = {a = long .. i, b = 1, c = 1, d = 1} t.e = 1 t.a = nil list[-32 - i] = t end
		local more = redis.call("weigh") - before
		return more < 16 and #list or "it holds " .. more .. " MB"`))
	if err != nil {
		t.Fatal(err)
	}
	if reply := e.Run(context.Background(), nil, s, &Request{Proto: 2, Caller: heapCaller{}}); string(reply) != ":64\r\n" {
		t.Errorf("got %q", reply)
	}
}
