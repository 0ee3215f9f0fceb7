package replicator

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
)

// BenchmarkEffects measures commands, including their effects, with one replica and with none.
func BenchmarkEffects(b *testing.B) {
	for _, copies := range []string{"copied", "alone"} {
		for _, line := range []string{"SET {a}k v", "SET {a}k v EX 100", "DEL {a}none", "LMOVE {a}l {a}l LEFT RIGHT", "MSET {a}1 1 {a}2 2"} {
			b.Run(copies+"/"+strings.ReplaceAll(line, " ", "_"), func(b *testing.B) {
				k := newReplicatedKeyspace(b, 1<<30)
				k.do(command.RequestID{}, "RPUSH", "{a}l", "1", "2", "3")
				if o := k.repl.out.Load(); copies == "alone" {
					o.distinct[1].streams = nil
				}
				k.do(command.RequestID{}, strings.Fields(line)...)
				c := &k.ctx
				row := c.Table.Lookup(c.Args)
				b.ReportAllocs()
				for i := range b.N {
					c.Out.B = c.Out.B[:0]
					c.Execute(row)
					if i%4096 == 0 {
						b.StopTimer()
						k.deliver(nil)
						b.StartTimer()
					}
				}
			})
		}
	}
}
