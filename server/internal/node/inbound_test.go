package node

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
)

// TestPeerAsksForMoreThanFits: many short requests of a peer come in one read. They are run only while there is room for their replies, and all are answered in the end.
func TestPeerAsksForMoreThanFits(t *testing.T) {
	heavy(t)
	nd, _, nodes := played(t, testSettings)
	key, c, in := keyOn(0, 2, "big"), nd.client(t), nodes[1].dialAs(t, nd)
	const n, size = 40, 5 << 20
	c.send(encode("SET", key, strings.Repeat("x", size)))
	c.wantReply("+OK|")
	raw := cmd("GET " + key)
	var frames []byte
	for id := range uint32(n) {
		frames = bus.AppendHeader(frames, bus.Header{ID: id + 1, Epoch: 1, Hops: 1, Type: bus.FrameRequest, Slot: slotOf(key), Bytes: uint32(len(raw))})
		frames = append(frames, raw...)
	}
	if _, err := in.nc.Write(frames); err != nil {
		t.Fatal(err)
	}
	l, backlog := nd.loops[0], 0
	waitFor(t, "the peer to be held up", func() (held bool) {
		onLoop(t, l, func() {
			var peers int
			peers, backlog = l.sessions.Stalled()
			held = peers == 1
		})
		return held
	})
	if backlog > session.MaxPeerBacklog+2*size { // the last of them may pass it
		t.Errorf("%d MB of replies wait for the peer", backlog>>20)
	}
	for i := range uint32(n) {
		if id, reply := in.answered(); id != i+1 || len(reply) < size {
			t.Fatalf("reply %d: id %d, %.60q", i+1, id, reply)
		}
	}
	c.want("PING", "+PONG|")
}
