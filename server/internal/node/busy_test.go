package node

import (
	"net"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// eachBatch has a loop call fn in each of its batches, before what the batches before have posted, until the test ends.
func eachBatch(t *testing.T, l *loop, fn func()) {
	ended := false
	var again func()
	again = func() {
		if !ended {
			fn()
			l.ev.Post(again)
		}
	}
	onLoop(t, l, again)
	t.Cleanup(func() { l.ev.Post(func() { ended = true }) })
}

// connTo is the loop's end of a connection, if it has that.
func connTo(l *loop, end net.Conn) (found *netloop.Conn) {
	l.ev.Each(func(c *netloop.Conn) {
		if c.RemoteAddr() == end.LocalAddr().String() {
			found = c
		}
	})
	return found
}

// mostBatches is how many batches of a loop a value of 4 MB may take to leave.
const mostBatches = 1000

// passer is another client than nobody.
type passer struct{ nobody }

func (p passer) By(tag uint32) request.ID { return request.ID{To: p, Tag: tag} }

// TestLongRequestLeavesBesideShortOnes: a long request leaves though there is a short one of somebody else in each batch.
func TestLongRequestLeavesBesideShortOnes(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	l, key := nd.loops[0], keyOn(1, 2, "key")
	send := func(to request.Taker, words ...string) {
		var args [][]byte
		for _, w := range words {
			args = append(args, []byte(w))
		}
		l.links.At(1).Send(&request.Request{Row: l.req.Lookup(args), Args: args, Raw: []byte(encode(words...)), To: to}, slotOf(key))
	}
	onLoop(t, l, func() { send(nobody{}, "SET", key, strings.Repeat("v", 4<<20)) })
	eachBatch(t, l, func() {
		if c := connTo(l, peer.nc); c != nil && c.Backlog() == 0 { // else the test has yet to read
			send(passer{}, "GET", key)
		}
	})
	for range mostBatches {
		h, body := peer.request()
		if len(body) > 4<<20 {
			return
		}
		peer.answer(h.ID, "$-1\r\n")
	}
	t.Error("it does not leave")
}

// TestLongReplyLeavesBesideShortOnes is the same for replies.
func TestLongReplyLeavesBesideShortOnes(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	in := nodes[1].dialAs(t, nodes[0])
	l := nodes[0].loops[0]
	waitFor(t, "the node to have the link", func() (is bool) {
		onLoop(t, l, func() { is = connTo(l, in.nc) != nil })
		return is
	})
	answer := func(id uint32, reply string) {
		if c := connTo(l, in.nc); c != nil && c.Backlog() == 0 {
			c.User.(*session.Peer).Complete(id, []byte(reply))
		}
	}
	onLoop(t, l, func() { answer(1, strings.Repeat("v", 4<<20)) })
	eachBatch(t, l, func() { answer(2, "+OK\r\n") })
	for range mostBatches {
		if id, _ := in.answered(); id == 1 {
			return
		}
	}
	t.Error("it does not leave")
}
