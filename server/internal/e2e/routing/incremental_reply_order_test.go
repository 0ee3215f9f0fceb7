package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// lockForAttempts locks a key's slot until that many commands have found it locked. Call it on the loop.
func lockForAttempts(nd *nodetest.Node, key string, attempts int) {
	nd.Keyspace.OnContended(func(slot uint16) {
		nd.Keyspace.TxnUnlock(slot)
		if attempts--; attempts > 0 {
			nd.Keyspace.TxnLock(slot)
		}
	})
	nodetest.SetSlotLocked(nd, key, true)
}

// peerOf returns the node's end of the test's link, which it finds through a blocked request.
func peerOf(t *testing.T, nd *nodetest.Node, p *nodetest.PeerConn) (peer *session.Peer) {
	t.Helper()
	p.SendRequest(bus.Header{ID: 99, Hops: 1}, nodetest.Cmd("BLPOP "+nodetest.KeyOn(0, 2, "never")+" 0"))
	nodetest.WaitFor(t, "the request to wait", func() bool {
		nodetest.OnLoop(t, nd.Loops[0], func() {
			for w := range nd.Loops[0].Requests.Waits.All() {
				peer = w.(*executor.Waiter).ID.Sink.(*session.Peer)
			}
		})
		return peer != nil
	})
	return peer
}

// TestForwardedWriteWaitsForIncrementalRead has a peer send a long read and a write. The slot is locked when the read
// should finish, but free when the write runs.
func TestForwardedWriteWaitsForIncrementalRead(t *testing.T) {
	for attempts := 1; attempts <= 3; attempts++ {
		t.Run(fmt.Sprint(attempts), func(t *testing.T) {
			nodes, key := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings()), nodetest.KeyOn(0, 2, "list")
			nd, p := nodes[0], nodes[1].DialPeer(t, nodes[0])
			nodetest.FillLongList(t, nd, key)
			peer := peerOf(t, nd, p)
			ask := func(id uint32, line string) {
				raw := nodetest.Cmd(line)
				peer.Data(nil, append(bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(raw)), ID: id, Type: bus.FrameRequest, Hops: 1}), raw...))
			}
			nodetest.OnLoop(t, nd.Loops[0], func() {
				ask(1, "LRANGE "+key+" 0 -1")
				lockForAttempts(nd, key, attempts)
				ask(2, "RPUSH "+key+" more")
			})
			for range 2 {
				if id, reply := p.ReadReply(); id == 1 && !strings.HasPrefix(reply, "*40000") {
					t.Errorf("LRANGE: %.20q", reply)
				}
			}
		})
	}
}

// TestLargeWriteWaitsForIncrementalRead is like the previous test, for a write with a pre-sent value.
func TestLargeWriteWaitsForIncrementalRead(t *testing.T) {
	for attempts := 1; attempts <= 3; attempts++ {
		t.Run(fmt.Sprint(attempts), func(t *testing.T) {
			nd := nodetest.Start(t, 1, 1)[0]
			l, reader, writer, full := nd.Loops[0], nodetest.NewReplyCollector(), nodetest.NewReplyCollector(), nodetest.FillLongList(t, nd, "list")
			nodetest.OnLoop(t, l, func() {
				l.Events.Post(func() { // right before the write
					l.Router.Dispatch(reader.NewRequest(l, "LRANGE list 0 -1"))
					lockForAttempts(nd, "list", attempts)
				})
				r, value := writer.NewRequest(l, "SET list -"), longValue("v")
				b := l.Executor.Receive(r.Row, nodetest.SlotOf("list"), len(value))
				b.Add([]byte(value))
				b.Run(r)
			})
			reader.Want(t, full)
			writer.Want(t, "+OK\r\n")
		})
	}
}

// TestIncrementalReadSurvivesHandoff starts a handoff around a write that follows a long read of unreplicated data. No
// request may fail.
func TestIncrementalReadSurvivesHandoff(t *testing.T) {
	for _, early := range []bool{true, false} {
		t.Run(fmt.Sprint("early=", early), func(t *testing.T) {
			key := nodetest.KeyOn(0, 2, "list")
			nd, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
			l, reader, writer, full := nd.Loops[0], nodetest.NewReplyCollector(), nodetest.NewReplyCollector(), nodetest.FillLongList(t, nd, key)
			m := *nd.Map()
			m.Epoch++
			m.Slots[nodetest.SlotOf(key)].Next = 1
			nodetest.OnLoop(t, l, func() {
				l.Router.Dispatch(writer.NewRequest(l, "LSET "+key+" 0 e0")) // replicated only at the end of the batch
				l.Router.Dispatch(reader.NewRequest(l, "LRANGE "+key+" 0 -1"))
				if early {
					nd.SetMapSilently(&m)
					l.ApplyMap(&m)
				}
				r := writer.NewRequest(l, "RPUSH "+key+" more")
				if v, _ := l.Router.Dispatch(r); v != request.Finished {
					l.Router.Hold(r, l.Ownership.HoldDeadline())
				}
				nd.SetMapSilently(&m)
				l.ApplyMap(&m)
			})
			nd.SetMap(&m)
			nodetest.WaitFor(t, "the slot to be released", func() bool { released, _ := nd.HandoffDecision(nodetest.SlotOf(key)); return released })
			nodetest.ChangeMap([]*nodetest.Node{nd, replica}, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0) })
			reader.Want(t, full)
			writer.Want(t, "+OK\r\n")
			writer.Want(t, ":40001\r\n")
		})
	}
}
