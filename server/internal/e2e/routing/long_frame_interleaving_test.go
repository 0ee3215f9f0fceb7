package routing

import (
	"net"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// eachBatch calls fn in every batch of a loop, ahead of work posted later, until the test ends.
func eachBatch(t *testing.T, l *node.LoopComponents, fn func()) {
	ended := false
	var again func()
	again = func() {
		if !ended {
			fn()
			l.Events.Post(again)
		}
	}
	nodetest.OnLoop(t, l, again)
	t.Cleanup(func() { l.Events.Post(func() { ended = true }) })
}

// connTo returns the loop's end of a connection, or nil.
func connTo(l *node.LoopComponents, end net.Conn) (found *netloop.Conn) {
	l.Events.Each(func(c *netloop.Conn) {
		if c.RemoteAddr() == end.LocalAddr().String() {
			found = c
		}
	})
	return found
}

// maxBatches is how many batches sending a 4 MB value may take.
const maxBatches = 1000

// otherSink is a reply sink that counts as a different client from nodetest.DiscardSink.
type otherSink struct{ nodetest.DiscardSink }

func (p otherSink) Requester(tag uint32) request.ID { return request.ID{Sink: p, Tag: tag} }

// TestLongRequestIsNotStarved checks that a long request is sent although another client sends a short one in every
// batch.
func TestLongRequestIsNotStarved(t *testing.T) {
	nodetest.Raced(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	l, key := nd.Loops[0], nodetest.KeyOn(1, 2, "key")
	send := func(to request.ReplySink, words ...string) {
		var args [][]byte
		for _, w := range words {
			args = append(args, []byte(w))
		}
		l.Proxy.At(1).Send(&request.Request{Row: l.Requests.Lookup(args), Args: args, Raw: []byte(nodetest.Encode(words...)), Sink: to}, nodetest.SlotOf(key))
	}
	nodetest.OnLoop(t, l, func() { send(nodetest.DiscardSink{}, "SET", key, strings.Repeat("v", 4<<20)) })
	eachBatch(t, l, func() {
		if c := connTo(l, peer.Conn); c != nil && c.Backlog() == 0 { // only once the test has read the earlier output
			send(otherSink{}, "GET", key)
		}
	})
	for range maxBatches {
		h, body := peer.ReadRequest()
		if len(body) > 4<<20 {
			return
		}
		peer.SendReply(h.ID, "$-1\r\n")
	}
	t.Error("the long frame was never sent")
}

// TestLongReplyIsNotStarved is like TestLongRequestIsNotStarved, for replies.
func TestLongReplyIsNotStarved(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	in := nodes[1].DialPeer(t, nodes[0])
	l := nodes[0].Loops[0]
	nodetest.WaitFor(t, "the node to have the link", func() (is bool) {
		nodetest.OnLoop(t, l, func() { is = connTo(l, in.Conn) != nil })
		return is
	})
	answer := func(id uint32, reply string) {
		if c := connTo(l, in.Conn); c != nil && c.Backlog() == 0 {
			c.User.(*session.Peer).Complete(id, []byte(reply))
		}
	}
	nodetest.OnLoop(t, l, func() { answer(1, strings.Repeat("v", 4<<20)) })
	eachBatch(t, l, func() { answer(2, "+OK\r\n") })
	for range maxBatches {
		if id, _ := in.ReadReply(); id == 1 {
			return
		}
	}
	t.Error("the long frame was never sent")
}
