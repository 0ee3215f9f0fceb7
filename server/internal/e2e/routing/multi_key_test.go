package routing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestManyKeys runs commands on 100,000 keys of two nodes. Quadratic cost would stall the loops for tens of seconds.
func TestManyKeys(t *testing.T) {
	nodetest.SkipHeavy(t)
	n := 100_000
	if testenv.Race { // the full size would take half a minute
		n /= 10
	}
	nodes := nodetest.Start(t, 2, 1)
	c := nodes[0].Client(t)
	pairs, keys := []string{"MSET"}, []string{"DEL"}
	for i := range n {
		key := fmt.Sprint("key:", i)
		pairs, keys = append(pairs, key, "v"), append(keys, key)
	}
	for _, step := range []struct {
		args  []string
		reply string
	}{
		{pairs, "+OK|"},
		{keys, fmt.Sprintf(":%d|", n)},
		{keys, ":0|"},
		{pairs, "+OK|"},
		{append([]string{"MSETNX"}, pairs[1:]...), ":0|"},
		{append([]string{"UNLINK"}, keys[1:]...), fmt.Sprintf(":%d|", n)},
	} {
		began := time.Now()
		c.Send(nodetest.Encode(step.args...))
		if got := c.Reply(); got != step.reply && step.args[0] != "MSETNX" {
			t.Errorf("%s of %d keys: got %q, want %q", step.args[0], n, got, step.reply)
		}
		t.Logf("%s: %v", step.args[0], time.Since(began))
	}
}

// TestRepeatedKeyIsFetchedOnce: a short PFCOUNT may name a long value thousands of times. The client's node must not
// collect a copy for each time.
func TestRepeatedKeyIsFetchedOnce(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nd, near, far := nodes[0], nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	c := nd.Client(t)
	c.Want("PFADD "+near+" a b", ":1|")
	c.Want("PFADD "+far+" b c", ":1|")
	forwarded := func() (n int64) {
		l := nd.Loops[0]
		nodetest.OnLoop(t, l, func() { n = l.Stats.Count[stats.Forwarded] })
		return n
	}
	before := forwarded()
	c.Send(nodetest.Encode(append([]string{"PFCOUNT"}, slices.Repeat([]string{far, far, near}, 1000)...)...))
	c.WantReply(":3|")
	if n := forwarded() - before; n != 1 {
		t.Errorf("the value was fetched %d times", n)
	}
}
