package engine

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
)

// loadAndCall loads a library and calls its function f, and returns the reply to the call, or the error of loading it.
func loadAndCall(e *Engine, source string) string {
	l, err := e.Load(context.Background(), []byte(source))
	if err != nil {
		return "-" + err.Error() + "\r\n"
	}
	out := "name " + l.Name + ", "
	for _, fn := range l.Functions {
		if fn.Name == "f" || fn.Name == "5" {
			r := &Request{Keys: [][]byte{[]byte("k1"), []byte("k2")}, Args: [][]byte{[]byte("a1")}, Proto: 2, Caller: basicCaller{}}
			out += string(e.Call(context.Background(), nil, fn, r))
		}
	}
	return out
}

// TestLibrariesLikeRedis compares how libraries load, and what their functions reply, byte for byte.
func TestLibrariesLikeRedis(t *testing.T) {
	file, err := os.ReadFile("testdata/libraries.txt")
	if err != nil {
		t.Fatal(err)
	}
	c, err := oracle.Dial(oracle.StartRedis(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	e := New(Options{})
	for line := range strings.Lines(string(file)) {
		source := strings.ReplaceAll(strings.TrimSuffix(line, "\n"), `\n`, "\n")
		c.Do([]byte("FUNCTION"), []byte("FLUSH"))
		want, err := c.Do([]byte("FUNCTION"), []byte("LOAD"), []byte(source))
		if err != nil {
			t.Fatalf("%s\nredis-server: %v", line, err)
		}
		if want[0] != '-' {
			_, name, _ := strings.Cut(string(want), "\r\n")
			name = strings.TrimSuffix(name, "\r\n")
			function := "f"
			if strings.Contains(source, "(5,") {
				function = "5"
			}
			reply, err := c.Do([]byte("FCALL"), []byte(function), []byte("2"), []byte("k1"), []byte("k2"), []byte("a1"))
			if err != nil {
				t.Fatal(err)
			}
			want = append([]byte("name "+name+", "), reply...)
		}
		if got := loadAndCall(e, source); !sameReply(want, []byte(got)) {
			t.Errorf("%sredis-server: %.500q\nwe:           %.500q", line, want, got)
		}
	}
}

// TestLibraryMetadata checks the flags and descriptions of registered functions.
func TestLibraryMetadata(t *testing.T) {
	l, err := New(Options{}).Load(context.Background(), []byte(`#!lua name=lib
redis.register_function{function_name='f', callback=function() end, flags={'no-writes', 'allow-stale'}, description='what it does'}
redis.register_function('g', function() end)`))
	if err != nil {
		t.Fatal(err)
	}
	f, g := l.Functions[0], l.Functions[1]
	if f.Flags != NoWrites|AllowStale || f.Description != "what it does" || !f.Described || g.Flags != 0 || g.Described || g.Library != l {
		t.Errorf("%+v, %+v", f, g)
	}
}

// TestLoadTimeout: a library whose body is stopped gets Redis's error, and keeps no state.
func TestLoadTimeout(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	e := New(Options{Log: func(int, string) { cancel(errors.New("FUNCTION LOAD timeout")) }})
	_, err := e.Load(ctx, []byte("#!lua name=l\nredis.log(0, 'began') while true do end"))
	if err == nil || err.Error() != "ERR Error registering functions: ERR FUNCTION LOAD timeout" || e.pool.bytes != 0 {
		t.Errorf("%v, with %d bytes in the pool", err, e.pool.bytes)
	}
}
