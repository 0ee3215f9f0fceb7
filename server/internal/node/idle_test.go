package node_test

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestPausedLinkKeepsTicks matters because the tick ends the pause, and a slow one can exceed the node timeout.
func TestPausedLinkKeepsTicks(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nd, l := nodes[1], nodes[1].Loops[0]
	nd.ChangeSettings(func(s *node.Settings) { s.Memory = 16 << 20 }) // for one of the two requests
	var idle, paused bool
	look := func() { idle, paused = nd.Idle(), l.Sessions.HasPausedPeers() }
	nodetest.WaitFor(t, "an idle loop", func() bool { nodetest.OnLoop(t, l, look); return idle })

	push := nodetest.Encode("RPUSH", nodetest.KeyOn(1, 2, "k"), strings.Repeat("x", 4<<20))
	begun := nodetest.EncodeFrame(bus.Header{Type: bus.FrameRequest, ID: 1, Hops: 1}, push)[:8<<10]
	chunk := nodetest.EncodeFrame(bus.Header{Type: bus.FrameChunk, ID: 1}, begun)
	nodetest.WaitFor(t, "the new marks", func() bool { nodetest.OnLoop(t, l, look); return nd.Ledger.Free() < 16<<20 })
	for range 2 {
		if _, err := nodes[0].DialPeer(t, nd).Conn.Write([]byte(chunk)); err != nil {
			t.Fatal(err)
		}
	}
	nodetest.WaitFor(t, "the link to pause", func() bool { nodetest.OnLoop(t, l, look); return paused })
	if idle {
		t.Error("the loop is idle while a link waits for its tick")
	}
}
