package session_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// startPrimary returns a node with that memory, a link to it, and the frame of an RPUSH of 4 MB for it.
func startPrimary(t *testing.T, mem session.Memory) (nd *nodetest.Node, peer *nodetest.PeerConn, frame string) {
	t.Helper()
	nodes := nodetest.Start(t, 2, 1)
	nd = nodes[1]
	nodetest.OnLoop(t, nd.Loops[0], func() { nd.Sessions.Memory = mem })
	push := nodetest.Encode("RPUSH", nodetest.KeyOn(1, 2, "k"), strings.Repeat("x", 4*mb))
	return nd, nodes[0].DialPeer(t, nd), nodetest.EncodeFrame(bus.Header{Type: bus.FrameRequest, ID: 1, Hops: 1}, push)
}

func TestClientCannotTakeClaimedMemory(t *testing.T) {
	mem := new(fakeMemory)
	mem.free.Store(9 * mb)
	nd, peer, frame := startPrimary(t, mem)
	sendChunks(t, peer, frame[:bus.ChunkSize])
	nodetest.WaitFor(t, "the claim", func() bool { return nd.Sessions.ClaimedBytes() > 7*mb })
	c := nd.Client(t)
	c.Conn.Write([]byte(nodetest.Encode("EXISTS", strings.Repeat("x", 6*mb)))) // fails if the node has closed
	c.WantReply(noMemory)
	sendChunks(t, peer, frame[bus.ChunkSize:])
	if _, reply := peer.ReadReply(); !strings.HasPrefix(reply, ":1") {
		t.Errorf("got %q", reply)
	}
}

// watchedMemory calls onRead at each reading.
type watchedMemory struct {
	fakeMemory
	onRead func()
}

func (m *watchedMemory) Read() (usable, free int64) {
	m.onRead()
	return m.fakeMemory.Read()
}

// TestRefusedRequestClaimsNothing matters because another event loop would refuse a request that fits.
func TestRefusedRequestClaimsNothing(t *testing.T) {
	var claimed atomic.Int64
	mem := new(watchedMemory)
	nd, peer, frame := startPrimary(t, mem)
	nodetest.OnLoop(t, nd.Loops[0], func() { mem.onRead = func() { claimed.Add(nd.Sessions.ClaimedBytes()) } })
	sendChunks(t, peer, frame)
	if _, reply := peer.ReadReply(); !strings.HasPrefix(reply, "-OOM") || claimed.Load() != 0 {
		t.Errorf("got %q after claims of %d bytes", reply, claimed.Load())
	}
}

func TestForwardedBufferIsCollected(t *testing.T) {
	mem := new(fakeMemory)
	mem.free.Store(9 * mb)
	_, peer, frame := startPrimary(t, mem)
	sendChunks(t, peer, frame)
	peer.ReadReply()
	nodetest.WaitFor(t, "a collection", func() bool { return mem.collections.Load() > 0 })
}
