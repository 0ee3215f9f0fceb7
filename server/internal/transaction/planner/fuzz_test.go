package planner

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Whatever the primaries return, the work must end with one valid reply.
func FuzzResults(f *testing.F) {
	requests := []string{
		"LMOVE k0 k5 LEFT LEFT", "SMOVE k0 k5 x", "RENAME k0 k5", "COPY k0 k5 REPLACE", "MSETNX k0 1 k5 2", "LMPOP 2 k0 k5 LEFT", "SUNION k0 k5", "ZRANGESTORE k0 k5 0 1",
		"PFMERGE k0 k5 k1", "SORT k0 BY *x GET *y->z", "XREAD STREAMS k0 k5 0 0", "XREADGROUP GROUP g c STREAMS k0 k5 > >", "MGET k0 k5", "MSET k0 1 k5 2",
	}
	for i, result := range []string{
		"*1\r\n$1\r\nx\r\n", "*2\r\n+list\r\n:1\r\n", "*1\r\n*2\r\n:1\r\n*3\r\n$3\r\nSET\r\n$1\r\nx\r\n$1\r\ny\r\n", "-ERR x\r\n", "*-1\r\n", "_\r\n", "*1\r\n*1\r\n:1\r\n",
		"*1\r\n*2\r\n:1\r\n*2\r\n$7\r\nRESTORE\r\n$0\r\n\r\n", "",
	} {
		f.Add(i, []byte(result), []byte(result))
	}
	f.Fuzz(func(t *testing.T, which int, first, later []byte) {
		s := newNodes(t, 3)
		for n := range requests {
			args := words(requests[(uint(which)+uint(n))%uint(len(requests))])
			w, err := s.m.New(table.Lookup(args), args, command.Caller{Proto: 2}, s.primary)
			if err != nil {
				t.Fatal(err)
			}
			w.Begin()
			results := [][]byte(nil)
			for round := 0; ; round++ {
				steps := w.Next(results)
				if len(steps) == 0 {
					break
				}
				if round == 20 {
					t.Fatalf("%s has no end", show(args))
				}
				results = nil
				for range steps {
					results = append(results, first)
				}
				first = later
			}
			reply, _ := w.Reply()
			if size, ok, err := resp.ReplyLen(reply); !ok || err != nil || size != len(reply) {
				t.Fatalf("%s: %q", show(args), reply)
			}
		}
	})
}

// Planning an arbitrary transaction must not panic.
func FuzzPlan(f *testing.F) {
	var q command.Queue
	q.AddArgs(command.Write, words("SET k0 1"), 0, 2, false)
	q.AddArgs(command.Write, words("GET k5"), 1, 3, true)
	f.Add(q.Request())
	f.Fuzz(func(t *testing.T, raw []byte) {
		var rd resp.Reader
		rd.Feed(raw)
		cmd, ok, err := rd.Next()
		if !ok || err != nil || len(cmd.Args) < 2 {
			return
		}
		row := table.LookupInternal(cmd.Args)
		if row == nil || !row.IsTransaction() {
			return
		}
		s := newNodes(t, 3)
		if w, err := s.m.New(row, cmd.Args, command.Caller{Proto: 2}, s.primary); err == nil {
			w.Begin()
			w.Next(nil)
		}
	})
}
