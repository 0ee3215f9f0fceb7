package server

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/request"
)

// TestStepsOutliveHandoff: a long read has seen a write that the replica lacks, and the next write comes behind it. Before that, or right after it, a handoff begins. No
// request may fail for that.
func TestStepsOutliveHandoff(t *testing.T) {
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
