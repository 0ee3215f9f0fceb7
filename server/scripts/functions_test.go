package scripts

import (
	"testing"

	"github.com/ringcache/ringcache/server/script"
)

// TestLoadResetsVariables: a library keeps its variables on each node until that library is loaded again.
func TestLoadResetsVariables(t *testing.T) {
	s := newNodes(t, "a", "b")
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
			fn, r := n.Function([]byte("f")), &script.Request{Proto: 2}
			if got := string(n.CallApart(n.Call(nil, fn, r), fn, r)); got != step.want {
				t.Errorf("after %+v, two calls at %s reply %q", step.change, id, got)
			}
		}
	}
	removed := map[*Node]*script.Function{}
	for _, n := range s.list {
		removed[n] = n.Function([]byte("f"))
	}
	if err := s.list["a"].Change(&Change{Remove: "l"}); err != nil {
		t.Fatal(err)
	}
	for n, fn := range removed {
		if got := string(n.Call(nil, fn, &script.Request{Proto: 2})); got != ":1\r\n" {
			t.Errorf("%s keeps the state of a deleted library: %q", n.opt.Self, got)
		}
	}
}
