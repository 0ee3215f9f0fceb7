package planner

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// planMulti returns a function that does the planner's share of a MULTI over two primaries.
func planMulti(tb testing.TB) func() {
	s := newNodes(tb, 3)
	var q command.Queue
	for _, line := range []string{"SET " + a + " value", "GET " + a, "INCR " + b} {
		args := words(line)
		q.Add(table.Lookup(args), request(args), len(args), 0, 2)
	}
	var rd resp.Reader
	rd.Feed(q.Request())
	cmd, _, _ := rd.Next()
	row, primary := table.LookupInternal(cmd.Args), s.primary
	results := [][]byte{[]byte("*2\r\n+OK\r\n$5\r\nvalue\r\n"), []byte("*1\r\n:1\r\n")}
	return func() {
		w, _ := s.m.New(row, cmd.Args, command.Caller{Proto: 2}, primary)
		w.Begin()
		w.Next(nil)
		w.Next(results)
		if reply, _ := w.Reply(); string(reply) != "*3\r\n+OK\r\n$5\r\nvalue\r\n:1\r\n" {
			tb.Fatalf("got %q", reply)
		}
	}
}

func BenchmarkPlanMulti(b *testing.B) {
	b.ReportAllocs()
	plan := planMulti(b)
	for b.Loop() {
		plan()
	}
}

func TestPlanMultiAllocations(t *testing.T) {
	testenv.CountsAllocations(t)
	if n := testing.AllocsPerRun(100, planMulti(t)); n > 6 {
		t.Errorf("%v allocations, want 6: the work, its calls, the round, two steps and the reply", n)
	}
}
