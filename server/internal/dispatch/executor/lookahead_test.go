package executor

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// newLookahead returns the Lookahead of a node without a lease, which decodes but does not prefetch.
func newLookahead() *Lookahead {
	return &Lookahead{e: &Executor{shared: &Shared{Table: all.NewTable(nil)}, view: &ownership.View{}}}
}

func encodeLines(lines ...string) (raw []byte) {
	for _, line := range lines {
		raw = resp.AppendCommand(raw, bytes.Fields([]byte(line)))
	}
	return raw
}

// describe lists the requests, with a star on simple ones and brackets around the key of their hint.
func describe(t *testing.T, list []Decoded) string {
	t.Helper()
	var lines []string
	for _, d := range list {
		var words []string
		for _, arg := range d.Args {
			if words = append(words, string(arg)); d.Hint.Describes(arg) {
				words[len(words)-1] = fmt.Sprintf("[%s]", arg)
				if d.Hint.Slot != ring.SlotOf(arg) {
					t.Errorf("%q has slot %d", arg, d.Hint.Slot)
				}
			}
		}
		if d.Simple {
			words = append(words, "*")
		}
		lines = append(lines, strings.Join(words, " "))
	}
	return strings.Join(lines, "|")
}

// The cases share a Lookahead, so nothing of an earlier one may show in a later one.
func TestLookaheadRequests(t *testing.T) {
	a := newLookahead()
	for _, c := range []struct {
		input []byte
		want  string
	}{
		{encodeLines("GET a", "set b 1", "OBJECT ENCODING c"), "GET [a] *|set [b] 1 *|OBJECT ENCODING [c] *"},
		{encodeLines("GET", "GET a b", "NOSUCH a"), "GET|GET [a] b|NOSUCH a"},
		{encodeLines("MGET a b", "BLPOP a 0", "EVAL s 1 a", "EVAL s 0", "ECHO a"), "MGET [a] b|BLPOP [a] 0|EVAL s 1 [a]|EVAL s 0|ECHO a"},
		{encodeLines("GET a", "DEL 1 2 3 4 5 6 7 8 9", "GET b"), "GET [a] *"},
		{[]byte("GET a\r\n"), ""},
		{nil, ""},
	} {
		if got := describe(t, a.Requests(c.input, 0)); got != c.want {
			t.Errorf("%q:\ngot  %s\nwant %s", c.input, got, c.want)
		}
	}
}

func TestLookaheadReleasesItsInput(t *testing.T) {
	a := newLookahead()
	longest := slices.Repeat([]string{"DEL 1 2 3 4 5 6 7 8"}, store.MaxPrefetch+1)
	if n := len(a.Requests(encodeLines(longest...), 0)); n != store.MaxPrefetch {
		t.Fatalf("%d requests", n)
	}
	a.Requests(encodeLines("GET a"), 0)
	if a.Release(); slices.ContainsFunc(a.args[:], func(arg []byte) bool { return arg != nil }) {
		t.Errorf("%q", a.args)
	}
}

func TestLookaheadFrames(t *testing.T) {
	frame := func(h bus.Header, payload ...[]byte) []byte {
		body := slices.Concat(payload...)
		h.Bytes = uint32(len(body))
		return append(h.Append(nil), body...)
	}
	get, plain := encodeLines("GET a"), bus.Header{Type: bus.FrameRequest}
	var id command.RequestID
	id.Origin = 1
	read := frame(plain, get)
	write := frame(bus.Header{Type: bus.FrameRequest, Flags: bus.FlagWriteID}, id.Append(nil), encodeLines("INCR b"))
	a := newLookahead()
	for name, stop := range map[string][]byte{
		"two requests":   frame(plain, get, get),
		"half a request": frame(plain, get[:10]),
		"a missing ID":   frame(bus.Header{Type: bus.FrameRequest, Flags: bus.FlagWriteID}, get),
		"a slot set":     frame(bus.Header{Type: bus.FrameRequest, Flags: bus.FlagSlots}, get),
		"a user":         frame(bus.Header{Type: bus.FrameUserRequest}, get),
		"a chunk":        frame(bus.Header{Type: bus.FrameChunk}, get),
	} {
		if got := describe(t, a.Frames(slices.Concat(read, write, stop, read))); got != "GET [a] *|INCR [b] *" {
			t.Errorf("before %s: %s", name, got)
		}
		if list := a.Frames(slices.Concat(stop, read)); len(list) != 1 || describe(t, list) != "" {
			t.Errorf("%s: %q", name, describe(t, list))
		}
	}
}
