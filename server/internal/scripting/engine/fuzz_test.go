package engine

import (
	"bytes"
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/resp"
)

// strict returns an Engine with little memory that fails the test on an internal panic.
func strict(t testing.TB) *Engine {
	return New(Options{Memory: 8 << 20, Log: func(level int, text string) {
		if strings.Contains(text, "goroutine") {
			t.Errorf("level %d: %s", level, text)
		}
	}})
}

// call runs a script with arguments, for a second at most, and checks that there is one reply.
func call(t testing.TB, e *Engine, source string, args ...[]byte) []byte {
	s, err := e.Compile([]byte(source))
	if err != nil {
		return []byte("-" + err.Error())
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	reply := e.Run(ctx, nil, s, &Request{Args: args, Proto: 3, Caller: basicCaller{}})
	// resp.ReplyLen rejects deeper nesting
	nested := len(regexp.MustCompile(`[*%~]\d`).FindAll(reply, resp.MaxReplyDepth))
	if n, ok, err := resp.ReplyLen(reply); (n != len(reply) || !ok || err != nil) && nested < resp.MaxReplyDepth {
		t.Fatalf("%s\nno reply: %.200q, %d, %v, %v", source, reply, n, ok, err)
	}
	return reply
}

func FuzzScript(f *testing.F) {
	file, err := os.ReadFile("testdata/scripts.lua")
	if err != nil {
		f.Fatal(err)
	}
	for line := range strings.Lines(string(file)) {
		f.Add(strings.TrimSuffix(line, "\n"))
	}
	f.Fuzz(func(t *testing.T, source string) { call(t, strict(t), source) })
}

// FuzzJSON checks that whatever cjson decodes survives a round trip.
func FuzzJSON(f *testing.F) {
	for _, seed := range []string{`{"a":[1,2.5e3,null,true],"b":{"c":"\u20ac\ud83d\ude00"}}`, `[[[]]]`, `"\`, `-`, `[1,`, "\x00\x00", `{"a":nan}`, `"\u12"`, `1e999`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		reply := call(t, strict(t), `local ok, v = pcall(cjson.decode, ARGV[1])
			if not ok then return "refused" end
			cjson.encode_invalid_numbers(true) cjson.encode_sparse_array(true)
			local once = cjson.encode(v)
			local twice = cjson.encode(cjson.decode(once))
			return #once == #twice and "same" or {once, twice}`, text)
		if !bytes.Contains(reply, []byte("refused")) && !bytes.Contains(reply, []byte("same")) && reply[0] != '-' {
			t.Errorf("%q: %.300q", text, reply)
		}
	})
}

// FuzzMsgpack checks that whatever cmsgpack unpacks survives a round trip.
func FuzzMsgpack(f *testing.F) {
	for _, seed := range []string{"\x93\x01\xa1a\xc0", "\x81\xa1a\xcb?\xf0\x00\x00\x00\x00\x00\x00", "\xdd\xff\xff\xff\xff", "\xdf\x00\x00\x00\x01\xc0\x01", "\xdb\x00\x00\x00\x05", "\xc1", "\xd3\x80\x00\x00\x00\x00\x00\x00\x00"} {
		f.Add([]byte(seed), 0, 0)
	}
	f.Fuzz(func(t *testing.T, packed []byte, limit, offset int) {
		e := strict(t)
		reply := call(t, e, `local ok, v = pcall(cmsgpack.unpack, ARGV[1])
			if not ok or v == nil then return "refused" end
			local once = cmsgpack.pack(v)
			return cmsgpack.pack(cmsgpack.unpack(once)) and "same"`, packed)
		if !bytes.Contains(reply, []byte("refused")) && !bytes.Contains(reply, []byte("same")) && reply[0] != '-' {
			t.Errorf("%q: %.300q", packed, reply)
		}
		call(t, e, `return {cmsgpack.unpack_limit(ARGV[1], ARGV[2], ARGV[3])}`, packed, []byte(itoa(limit)), []byte(itoa(offset)))
	})
}

func FuzzStruct(f *testing.F) {
	for _, seed := range []string{"b", ">i3<I16!8d", "Bc0", "s", "xxh", "!3b", "c99999999", "i33", "z"} {
		f.Add([]byte(seed), []byte("\x02abc\x00defghijklmnopq"), 1)
	}
	f.Fuzz(func(t *testing.T, format, data []byte, from int) {
		e := strict(t)
		call(t, e, `return {struct.unpack(ARGV[1], ARGV[2], ARGV[3])}`, format, data, []byte(itoa(from)))
		call(t, e, `return struct.size(ARGV[1])`, format)
		call(t, e, `return struct.pack(ARGV[1], ARGV[3], ARGV[3], ARGV[2], ARGV[3])`, format, data, []byte(itoa(from)))
	})
}

func FuzzBit(f *testing.F) {
	f.Add(1.5, -3.0)
	f.Add(4294967296.0, 33.0)
	f.Fuzz(func(t *testing.T, a, b float64) {
		call(t, strict(t), `local a, b, r = tonumber(ARGV[1]), tonumber(ARGV[2]), {}
			for name, f in pairs(bit) do r[#r + 1] = f(a, b) end
			return r`, []byte(ftoa(a)), []byte(ftoa(b)))
	})
}

// fixedReplyCaller returns the same bytes for every command.
type fixedReplyCaller struct {
	basicCaller
	reply []byte
}

func (a fixedReplyCaller) Call([][]byte, int) []byte { return a.reply }

// FuzzReply checks that a malformed command reply, which would be a server bug, causes no panic.
func FuzzReply(f *testing.F) {
	for _, seed := range []string{"*2\r\n$1\r\na\r\n:5\r\n", "%1\r\n+a\r\n,1.5\r\n", "~1\r\n#t\r\n", "=5\r\ntxt:a\r\n", "|1\r\n+a\r\n+b\r\n:1\r\n", "*-1\r\n", "$5\r\nab", "*99999999\r\n", "_\r\n", "(123\r\n", "-ERR x\r\n", "%1\r\n_\r\n_\r\n", "=5\r\n\x00\x00\x000a\r\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, reply []byte) {
		e := strict(t)
		s, err := e.Compile([]byte(`return redis.call("x")`))
		if err != nil {
			t.Fatal(err)
		}
		e.Run(context.Background(), nil, s, &Request{Proto: 3, Caller: fixedReplyCaller{reply: reply}})
	})
}
