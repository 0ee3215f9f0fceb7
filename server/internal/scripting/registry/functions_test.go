package registry

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// TestLoadResetsVariables: a library keeps its variables on each node until that library is loaded again.
func TestLoadResetsVariables(t *testing.T) { inBothProtocols(t, testLoadResetsVariables) }

func testLoadResetsVariables(t *testing.T, s *testCluster) {
	counter := [][]byte{[]byte("#!lua name=l\nlocal n = 0 redis.register_function('f', function() n = n + 1 return n end)")}
	for _, step := range []struct {
		change  Change
		refused bool
		want    string
	}{
		{Change{Add: counter}, false, ":1\r\n:2\r\n"},
		{Change{Add: [][]byte{library("other", "g")}}, false, ":3\r\n:4\r\n"},
		{Change{Add: counter}, true, ":5\r\n:6\r\n"},
		{Change{Add: counter, Replace: true}, false, ":1\r\n:2\r\n"},
		{Change{Remove: "other"}, false, ":3\r\n:4\r\n"},
		{Change{Flush: true, Add: counter}, false, ":1\r\n:2\r\n"},
	} {
		if err := s.list["b"].Change(&step.change); (err != nil) != step.refused {
			t.Fatal(err)
		}
		for id, n := range s.list {
			fn, r := n.Function([]byte("f")), &engine.Request{Proto: 2}
			if got := string(n.CallLong(n.Call(nil, fn, r), fn, r)); got != step.want {
				t.Errorf("after %+v, two calls at %s reply %q", step.change, id, got)
			}
		}
	}
	removed := map[*Registry]*engine.Function{}
	for _, n := range s.list {
		removed[n] = n.Function([]byte("f"))
	}
	if err := s.list["a"].Change(&Change{Remove: "l"}); err != nil {
		t.Fatal(err)
	}
	for n, fn := range removed {
		if got := string(n.Call(nil, fn, &engine.Request{Proto: 2})); got != ":1\r\n" {
			t.Errorf("%s keeps the state of a deleted library: %q", n.opt.Self, got)
		}
	}
}

// TestBadLibraryStaysOnItsNode checks that the client's node rejects a library that fails to load. On the coordinator
// it would delay other changes, and its error might not survive encoding.
func TestBadLibraryStaysOnItsNode(t *testing.T) { inBothProtocols(t, testBadLibraryStaysOnItsNode) }

func testBadLibraryStaysOnItsNode(t *testing.T, s *testCluster) {
	var logs [2]strings.Builder
	for i, id := range []ring.NodeID{"a", "b"} {
		s.list[id].opt.Logger = slog.New(slog.NewTextHandler(&logs[i], nil))
	}
	for _, c := range []struct {
		body, text          string
		refused             bool
		coordinator, client int // how often each logs the text
	}{
		{"return redis['\xff']", "bad", true, 0, 1},
		{"redis.register_function('f', function() end)", "good", false, 1, 1},
	} {
		source := "#!lua name=l\nredis.log(redis.LOG_WARNING, '" + c.text + "') " + c.body
		err := s.list["b"].Change(&Change{Add: [][]byte{[]byte(source)}})
		if (err != nil) != c.refused || c.refused && !strings.HasSuffix(err.Error(), "'\xff'") {
			t.Errorf("%s library: %v", c.text, err)
		}
		coordinator, client := strings.Count(logs[0].String(), c.text), strings.Count(logs[1].String(), c.text)
		if coordinator != c.coordinator || client != c.client {
			t.Errorf("%s library: %d lines at the coordinator, and %d at the client's node", c.text, coordinator, client)
		}
	}
}
