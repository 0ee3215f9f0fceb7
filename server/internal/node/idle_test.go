package node_test

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// fullMemory has nothing free, and its collection lasts until the channel is closed.
type fullMemory <-chan struct{}

func (fullMemory) Read() (usable, free int64) { return 16 << 20, 0 }
func (m fullMemory) Collect()                 { <-m }

// TestPausedLinkKeepsTicks matters because the tick ends the pause, and a slow one can exceed the node timeout.
func TestPausedLinkKeepsTicks(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nd, l := nodes[1], nodes[1].Loops[0]
	nodetest.OnLoop(t, l, func() { nd.Sessions.Memory = fullMemory(t.Context().Done()) })
	var idle, paused bool
	look := func() { idle, paused = nd.Idle(), l.Sessions.HasPausedPeers() }
	nodetest.WaitFor(t, "an idle loop", func() bool { nodetest.OnLoop(t, l, look); return idle })

	push := nodetest.Encode("RPUSH", nodetest.KeyOn(1, 2, "k"), strings.Repeat("x", 2<<20))
	begun := nodetest.EncodeFrame(bus.Header{Type: bus.FrameRequest, ID: 1, Hops: 1}, push)[:8<<10]
	chunk := nodetest.EncodeFrame(bus.Header{Type: bus.FrameChunk, ID: 1}, begun)
	if _, err := nodes[0].DialPeer(t, nd).Conn.Write([]byte(chunk)); err != nil {
		t.Fatal(err)
	}
	nodetest.WaitFor(t, "the link to pause", func() bool { nodetest.OnLoop(t, l, look); return paused })
	if idle {
		t.Error("the loop is idle while a link waits for its tick")
	}
}
