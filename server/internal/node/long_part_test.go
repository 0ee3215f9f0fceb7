package node

import (
	"strings"
	"testing"
)

// TestLongPartIsNotKept: a loop writes the parts of an MSET into a buffer. It must not keep one of hundreds of megabytes, of which maxmemory knows nothing.
func TestLongPartIsNotKept(t *testing.T) {
	slowUnderRace(t)
	const size = 32 << 20
	nodes := startNodes(t, 2, 1)
	c, near, far := nodes[0].client(t), keyOn(0, 2, "near"), keyOn(1, 2, "far")
	before := liveHeap()
	c.send(encode("MSET", far, "v", near, strings.Repeat("v", size)))
	c.wantReply("+OK|")
	c.want("MSET "+far+" v "+near+" v", "+OK|")
	waitFor(t, "the memory to be free", func() bool { return liveHeap()-before < size/2 })
}
