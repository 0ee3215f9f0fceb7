package node

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// longerThanBuffers is more than the system takes of a connection whose other end reads nothing.
const longerThanBuffers = 80 << 20

// TestRequestsPassLongOnes: a request does not wait until the long one of another client is through, though that is more than a link has room for. One of
// the same client comes when that has been answered.
func TestRequestsPassLongOnes(t *testing.T) {
	slowUnderRace(t)
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	key, other := keyOn(1, 2, "large"), keyOn(1, 2, "other")
	sender, passer := nd.client(t), nd.client(t)
	set := encode("SET", key, strings.Repeat("v", longerThanBuffers))
	go sender.send(set, cmd("GET "+key))
	waitFor(t, "the first to be on its way", func() bool { return nd.count(stats.InFlight) == 1 })
	passer.send(cmd("GET " + other))
	waitFor(t, "another one to be, too", func() bool { return nd.count(stats.InFlight) == 2 })

	get := peer.expect("GET " + other)
	peer.answer(get.ID, "$1\r\no\r\n")
	passer.wantReply("$1|o|")
	h, body := peer.request()
	if body != set {
		t.Errorf("the second request has %d bytes and begins with %.40q", len(body), body)
	}
	peer.answer(h.ID, "+OK\r\n")
	peer.answer(peer.expect("GET "+key).ID, "$-1\r\n")
	sender.wantReply("+OK|")
	sender.wantReply("$-1|")
}

// TestRepliesPassLongOnes is the same for replies.
func TestRepliesPassLongOnes(t *testing.T) {
	heavy(t)
	nodes := startSome(t, 2, 1, 1, testSettings)
	key, other := keyOn(0, 2, "large"), keyOn(0, 2, "other")
	value := strings.Repeat("v", longerThanBuffers)
	c := nodes[0].client(t)
	c.send(encode("SET", key, value), cmd("SET "+other+" o"))
	c.wantReply("+OK|")
	c.wantReply("+OK|")
	in := nodes[1].dialAs(t, nodes[0])
	in.ask(bus.Header{ID: 1, Epoch: 1, Hops: 1, Slot: slotOf(key)}, cmd("GET "+key))
	waitFor(t, "it to be run", func() bool { return nodes[0].count(stats.Served) == 1 })
	in.ask(bus.Header{ID: 2, Epoch: 1, Hops: 1, Slot: slotOf(other)}, cmd("GET "+other))
	waitFor(t, "the second to be run", func() bool { return nodes[0].count(stats.Served) == 2 })
	if id, reply := in.answered(); id != 2 || reply != "$1\r\no\r\n" {
		t.Errorf("the first reply is to request %d, and begins with %.40q", id, reply)
	}
	if id, reply := in.answered(); id != 1 || len(reply) != len(value)+len("$83886080\r\n\r\n") {
		t.Errorf("the second reply is to request %d, and has %d bytes", id, len(reply))
	}
}

// TestLongRequestOutlivesItsLink: a long request whose link breaks is sent again, and so are the short ones beside it.
func TestLongRequestOutlivesItsLink(t *testing.T) {
	slowUnderRace(t)
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	sender, passer := nd.client(t), nd.client(t)
	set, other := encode("SET", keyOn(1, 2, "large"), strings.Repeat("v", longerThanBuffers)), keyOn(1, 2, "other")
	sender.send(set)
	waitFor(t, "it to be on its way", func() bool { return nd.count(stats.InFlight) == 1 })
	passer.send(cmd("INCR " + other))
	peer.expect("INCR " + other)
	peer.nc.Close()
	peer = accept(t, links)
	for range 2 {
		h, body := peer.request()
		if long := body == set; long == (h.Flags&bus.FlagRepeat != 0) {
			t.Errorf("%d bytes came again with the flags %b", len(body), h.Flags)
		}
		peer.answer(h.ID, "+OK\r\n")
	}
	sender.wantReply("+OK|")
	passer.wantReply("+OK|")
}

// TestLongWritesAreCountedApart: other nodes need not remember what has been answered since a long write began to leave.
func TestLongWritesAreCountedApart(t *testing.T) {
	slowUnderRace(t)
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	sender, passer := nd.client(t), nd.client(t)
	sender.send(encode("SET", keyOn(1, 2, "large"), strings.Repeat("v", bus.LongFrame)))
	peer.request()
	key := keyOn(1, 2, "other")
	passer.send(cmd("INCR " + key))
	if peer.expect("INCR " + key); peer.id.Low != peer.id.Number {
		t.Errorf("what is to be remembered begins at %d, not at %d", peer.id.Low, peer.id.Number)
	}
}

// TestReplyBeforeRequest: a node that answers a request before it has all of it is not believed, and the request is sent again.
func TestReplyBeforeRequest(t *testing.T) {
	heavy(t)
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	set := encode("SET", keyOn(1, 2, "large"), strings.Repeat("v", longerThanBuffers))
	c.send(set)
	waitFor(t, "it to be on its way", func() bool { return nd.count(stats.InFlight) == 1 })
	peer.answer(1, "+OK\r\n")
	peer = accept(t, links)
	h, body := peer.request()
	if body != set {
		t.Errorf("%d bytes came again", len(body))
	}
	peer.answer(h.ID, "+OK\r\n")
	c.wantReply("+OK|")
}

// TestFullWindowKeepsLink: a peer that reads nothing for long keeps its link, as long as its system answers: it may have much to send first.
func TestFullWindowKeepsLink(t *testing.T) {
	heavy(t)
	const nodeTimeout = 200 * time.Millisecond
	nd, links, nodes := playedWith(t, nodeTimeout, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	set := encode("SET", keyOn(1, 2, "large"), strings.Repeat("v", longerThanBuffers))
	c.send(set)
	waitFor(t, "it to be on its way", func() bool { return nd.count(stats.InFlight) == 1 })
	began := clock.Mono()
	waitFor(t, "the link to be full for long", func() bool { return clock.Mono()-began > 10*nodeTimeout })
	h, body := peer.request()
	if body != set || h.Flags&bus.FlagRepeat != 0 {
		t.Errorf("%d bytes came, flags %b", len(body), h.Flags)
	}
	peer.answer(h.ID, "+OK\r\n")
	c.wantReply("+OK|")
}
