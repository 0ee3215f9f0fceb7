package node_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const hugeElement = 9 << 20 // bytes; the keyspace keeps a free block of this size for reuse

// TestFinishedRequestIsGarbage sends nothing after a large request, so nothing overwrites a stale reference to it.
func TestFinishedRequestIsGarbage(t *testing.T) {
	local, remote, value := nodetest.KeyOn(0, 2, "k"), nodetest.KeyOn(1, 2, "k"), strings.Repeat("x", hugeElement)
	for name, commands := range map[string][][]string{
		"local":       {{"RPUSH", local, value}},
		"forwarded":   {{"RPUSH", remote, value}},
		"split":       {{"MSET", local, "v", remote, value}},
		"reply":       {{"ECHO", value}},
		"transaction": {{"MULTI"}, {"RPUSH", local, value}, {"EXEC"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := nodetest.Start(t, 2, 1)[0].Client(t)
			c.Do("DEL " + local + " " + remote)
			before := nodetest.LiveHeap()
			for _, args := range commands {
				c.Send(nodetest.Encode(args...))
				if reply := c.Reply(); reply[0] == '-' {
					t.Fatal(reply)
				}
			}
			nodetest.WaitFor(t, "the buffers to be garbage", func() bool { return nodetest.LiveHeap()-before < hugeElement*2/3 })
		})
	}
	runtime.KeepAlive(value)
}

func TestCollectReleasesDeletedValues(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Send(nodetest.Encode("RPUSH", "k", strings.Repeat("x", hugeElement)) + nodetest.Encode("DEL", "k"))
	c.WantReply(":1|")
	c.WantReply(":1|")
	nd.CollectGarbage()
	if n := nd.Keyspace.Memory().Resident; n > hugeElement/2 {
		t.Errorf("%d bytes are resident in an empty keyspace", n)
	}
}
