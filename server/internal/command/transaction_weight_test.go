package command

import (
	"strings"
	"testing"
)

func TestTouchesAtMost(t *testing.T) {
	const limit = 4 << 10
	cl := newCluster(1)
	cl.text("RPUSH {s}long" + strings.Repeat(" element", 2000))
	cl.text("RPUSH {s}huge " + strings.Repeat("x", 2*pointDiscount*limit))
	cl.text("RPUSH {s}short a b")
	for line, want := range map[string]bool{
		"LRANGE {s}short 0 -1": true, "DEL {s}short {s}none": true, "RPUSH {s}long x": true, "LPOP {s}long": true,
		"LINDEX {s}long -1": true, "TYPE {s}long": true, "LMOVE {s}long {s}short LEFT LEFT": true,
		"LRANGE {s}long 0 -1": false, "LPOP {s}long 2000": false, "LREM {s}long 0 x": false, "LPOP {s}huge": false,
		"RENAMENX {s}long {s}none": false, "DEL {s}short {s}long": false, "SORT {s}short GET {s}*": false,
	} {
		args := words(line)
		step := append(append(words(internalNames[execWrites]), args...), []byte{0, byte(len(args))})
		if got := TouchesAtMost(cl.nodes[0], step, limit); got != want {
			t.Errorf("%s: %v, want %v", line, got, want)
		}
	}
}
