package command

import (
	"fmt"
	"testing"
)

// BenchmarkCopy copies collections of a hundred thousand elements, or of a million without -short.
func BenchmarkCopy(b *testing.B) {
	n := 1_000_000
	if testing.Short() {
		n = 100_000
	}
	for _, add := range []string{"HSET f%d v", "SADD m%d", "ZADD %d m", "RPUSH e%d", "XADD * f %d"} {
		b.Run(add[:4], func(b *testing.B) {
			cl := newCluster(1)
			c := cl.nodes[0]
			for i := range n {
				line := words(fmt.Sprintf(add, i))
				if add[0] == 'Z' {
					line[2] = fmt.Appendf(nil, "m%d", i)
				}
				c.Args = append([][]byte{line[0], []byte("k")}, line[1:]...)
				c.Now, c.Slot, c.Out.B = testNow, testSlot([]byte("k")), c.Out.B[:0]
				c.Execute(testTable.Lookup(c.Args))
				cl.sinks[0].effects = nil
			}
			c.Args = words("COPY k other REPLACE")
			for b.Loop() {
				cl.sinks[0].effects, c.Out.B = nil, c.Out.B[:0]
				c.Execute(testTable.Lookup(c.Args))
			}
			if got := string(c.Out.B); got != ":1\r\n" {
				b.Fatalf("%q", got)
			}
		})
	}
}
