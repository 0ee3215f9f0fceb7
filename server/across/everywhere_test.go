package across

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/command"
	"github.com/ringcache/ringcache/server/resp"
)

// TestAllSlotsAreNamedOnce: in each attempt, only the first DBSIZE of a transaction names all slots. The whole cluster waits for what the others cost.
func TestAllSlotsAreNamedOnce(t *testing.T) {
	var q command.Queue
	for range 3 {
		q.Add(table.Lookup([][]byte{[]byte("DBSIZE")}), []byte("*1\r\n$6\r\nDBSIZE\r\n"), 1, 0, 2)
	}
	var rd resp.Reader
	rd.Feed(q.Request())
	cmd, _, _ := rd.Next()
	s := newNodes(t, 3)
	w, err := s.m.New(table.LookupInner(cmd.Args), cmd.Args, 0, 2, s.owner)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		w.Begin()
		var named []int
		for steps := w.Next(nil); len(steps) > 0; {
			var results [][]byte
			n := 0
			for _, step := range steps {
				n, results = n+len(step.Slots), append(results, []byte("*1\r\n:1\r\n"))
			}
			named, steps = append(named, n), w.Next(results)
		}
		if reply, _ := w.Reply(); string(reply) != "*3\r\n:3\r\n:3\r\n:3\r\n" || !slices.Equal(named, []int{ring.Slots, 3, 3}) {
			t.Errorf("the reply is %q, and the commands have named %v slots", reply, named)
		}
	}
}
