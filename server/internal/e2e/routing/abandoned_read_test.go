package routing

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
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// startForwardingChain starts two nodes and a fake third. Node 0 forwards key to node 1, whose newer map forwards it to
// the third. die kills the third node, and gives the key to node 1.
func startForwardingChain(t *testing.T, key string) (nodes []*nodetest.Node, third *nodetest.PeerConn, die func()) {
	t.Helper()
	var links <-chan *nodetest.PeerConn
	nodes = nodetest.StartWith(t, 3, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		links = nodes[2].FakePeer(t)
		nodes[0].Dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if id == nodes[2].ID {
				return nil, errors.New("out of reach")
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[0].Bus.Identity(), string(id))
			return nc, err
		}
	})
	third = nodetest.AwaitPeer(t, nodes[1], links, nodes[2])
	setPrimaries(nodes[1:2], map[string]int{key: 2})
	return nodes, third, func() {
		nodes[2].Bus.Close()
		third.Conn.Close()
		setPrimaries(nodes[1:2], map[string]int{key: 1})
	}
}

// TestReadRetriedDespiteOthersWrite kills the primary after an intermediate node has forwarded a read and another
// client's write. The reader does not pipeline, so it must get no error.
func TestReadRetriedDespiteOthersWrite(t *testing.T) {
	key, other, near := nodetest.KeyOn(1, 3, "key"), nodetest.KeyOn(1, 3, "other"), nodetest.KeyOn(0, 3, "near")
	for _, tc := range []struct {
		name string
		read []string // each but the last is answered at once
		want string
	}{
		{"one key", []string{nodetest.Cmd("GET " + key)}, "$1|w|"},
		{"cut by the first node", []string{nodetest.Cmd("MGET " + near + " " + key)}, "*2|$-1|$1|w|"},
		{"cut by the second node", []string{nodetest.Cmd("MGET " + other + " " + key)}, "*2|$-1|$1|w|"},
		{"cut by both", []string{nodetest.Cmd("EXISTS " + near + " " + other + " " + key)}, ":1|"},
		{"script", []string{nodetest.Encode("EVAL_RO", "return redis.call('GET', KEYS[1])", "1", key)}, "$1|w|"},
		{"watch", []string{nodetest.Cmd("WATCH " + key)}, "+OK|"},
		{"transaction", []string{nodetest.Cmd("MULTI"), nodetest.Cmd("GET " + key), nodetest.Cmd("EXEC")}, "*1|$1|w|"},
		{"mixed transaction", []string{nodetest.Cmd("MULTI"), nodetest.Cmd("PING"), nodetest.Cmd("GET " + key), nodetest.Cmd("EXEC")}, "*2|+PONG|$1|w|"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			nodes, third, die := startForwardingChain(t, key)
			reader, writer := nodes[0].Client(t), nodes[0].Client(t)
			for i, raw := range tc.read {
				if reader.Send(raw); i < len(tc.read)-1 {
					reader.Reply()
				}
			}
			third.ReadRequest()
			writer.Send(nodetest.Cmd("SET " + key + " w"))
			third.Expect("SET " + key + " w")
			die()
			writer.WantReply("+OK|")
			reader.WantReply(tc.want)
		})
	}
}

// TestRelayedReadIsNotRetriedAfterLaterWrite has the primary answer only the write behind a read, as when the read's
// reply is sent in pieces, and then kills it. A retry by the intermediate node would see a later state.
func TestRelayedReadIsNotRetriedAfterLaterWrite(t *testing.T) {
	key := nodetest.KeyOn(1, 3, "key")
	nodes, third, die := startForwardingChain(t, key)
	c := nodes[0].Client(t)
	c.Send(nodetest.Cmd("GET "+key), nodetest.Cmd("SET "+key+" w"))
	third.Expect("GET " + key)
	third.SendReply(third.Expect("SET "+key+" w").ID, "+OK\r\n")
	nodetest.WaitFor(t, "the write's reply", func() bool { return nodes[0].Count(stats.InFlight) == 1 })
	die()
	c.WantReply("-" + request.ErrLostRead + "|")
	c.WantReply("+OK|")
}

// TestBlockingReadRetriedDespiteOthersWrite is like TestReadRetriedDespiteOthersWrite, for a blocking read.
func TestBlockingReadRetriedDespiteOthersWrite(t *testing.T) {
	key := nodetest.KeyOn(1, 3, "key")
	nodes, third, die := startForwardingChain(t, key)
	reader, writer := nodes[0].Client(t), nodes[0].Client(t)
	reader.Send(nodetest.Cmd("XREAD BLOCK 0 STREAMS "+key+" 0"), nodetest.Cmd("DEL "+key))
	third.ReadRequest()
	writer.Send(nodetest.Cmd("XADD " + key + " 1-1 f v"))
	third.Expect("XADD " + key + " 1-1 f v")
	die()
	writer.WantReply("$3|1-1|")
	reader.WantReply(fmt.Sprintf("*1|*2|$%d|%s|*1|*2|$3|1-1|*2|$1|f|$1|v|", len(key), key))
	reader.WantReply(":1|") // DEL was not forwarded until the read had its reply
}

// TestPassiveWaiterSurvivesLinkLoss breaks the link while a multi-node BLPOP has a passive waiter and a pop in flight.
// The retried pop finds nothing, and the client must stay blocked.
func TestPassiveWaiterSurvivesLinkLoss(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c, far, near := nd.Client(t), nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	c.Send(nodetest.Cmd("BLPOP " + far + " " + near + " 0"))
	passive, _ := peer.ReadRequest()
	wakeup := bus.AppendHeader(nil, bus.Header{Bytes: 1, ID: passive.ID, Type: bus.FrameReply, Flags: bus.FlagWakeup})
	if _, err := peer.Conn.Write(append(wakeup, 1)); err != nil {
		t.Fatal(err)
	}
	peer.ReadRequest()
	nodes[1].Bus.Close()
	peer.Conn.Close()
	setPrimaries(nodes, map[string]int{far: 0})
	nodetest.WaitFor(t, "the pop to be done here", func() bool { return nd.Count(stats.InFlight)+nd.Count(stats.Holding) == 0 })
	nd.Client(t).Want("RPUSH "+far+" v", ":1|")
	c.WantReply(fmt.Sprintf("*2|$%d|%s|$1|v|", len(far), far))
}

// TestIncrementalReadRetriedDespiteOthersWrite moves the slot during an incremental reply with unreplicated data, while
// another client writes. The reader must get the new primary's reply.
func TestIncrementalReadRetriedDespiteOthersWrite(t *testing.T) {
	// node 1 accepts no replication stream
	nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].Replicate = true })
	key, reader, writer := nodetest.KeyOn(0, 2, "h"), nodes[0].Client(t), nodes[0].Client(t)
	fillHash(reader, key, 50000)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		e := &m.Slots[nodetest.SlotOf(key)]
		e.Replicas[0], e.ReplicaCount, e.InSync = 1, 1, 1
	})
	nodetest.WaitFor(t, "the replica to be missed", func() bool { return !nodes[0].Replicator.Quiescent(nodetest.SlotOf(key)) })
	var begun atomic.Bool
	resume := make(chan struct{})
	nodes[0].OnLoops(func(l *node.LoopComponents) {
		take := l.Executor.Ctx.ReserveOffload
		l.Executor.Ctx.ReserveOffload = func(bytes int64) command.Admission {
			l.Executor.Ctx.ReserveOffload = take
			l.Events.Post(func() { // between two steps
				begun.Store(true)
				select {
				case <-resume:
				case <-t.Context().Done():
				}
				l.Executor.Backdate(-nodetest.Timeout) // keep the executor from running extra steps to catch up
			})
			return take(bytes)
		}
	})
	reader.Send(nodetest.Cmd("HGETALL " + key))
	nodetest.WaitFor(t, "the reply to begin", begun.Load)
	var changing sync.WaitGroup // the map change blocks on the stalled loop
	t.Cleanup(changing.Wait)
	changing.Go(func() { setPrimaries(nodes, map[string]int{key: 1}) })
	nodetest.WaitFor(t, "the new map", func() bool { return nodes[0].Map().Slots[nodetest.SlotOf(key)].Primary == 1 })
	writer.Send(nodetest.Cmd("DEL " + key))
	close(resume)
	writer.WantReply(":0|")
	if got := reader.Reply(); got != "*0|" {
		t.Errorf("HGETALL: %.120s", got)
	}
}

// TestWriteDoesNotOvertakeRetriedRead sends a write while a read that a peer has abandoned is held for a retry.
func TestWriteDoesNotOvertakeRetriedRead(t *testing.T) {
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	for _, write := range []string{"SET " + far + " w", "MSET " + near + " w " + far + " w"} {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		c := nd.Client(t)
		c.Send(nodetest.Cmd("MGET " + far + " " + near))
		read := peer.Expect("MGET " + far)
		setPrimaries(nodes, map[string]int{far: int(ring.None)})
		peer.SendReply(read.ID, "-"+request.ErrLostRead+"\r\n")
		nodetest.WaitForHeld(t, nd, 1, 0)
		c.Send(nodetest.Cmd(write))
		nodetest.WaitForHeld(t, nd, 1, 1)
		setPrimaries(nodes, map[string]int{far: 0})
		c.WantReply("*2|$-1|$-1|")
		c.WantReply("+OK|")
		nodetest.WaitForHeld(t, nd, 0, 0)
		nodetest.WaitFor(t, "nothing to be in flight", func() bool { return nd.Count(stats.InFlight) == 0 })
	}
}

// TestVirtualReadRetriesAreBounded checks that a read that is abandoned on every attempt fails after --hold.
func TestVirtualReadRetriesAreBounded(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 2, 1)
		nodes[0].SetHold(50 * time.Millisecond)
		c := nodes[0].Client(t)
		c.Send(nodetest.Encode("EVAL_RO", "return redis.error_reply(ARGV[1])", "1", nodetest.KeyOn(1, 2, "key"), request.ErrLostRead))
		if got := c.Reply(); got[0] != '-' {
			t.Errorf("got %q, want an error", got)
		}
	})
}
