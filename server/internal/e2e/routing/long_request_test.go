package routing

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// longerThanBuffers exceeds what the kernel buffers for a connection whose peer has not read: the send buffer,
// which Linux limits to 4 MB by default, and a receive buffer that grows only with reading.
const longerThanBuffers = 32 << 20

// longerThanLink also exceeds a receive buffer that has grown, and the bytes that a link may have in flight.
const longerThanLink = 80 << 20

// TestRequestsOvertakeLongOnes checks that another client's request overtakes one that fills the link. The same
// client's next request waits for its reply.
func TestRequestsOvertakeLongOnes(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	key, other := nodetest.KeyOn(1, 2, "large"), nodetest.KeyOn(1, 2, "other")
	sender, bystander := nd.Client(t), nd.Client(t)
	set := nodetest.Encode("SET", key, strings.Repeat("v", longerThanLink))
	go sender.Send(set, nodetest.Cmd("GET "+key))
	nodetest.WaitFor(t, "the first to be in flight", func() bool { return nd.Count(stats.InFlight) == 1 })
	bystander.Send(nodetest.Cmd("GET " + other))
	nodetest.WaitFor(t, "another one to be, too", func() bool { return nd.Count(stats.InFlight) == 2 })

	get := peer.Expect("GET " + other)
	peer.SendReply(get.ID, "$1\r\no\r\n")
	bystander.WantReply("$1|o|")
	h, body := peer.ReadRequest()
	if body != set {
		t.Errorf("the second request has %d bytes and begins with %.40q", len(body), body)
	}
	peer.SendReply(h.ID, "+OK\r\n")
	peer.SendReply(peer.Expect("GET "+key).ID, "$-1\r\n")
	sender.WantReply("+OK|")
	sender.WantReply("$-1|")
}

// TestRepliesOvertakeLongOnes checks that a short reply overtakes a long one.
func TestRepliesOvertakeLongOnes(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	key, other := nodetest.KeyOn(0, 2, "large"), nodetest.KeyOn(0, 2, "other")
	value := strings.Repeat("v", longerThanBuffers)
	c := nodes[0].Client(t)
	c.Send(nodetest.Encode("SET", key, value), nodetest.Cmd("SET "+other+" o"))
	c.WantReply("+OK|")
	c.WantReply("+OK|")
	in := nodes[1].DialPeer(t, nodes[0])
	in.SendRequest(bus.Header{ID: 1, Epoch: 1, Hops: 1, Slot: nodetest.SlotOf(key)}, nodetest.Cmd("GET "+key))
	nodetest.WaitFor(t, "it to be run", func() bool { return nodes[0].Count(stats.Served) == 1 })
	in.SendRequest(bus.Header{ID: 2, Epoch: 1, Hops: 1, Slot: nodetest.SlotOf(other)}, nodetest.Cmd("GET "+other))
	nodetest.WaitFor(t, "the second to be run", func() bool { return nodes[0].Count(stats.Served) == 2 })
	if id, reply := in.ReadReply(); id != 2 || reply != "$1\r\no\r\n" {
		t.Errorf("the first reply is to request %d, and begins with %.40q", id, reply)
	}
	if id, reply := in.ReadReply(); id != 1 || len(reply) != len(value)+len(fmt.Sprintf("$%d\r\n\r\n", len(value))) {
		t.Errorf("the second reply is to request %d, and has %d bytes", id, len(reply))
	}
}

// TestLongRequestOutlivesItsLink checks that a long request and interleaved short ones are resent after the link
// breaks.
func TestLongRequestOutlivesItsLink(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	sender, bystander := nd.Client(t), nd.Client(t)
	set, other := nodetest.Encode("SET", nodetest.KeyOn(1, 2, "large"), strings.Repeat("v", longerThanLink)), nodetest.KeyOn(1, 2, "other")
	sender.Send(set)
	nodetest.WaitFor(t, "it to be in flight", func() bool { return nd.Count(stats.InFlight) == 1 })
	bystander.Send(nodetest.Cmd("INCR " + other))
	peer.Expect("INCR " + other)
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	for range 2 {
		h, body := peer.ReadRequest()
		if long := body == set; long == (h.Flags&bus.FlagRetry != 0) {
			t.Errorf("%d bytes came again with the flags %b", len(body), h.Flags)
		}
		peer.SendReply(h.ID, "+OK\r\n")
	}
	sender.WantReply("+OK|")
	bystander.WantReply("+OK|")
}

// TestLongWritesUseSeparateIDs checks that a long write does not hold back the deduplication watermark of short ones.
func TestLongWritesUseSeparateIDs(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	sender, bystander := nd.Client(t), nd.Client(t)
	sender.Send(nodetest.Encode("SET", nodetest.KeyOn(1, 2, "large"), strings.Repeat("v", bus.LongFrame)))
	peer.ReadRequest()
	key := nodetest.KeyOn(1, 2, "other")
	bystander.Send(nodetest.Cmd("INCR " + key))
	if peer.Expect("INCR " + key); peer.LastID.Low != peer.LastID.Number {
		t.Errorf("what is to be remembered begins at %d, not at %d", peer.LastID.Low, peer.LastID.Number)
	}
}

// TestReplyBeforeRequest checks that a reply to a request that is not fully sent is rejected, and the request resent.
func TestReplyBeforeRequest(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	set := nodetest.Encode("SET", nodetest.KeyOn(1, 2, "large"), strings.Repeat("v", longerThanBuffers))
	c.Send(set)
	nodetest.WaitFor(t, "it to be in flight", func() bool { return nd.Count(stats.InFlight) == 1 })
	peer.SendReply(1, "+OK\r\n")
	peer = nodetest.AcceptPeer(t, links)
	h, body := peer.ReadRequest()
	if body != set {
		t.Errorf("%d bytes came again", len(body))
	}
	peer.SendReply(h.ID, "+OK\r\n")
	c.WantReply("+OK|")
}

// TestFullWindowKeepsLink checks that a full TCP window alone does not time a link out: the peer may just be busy
// sending.
func TestFullWindowKeepsLink(t *testing.T) {
	nodetest.SkipHeavy(t)
	const nodeTimeout = 200 * time.Millisecond
	nd, links, nodes := nodetest.StartWithFakePeerTimeout(t, nodeTimeout, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	set := nodetest.Encode("SET", nodetest.KeyOn(1, 2, "large"), strings.Repeat("v", longerThanBuffers))
	c.Send(set)
	nodetest.WaitFor(t, "it to be in flight", func() bool { return nd.Count(stats.InFlight) == 1 })
	began := clock.Mono()
	nodetest.WaitFor(t, "the link to be full for long", func() bool { return clock.Mono()-began > 10*nodeTimeout })
	h, body := peer.ReadRequest()
	if body != set || h.Flags&bus.FlagRetry != 0 {
		t.Errorf("%d bytes came, flags %b", len(body), h.Flags)
	}
	peer.SendReply(h.ID, "+OK\r\n")
	c.WantReply("+OK|")
}
