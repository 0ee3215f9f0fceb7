package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
)

// takeForLooks has a transaction take the slot of a key, and end right after so many runs have found it taken. It is called on the loop.
func takeForLooks(nd *testNode, key string, looks int) {
	nd.ks.OnAwaited(func(slot uint16) {
		nd.ks.GiveBack(slot)
		if looks--; looks > 0 {
			nd.ks.Take(slot)
		}
	})
	setTaken(nd, key, true)
}

// peerOf returns the node's end of a link that the test has opened. The loop finds it by a request that waits.
func peerOf(t *testing.T, nd *testNode, p *peerLink) (peer *session.Peer) {
	t.Helper()
	p.ask(bus.Header{ID: 99, Hops: 1}, cmd("BLPOP "+keyOn(0, 2, "never")+" 0"))
	waitFor(t, "the request to wait", func() bool {
		onLoop(t, nd.loops[0], func() {
			for w := range nd.loops[0].req.Waits.All() {
				peer = w.(*executor.Waiter).ID.To.(*session.Peer)
			}
		})
		return peer != nil
	})
	return peer
}

// TestWriteOfPeerStaysBehindSteps: another node sends a long read and a write. A transaction has the slot when the read is to be finished, but not when the write runs.
func TestWriteOfPeerStaysBehindSteps(t *testing.T) {
	slowUnderRace(t)
	for looks := 1; looks <= 3; looks++ {
		t.Run(fmt.Sprint(looks), func(t *testing.T) {
			nodes, key := startSome(t, 2, 1, 1, testSettings), keyOn(0, 2, "list")
			nd, p := nodes[0], nodes[1].dialAs(t, nodes[0])
			listInSteps(t, nd, key)
			peer := peerOf(t, nd, p)
			ask := func(id uint32, line string) {
				raw := cmd(line)
				peer.Data(nil, append(bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(raw)), ID: id, Type: bus.FrameRequest, Hops: 1}), raw...))
			}
			onLoop(t, nd.loops[0], func() {
				ask(1, "LRANGE "+key+" 0 -1")
				takeForLooks(nd, key, looks)
				ask(2, "RPUSH "+key+" more")
			})
			for range 2 {
				if id, reply := p.answered(); id == 1 && !strings.HasPrefix(reply, "*40000") {
					t.Errorf("LRANGE: %.20q", reply)
				}
			}
		})
	}
}

// TestLongValueStaysBehindSteps is the same for a write whose value has come to its place.
func TestLongValueStaysBehindSteps(t *testing.T) {
	slowUnderRace(t)
	for looks := 1; looks <= 3; looks++ {
		t.Run(fmt.Sprint(looks), func(t *testing.T) {
			nd := startNodes(t, 1, 1)[0]
			l, reader, writer, whole := nd.loops[0], newCollector(), newCollector(), listInSteps(t, nd, "list")
			onLoop(t, l, func() {
				l.ev.Post(func() { // right before the write
					l.router.Dispatch(reader.ask(l, "LRANGE list 0 -1"))
					takeForLooks(nd, "list", looks)
				})
				r, value := writer.ask(l, "SET list -"), longValue("v")
				b := l.own.Receive(r.Row, slotOf("list"), len(value))
				b.Add([]byte(value))
				b.Run(r)
			})
			reader.want(t, whole)
			writer.want(t, "+OK\r\n")
		})
	}
}

// TestStepsOutliveHandoff: a long read has seen a write that the replica lacks, and the next write comes behind it. Before that, or right after it, a handoff begins. No
// request may fail for that.
func TestStepsOutliveHandoff(t *testing.T) {
	slowUnderRace(t)
	for _, early := range []bool{true, false} {
		t.Run(fmt.Sprint("early=", early), func(t *testing.T) {
			key := keyOn(0, 2, "list")
			nd, replica := startCopying(t, testSettings, key)
			l, reader, writer, whole := nd.loops[0], newCollector(), newCollector(), listInSteps(t, nd, key)
			m := *nd.Map()
			m.Epoch++
			m.Slots[slotOf(key)].Next = 1
			onLoop(t, l, func() {
				l.router.Dispatch(writer.ask(l, "LSET "+key+" 0 e0")) // it leaves for the replica at the end of the batch
				l.router.Dispatch(reader.ask(l, "LRANGE "+key+" 0 -1"))
				if early {
					nd.publish(&m)
					l.Follow(&m)
				}
				if r := writer.ask(l, "RPUSH "+key+" more"); l.router.Dispatch(r) != request.Finished {
					l.router.Hold(r, l.view.HoldFor(l.ev.Mono(), 0))
				}
				nd.publish(&m)
				l.Follow(&m)
			})
			nd.setMap(&m)
			waitFor(t, "the slot to be released", func() bool { released, _ := nd.decided(slotOf(key)); return released })
			change([]*testNode{nd, replica}, func(m *ring.Map) { giveCopy(m, slotOf(key), 1, 0) })
			reader.want(t, whole)
			writer.want(t, "+OK\r\n")
			writer.want(t, ":40001\r\n")
		})
	}
}

// publish makes m the node's newest map, and tells nobody.
func (n *testNode) publish(m *ring.Map) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.m = m
}
