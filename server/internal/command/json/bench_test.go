package json_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// eachWorkload calls fn with functions that run one command on a value in the middle of a document.
func eachWorkload(t testing.TB, fn func(name string, run func())) {
	const record = `{"id":123456,"name":"Ada_Lovelace","score":12.75,"tags":["new","paid"],"active":true,"visits":1000}`
	for _, kb := range []int{1, 100} {
		for _, shape := range []struct{ name, doc, path, add, remove string }{
			{"records", arrayOf(10*kb, record), fmt.Sprintf("$[%d].visits", 5*kb), "SET k PATH 1", "DEL k PATH"},
			{"object", objectOf(60*kb, "1000"), fmt.Sprintf("$.field%d", 30*kb), "SET k $.new 1", "DEL k $.new"},
			{"array", arrayOf(200*kb, "1000"), fmt.Sprintf("$[%d]", 100*kb+7), "ARRAPPEND k $ 1", "ARRPOP k $"},
		} {
			for _, lines := range [][3]string{
				{"get", "GET k PATH", "GET k PATH"},
				{"set", "SET k PATH 1001", "SET k PATH 1000"},
				{"resize", "SET k PATH 1000000", "SET k PATH 1000"},
				{"increment", "NUMINCRBY k PATH 1", "NUMINCRBY k PATH -1"},
				{"add-remove", shape.add, shape.remove},
				{"get-all", "GET k", "GET k"},
				{"set-all", "SET k $ [" + shape.doc + "]", "SET k $ " + shape.doc},
			} {
				c, n := newCtx(nil), 0
				execute(c, "JSON.SET", "k", "$", shape.doc)
				var calls [2][][]byte
				for i := range calls {
					calls[i] = toArgs(strings.Fields("JSON." + strings.ReplaceAll(lines[1+i], "PATH", shape.path)))
				}
				fn(fmt.Sprintf("%dKB/%s/%s", kb, shape.name, lines[0]), func() {
					c.Args, c.Out.B, n = calls[n%2], c.Out.B[:0], n+1
					if c.Execute(table.Lookup(c.Args)); resp.IsError(c.Out.B) {
						t.Errorf("%s", c.Out.B)
					}
				})
			}
		}
	}
}

func TestCommonCommandsDoNotAllocate(t *testing.T) {
	testenv.CountsAllocations(t)
	eachWorkload(t, func(name string, run func()) {
		if n := testing.AllocsPerRun(20, run); n > 0 && !strings.HasSuffix(name, "set-all") {
			t.Errorf("%s: %v allocations", name, n)
		}
	})
}

func BenchmarkCommands(b *testing.B) {
	eachWorkload(b, func(name string, run func()) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				run()
			}
		})
	})
}
