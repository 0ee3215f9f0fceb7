package script

import (
	"context"
	"strings"
	"testing"
)

// TestPartsHideNothing: a short value that is made of a long one does not keep that one. The limit would not count it.
func TestPartsHideNothing(t *testing.T) {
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
		if reply := e.Run(context.Background(), nil, s, &Request{Proto: 2, Caller: weighing{}}); string(reply) != ":1\r\n" {
			t.Errorf("%s: got %q", part, reply)
		}
	}
}

// TestLongLogLine: one string that a script logs many times over does not become one long line.
func TestLongLogLine(t *testing.T) {
	var line string
	e := New(Options{Memory: 16 << 20, Log: func(_ int, text string) { line = text }})
	eval(t, e, 2, `local s, t = ("x"):rep(2^20), {} for i = 1, 64 do t[i] = s end redis.log(redis.LOG_DEBUG, "a", unpack(t))`)
	if !strings.HasPrefix(line, "a xx") || len(line) > 1<<20 {
		t.Errorf("the line %.20q has %d bytes", line, len(line))
	}
}

// TestLibrariesKeepLittle: what a library keeps after it has run is in proportion to its source, which is limited.
func TestLibrariesKeepLittle(t *testing.T) {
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
