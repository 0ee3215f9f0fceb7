package routing

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestLongPartIsNotKept checks that a loop frees a large buffer used to split an MSET, which maxmemory does not count.
func TestLongPartIsNotKept(t *testing.T) {
	nodetest.SkipHeavy(t)
	const size = 32 << 20
	nodes := nodetest.Start(t, 2, 1)
	c, near, far := nodes[0].Client(t), nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	before := nodetest.LiveHeap()
	c.Send(nodetest.Encode("MSET", far, "v", near, strings.Repeat("v", size)))
	c.WantReply("+OK|")
	c.Want("MSET "+far+" v "+near+" v", "+OK|")
	nodetest.WaitFor(t, "the memory to be free", func() bool { return nodetest.LiveHeap()-before < size/2 })
}
