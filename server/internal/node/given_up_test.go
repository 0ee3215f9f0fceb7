package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// passingOn starts two nodes and plays a third, which only node 1 reaches. By the map of node 0, node 1 has the key; by its own, the third has it. At die the third ends, and node 1
// gets the key.
func passingOn(t *testing.T, key string) (nodes []*testNode, third *peerLink, die func()) {
	t.Helper()
	var links <-chan *peerLink
	nodes = startSomeWith(t, 3, 2, 1, testSettings, func(nodes []*testNode) {
		links = nodes[2].play(t)
		nodes[0].dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if id == nodes[2].id {
				return nil, errors.New("out of reach")
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[0].bus.Identity(), string(id))
			return nc, err
		}
	})
	third = awaitLink(t, nodes[1], links, nodes[2])
	giveTo(nodes[1:2], map[string]int{key: 2})
	return nodes, third, func() {
		nodes[2].bus.Close()
		third.nc.Close()
		giveTo(nodes[1:2], map[string]int{key: 1})
	}
}

// TestReadBeforeWriteOfAnother: a node has passed on a read, and a write of another client of the same node, and the owner dies. The reader has no pipeline, and gets no error.
func TestReadBeforeWriteOfAnother(t *testing.T) {
	slowUnderRace(t)
	key, other, near := keyOn(1, 3, "key"), keyOn(1, 3, "other"), keyOn(0, 3, "near")
	for _, tc := range []struct {
		name string
		read []string // each but the last is answered at once
		want string
	}{
		{"one key", []string{cmd("GET " + key)}, "$1|w|"},
		{"cut by the first node", []string{cmd("MGET " + near + " " + key)}, "*2|$-1|$1|w|"},
		{"cut by the second node", []string{cmd("MGET " + other + " " + key)}, "*2|$-1|$1|w|"},
		{"cut by both", []string{cmd("EXISTS " + near + " " + other + " " + key)}, ":1|"},
		{"script", []string{encode("EVAL_RO", "return redis.call('GET', KEYS[1])", "1", key)}, "$1|w|"},
		{"watch", []string{cmd("WATCH " + key)}, "+OK|"},
		{"transaction", []string{cmd("MULTI"), cmd("GET " + key), cmd("EXEC")}, "*1|$1|w|"},
		{"mixed transaction", []string{cmd("MULTI"), cmd("PING"), cmd("GET " + key), cmd("EXEC")}, "*2|+PONG|$1|w|"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			nodes, third, die := passingOn(t, key)
			reader, writer := nodes[0].client(t), nodes[0].client(t)
			for i, raw := range tc.read {
				if reader.send(raw); i < len(tc.read)-1 {
					reader.reply()
				}
			}
			third.request()
			writer.send(cmd("SET " + key + " w"))
			third.expect("SET " + key + " w")
			die()
			writer.wantReply("+OK|")
			reader.wantReply(tc.want)
		})
	}
}

// TestWaitingReadBeforeWriteOfAnother is the same for a read that waits for its key.
func TestWaitingReadBeforeWriteOfAnother(t *testing.T) {
	key := keyOn(1, 3, "key")
	nodes, third, die := passingOn(t, key)
	reader, writer := nodes[0].client(t), nodes[0].client(t)
	reader.send(cmd("XREAD BLOCK 0 STREAMS "+key+" 0"), cmd("DEL "+key))
	third.request()
	writer.send(cmd("XADD " + key + " 1-1 f v"))
	third.expect("XADD " + key + " 1-1 f v")
	die()
	writer.wantReply("$3|1-1|")
	reader.wantReply(fmt.Sprintf("*1|*2|$%d|%s|*1|*2|$3|1-1|*2|$1|f|$1|v|", len(key), key))
	reader.wantReply(":1|") // it has not left before the read was answered
}

// TestLookoutBeforeItsOwnPop: a command that waits for keys of several nodes has a lookout and a pop under way when the link breaks. The pop finds nothing, and the client waits on.
func TestLookoutBeforeItsOwnPop(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c, far, near := nd.client(t), keyOn(1, 2, "far"), keyOn(0, 2, "near")
	c.send(cmd("BLPOP " + far + " " + near + " 0"))
	lookout, _ := peer.request()
	offer := bus.AppendHeader(nil, bus.Header{Bytes: 1, ID: lookout.ID, Type: bus.FrameReply, Flags: bus.FlagOffer})
	if _, err := peer.nc.Write(append(offer, 1)); err != nil {
		t.Fatal(err)
	}
	peer.request()
	nodes[1].bus.Close()
	peer.nc.Close()
	giveTo(nodes, map[string]int{far: 0})
	waitFor(t, "the pop to be done here", func() bool { return nd.count(stats.InFlight)+nd.count(stats.Holding) == 0 })
	nd.client(t).want("RPUSH "+far+" v", ":1|")
	c.wantReply(fmt.Sprintf("*2|$%d|%s|$1|v|", len(far), far))
}

// TestStepsBeforeWriteOfAnother: a reply in steps has seen what a replica may lack, its slot moves, and another client writes. The reader has the next owner's reply.
func TestStepsBeforeWriteOfAnother(t *testing.T) {
	nodes := startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) { nodes[0].copying = true }) // the other takes no stream
	key, reader, writer := keyOn(0, 2, "h"), nodes[0].client(t), nodes[0].client(t)
	fillHash(reader, key, 50000)
	change(nodes, func(m *ring.Map) {
		e := &m.Slots[slotOf(key)]
		e.Replicas[0], e.ReplicaCount, e.InSync = 1, 1, 1
	})
	waitFor(t, "the replica to be missed", func() bool { return !nodes[0].copies.Quiet(slotOf(key)) })
	var begun atomic.Bool
	goOn := make(chan struct{})
	nodes[0].onLoops(func(l *loop) {
		take := l.own.Ctx.Beside
		l.own.Ctx.Beside = func(room int64) bool {
			l.own.Ctx.Beside = take
			l.ev.Post(func() { // between two steps
				begun.Store(true)
				select {
				case <-goOn:
				case <-t.Context().Done():
				}
				l.own.Backdate(-patience) // it does not make up for the time
			})
			return take(room)
		}
	})
	reader.send(cmd("HGETALL " + key))
	waitFor(t, "the reply to begin", begun.Load)
	var changing sync.WaitGroup // that waits for the loop
	t.Cleanup(changing.Wait)
	changing.Go(func() { giveTo(nodes, map[string]int{key: 1}) })
	waitFor(t, "the new map", func() bool { return nodes[0].Map().Slots[slotOf(key)].Primary == 1 })
	writer.send(cmd("DEL " + key))
	close(goOn)
	writer.wantReply(":0|")
	if got := reader.reply(); got != "*0|" {
		t.Errorf("HGETALL: %.120s", got)
	}
}

// TestNothingPassesReadThatIsAskedAgain: a write comes while the read is held that a peer has given up. It is done after the read.
func TestNothingPassesReadThatIsAskedAgain(t *testing.T) {
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	for _, write := range []string{"SET " + far + " w", "MSET " + near + " w " + far + " w"} {
		nd, links, nodes := played(t, testSettings)
		peer := awaitLink(t, nd, links, nodes[1])
		c := nd.client(t)
		c.send(cmd("MGET " + far + " " + near))
		read := peer.expect("MGET " + far)
		giveTo(nodes, map[string]int{far: int(ring.None)})
		peer.answer(read.ID, "-"+request.ErrLostRead+"\r\n")
		waitHeld(t, nd, 1, 0)
		c.send(cmd(write))
		waitHeld(t, nd, 1, 1)
		giveTo(nodes, map[string]int{far: 0})
		c.wantReply("*2|$-1|$-1|")
		c.wantReply("+OK|")
		waitHeld(t, nd, 0, 0)
		waitFor(t, "nothing to be in flight", func() bool { return nd.count(stats.InFlight) == 0 })
	}
}

// TestVirtualReadIsNotAskedForEver: a read that is given up each time ends with an error after --hold.
func TestVirtualReadIsNotAskedForEver(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := startNodes(t, 2, 1)
		nodes[0].setHold(50 * time.Millisecond)
		c := nodes[0].client(t)
		c.send(encode("EVAL_RO", "return redis.error_reply(ARGV[1])", "1", keyOn(1, 2, "key"), request.ErrLostRead))
		if got := c.reply(); got[0] != '-' {
			t.Errorf("got %q, want an error", got)
		}
	})
}
