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

// eachBatch has a loop call fn in each of its batches, before what the batches before have posted, until the test ends.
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

// connTo is the loop's end of a connection, if it has that.
func connTo(l *node.LoopComponents, end net.Conn) (found *netloop.Conn) {
	l.Events.Each(func(c *netloop.Conn) {
		if c.RemoteAddr() == end.LocalAddr().String() {
			found = c
		}
	})
	return found
}

// mostBatches is how many batches of a loop a value of 4 MB may take to leave.
const mostBatches = 1000

// passer is another client than nobody.
type passer struct{ nodetest.DiscardSink }

func (p passer) By(tag uint32) request.ID { return request.ID{To: p, Tag: tag} }

// TestLongRequestLeavesBesideShortOnes: a long request leaves though there is a short one of somebody else in each batch.
func TestLongRequestLeavesBesideShortOnes(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	l, key := nd.Loops[0], nodetest.KeyOn(1, 2, "key")
	send := func(to request.ReplySink, words ...string) {
		var args [][]byte
		for _, w := range words {
			args = append(args, []byte(w))
		}
		l.Proxy.At(1).Send(&request.Request{Row: l.Requests.Lookup(args), Args: args, Raw: []byte(nodetest.Encode(words...)), To: to}, nodetest.SlotOf(key))
	}
	nodetest.OnLoop(t, l, func() { send(nodetest.DiscardSink{}, "SET", key, strings.Repeat("v", 4<<20)) })
	eachBatch(t, l, func() {
		if c := connTo(l, peer.Conn); c != nil && c.Backlog() == 0 { // else the test has yet to read
			send(passer{}, "GET", key)
		}
	})
	for range mostBatches {
		h, body := peer.ReadRequest()
		if len(body) > 4<<20 {
			return
		}
		peer.SendReply(h.ID, "$-1\r\n")
	}
	t.Error("it does not leave")
}

// TestLongReplyLeavesBesideShortOnes is the same for replies.
func TestLongReplyLeavesBesideShortOnes(t *testing.T) {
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
	for range mostBatches {
		if id, _ := in.ReadReply(); id == 1 {
			return
		}
	}
	t.Error("it does not leave")
}
