package transactions

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Consecutive calls of WATCH overlap, but the commands after them wait for all, even if the last one needs no primary.
func TestCommandsWaitForOverlappingWatches(t *testing.T) {
	near, late, other := nodetest.KeyOn(0, 3, "near"), nodetest.KeyOn(1, 3, "late"), nodetest.KeyOn(2, 3, "other")
	for _, last := range []string{near, other, late} {
		nodes := nodetest.Start(t, 3, 1) // otherwise the held request could be the UNWATCH of the last round
		c := nodes[0].Client(t)
		nodes[1].SetLease(0) // it holds requests
		c.Send(repeatPipeline(1, "WATCH "+late, "WATCH "+last, "MULTI", "INCR "+near))
		nodetest.WaitFor(t, "WATCH to be held", func() bool { return nodes[1].Count(stats.Holding) == 1 })
		nodes[1].SetLease(1 << 62)
		for _, reply := range []string{"+OK|", "+OK|", "+OK|", "+QUEUED|"} {
			c.WantReply(reply)
		}
		nodes[2].Client(t).Want("SET "+late+" changed", "+OK|")
		c.Want("EXEC", "*-1|")
	}
}
