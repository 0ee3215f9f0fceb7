package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// An MGET of very many keys leaves the event loops free, and keeps its position in a pipeline.
func TestLongRead(t *testing.T) {
	nodetest.SkipSlowUnderRace(t)
	const size = 40000
	var pairs, keys, want strings.Builder
	for i := 100000; i < 100000+size; i++ {
		fmt.Fprint(&pairs, " ", i, " ", i)
		fmt.Fprint(&keys, " ", i)
		fmt.Fprint(&want, "$6|", i, "|")
	}
	for n := 1; n <= 2; n++ {
		nodes := nodetest.Start(t, n, 1)
		c, last := nodes[0].Client(t), nodes[n-1]
		key, other := nodetest.KeyOn(n-1, n, "k"), last.Client(t)
		c.Want("MSET"+pairs.String(), "+OK|")
		started, resume, spawn := make(chan bool, 2), make(chan struct{}), last.Executor.Go
		nodetest.OnLoop(t, last.Loops[0], func() {
			last.Executor.Go = func(work func()) { spawn(func() { started <- true; <-resume; work() }) }
		})
		c.Send(nodetest.Cmd("SET "+key+" a"), nodetest.Cmd("MGET "+key+keys.String()), nodetest.Cmd("SET "+key+" b"))
		nodetest.WaitFor(t, "a worker", func() bool { return len(started) > 0 })
		other.Want("GET "+key, "$1|a|")
		close(resume)
		if c.WantReply("+OK|"); c.Reply() != fmt.Sprint("*", size+1, "|$1|a|", &want) {
			t.Errorf("%d nodes: wrong reply", n)
		}
		c.WantReply("+OK|")
	}
}
