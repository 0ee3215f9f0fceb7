package routing

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestPeerBackpressure sends many requests in one write. They must run only while the reply buffer has capacity, and
// all be answered eventually.
func TestPeerBackpressure(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd, _, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	key, c, in := nodetest.KeyOn(0, 2, "big"), nd.Client(t), nodes[1].DialPeer(t, nd)
	const n, size = 40, 5 << 20
	c.Send(nodetest.Encode("SET", key, strings.Repeat("x", size)))
	c.WantReply("+OK|")
	raw := nodetest.Cmd("GET " + key)
	var frames []byte
	for id := range uint32(n) {
		frames = bus.AppendHeader(frames, bus.Header{ID: id + 1, Epoch: 1, Hops: 1, Type: bus.FrameRequest, Slot: nodetest.SlotOf(key), Bytes: uint32(len(raw))})
		frames = append(frames, raw...)
	}
	if _, err := in.Conn.Write(frames); err != nil {
		t.Fatal(err)
	}
	l, backlog := nd.Loops[0], 0
	nodetest.WaitFor(t, "the peer to be held up", func() (held bool) {
		nodetest.OnLoop(t, l, func() {
			var peers int
			peers, backlog = l.Sessions.Stalled()
			held = peers == 1
		})
		return held
	})
	if backlog > session.MaxPeerBacklog+2*size { // the last replies may overshoot the limit
		t.Errorf("%d MB of replies wait for the peer", backlog>>20)
	}
	for i := range uint32(n) {
		if id, reply := in.ReadReply(); id != i+1 || len(reply) < size {
			t.Fatalf("reply %d: id %d, %.60q", i+1, id, reply)
		}
	}
	c.Want("PING", "+PONG|")
}
