package engine

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestSubstringsDoNotPinMemory checks that a short value does not retain the long one it came from, unseen by the
// limit.
func TestSubstringsDoNotPinMemory(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	e := New(Options{Memory: 16 << 20})
	for _, part := range []string{
		`s:sub(1, 2)`, `s:match("^..")`, `s:match("^(..)")`, `struct.unpack("c2", s)`, `struct.unpack("s", "ab\0" .. s)`,
		`cjson.decode('["ab","' .. s .. '"]')[1]`, `cmsgpack.unpack(cmsgpack.pack("ab", s))`, `cmsgpack.unpack(cmsgpack.pack(("a"):rep(40), s))`,
		`loadstring("", "ab\0" .. s)`, `select(2, pcall(loadstring, "", s))`,
	} {
		s, err := e.Compile([]byte(`local list, long, before = {}, ("x"):rep(2^20), redis.call("weigh")
			pcall(function() for i = 1, 48 do local s = long .. i list[i] = ` + part + ` end end)
			local more = redis.call("weigh") - before
			if #list < 5 then return "it has made only " .. #list end
			return more < 24 or "it holds " .. more .. " MB"`))
		if err != nil {
			t.Fatal(err)
		}
		if reply := e.Run(context.Background(), nil, s, &Request{Proto: 2, Caller: heapCaller{}}); string(reply) != ":1\r\n" {
			t.Errorf("%s: got %q", part, reply)
		}
	}
}

// TestLongLogLine checks that redis.log truncates a line made of many long arguments.
func TestLongLogLine(t *testing.T) {
	var line string
	e := New(Options{Memory: 16 << 20, Log: func(_ int, text string) { line = text }})
	eval(t, e, 2, `local s, t = ("x"):rep(2^20), {} for i = 1, 64 do t[i] = s end redis.log(redis.LOG_DEBUG, "a", unpack(t))`)
	if !strings.HasPrefix(line, "a xx") || len(line) > 1<<20 {
		t.Errorf("the line %.20q has %d bytes", line, len(line))
	}
}

// TestLibrariesRetainLittleMemory checks that function names and descriptions are limited in proportion to the source.
func TestLibrariesRetainLittleMemory(t *testing.T) {
	e := New(Options{})
	for source, fits := range map[string]bool{
		`redis.register_function{function_name = "f", callback = function() end, description = ("x"):rep(2^20)}`: false,
		`redis.register_function(("x"):rep(2^20), function() end)`:                                               false,
		`for i = 1, 200 do redis.register_function("function" .. i, function() end) end`:                         true,
	} {
		if _, err := e.Load(context.Background(), []byte("#!lua name=l\n"+source)); (err == nil) != fits {
			t.Errorf("%s: %v", source, err)
		}
	}
}

// TestBudgetCoversAll checks that the time budget interrupts a single slow operation and reply encoding, which could
// take minutes.
func TestBudgetCoversAll(t *testing.T) {
	const budget = 50 * time.Millisecond // long enough to reach the slow operation
	e := New(Options{})
	long := []byte(strings.Repeat("\n", 16<<20))
	for _, source := range []string{
		`local t = {err = ARGV[1]} for i = 1, 20 do t = {t, t} end return t`,
		`local t = {} for i = 1, 2^15 do t[i] = i end for i = 1, 2^15 do t[i] = nil end t = {set = t} for i = 1, 22 do t = {t, t} end return t`,
		`local t = {} for i = 1, 2^16 do t[i] = ARGV[1 + i % 2] end table.sort(t)`,
	} {
		s, err := e.Compile([]byte(source))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		r := &Request{Proto: 2, Caller: basicCaller{}, Budget: budget, Args: [][]byte{long, long}}
		if e.Run(ctx, nil, s, r); !r.OverBudget || ctx.Err() != nil {
			t.Errorf("%s: it went on", source)
		}
		cancel()
	}
}

// TestLongValuesMakeLongSteps checks that a run with large values checks the clock after every step.
func TestLongValuesMakeLongSteps(t *testing.T) {
	const budget = 50 * time.Millisecond
	e := New(Options{})
	s, err := e.Compile([]byte(`for i = 1, 1000 do redis.acl_check_cmd("x") end`))
	if err != nil {
		t.Fatal(err)
	}
	steps := 0
	r := &Request{Proto: 2, Caller: slowStep{steps: &steps, takes: budget}, Budget: budget, Args: [][]byte{make([]byte, 1<<20)}}
	if e.Run(context.Background(), nil, s, r); !r.OverBudget || steps > 1 {
		t.Errorf("over: %v, after %d steps", r.OverBudget, steps)
	}
}

// slowStep makes redis.acl_check_cmd stand for a library function that works on a long value.
type slowStep struct {
	basicCaller
	steps *int
	takes time.Duration
}

func (s slowStep) Allowed([][]byte) (allowed, known bool) {
	if *s.steps++; *s.steps == 1 {
		<-time.After(s.takes)
	}
	return true, true
}
