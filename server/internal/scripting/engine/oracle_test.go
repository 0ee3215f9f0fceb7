package engine

import (
	"bytes"
	"context"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// basicCaller is a Caller that supports only PING and ECHO.
type basicCaller struct{}

func (basicCaller) Call(args [][]byte, _ int) []byte {
	switch strings.ToLower(string(args[0])) {
	case "ping":
		return []byte("+PONG\r\n")
	case "echo":
		return append(append([]byte("$"+itoa(len(args[1]))+"\r\n"), args[1]...), "\r\n"...)
	}
	return []byte("-ERR Unknown Redis command called from script\r\n")
}

func (basicCaller) Allowed([][]byte) (allowed, known bool) { return true, true }

func eval(t testing.TB, e *Engine, proto int, source string) []byte {
	t.Helper()
	s, err := e.Compile([]byte(source))
	if err != nil {
		return []byte("-" + strings.NewReplacer("\r", " ", "\n", " ").Replace(err.Error()) + "\r\n")
	}
	return e.Run(context.Background(), nil, s, &Request{Proto: proto, Caller: basicCaller{}})
}

// address matches object addresses, as in the output of tostring.
var address = regexp.MustCompile(`0x[0-9a-f]{6,}`)

// notInOlder matches scripts on which Redis 7.0 differs: it lacks these functions, or words the error differently.
var notInOlder = regexp.MustCompile(`[sg]etfenv|newproxy|set_repl\(\)`)

// sameReply compares a reply of redis-server with ours.
func sameReply(want, got []byte) bool {
	want, got = address.ReplaceAll(want, nil), address.ReplaceAll(got, nil)
	return bytes.Equal(want, got) || oracle.Older() && bytes.Equal(oracle.ShortFloats(want), got)
}

// TestScriptsLikeRedis compares the replies to each line of testdata/scripts.lua, byte for byte.
func TestScriptsLikeRedis(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	file, err := os.ReadFile("testdata/scripts.lua")
	if err != nil {
		t.Fatal(err)
	}
	c, err := oracle.Dial(oracle.StartRedis(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	e := New(Options{})
	for _, proto := range []int{2, 3} {
		if _, err := c.Do([]byte("HELLO"), []byte(itoa(proto))); err != nil {
			t.Fatal(err)
		}
		for source := range strings.Lines(string(file)) {
			source = strings.TrimSuffix(source, "\n")
			if oracle.Older() && notInOlder.MatchString(source) {
				continue
			}
			c.Do([]byte("SCRIPT"), []byte("FLUSH")) // Redis keeps the settings of cjson from one script to the next
			want, err := c.Do([]byte("EVAL"), []byte(source), []byte("0"))
			if err != nil {
				t.Fatalf("%s\nredis-server: %v", source, err)
			}
			if got := eval(t, e, proto, source); !sameReply(want, got) {
				t.Errorf("RESP%d: %s\nredis-server: %.500q\nwe:           %.500q", proto, source, want, got)
			}
		}
	}
}
