package replication

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestOnlyAwaitedAcksWakeALoop also checks that a loop notices an acknowledgement that arrives before it has published
// its barrier, when no other loop would wake it.
func TestOnlyAwaitedAcksWakeALoop(t *testing.T) {
	nodes := nodetest.Start(t, 2, 2)
	key := nodetest.KeysOnFirstNode(1)[0]
	replica := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	replica.LastSeq.Store(10)
	l, sink := nodes[0].Loops[0], nodetest.NewReplyCollector()
	nodetest.OnLoop(t, l, func() {
		l.Router.Dispatch(sink.NewRequest(l, "GET "+key))
		l.Executor.CloseBarriers()
		l.Executor.AwaitAcks()
		for acked := uint64(8); acked <= 11; acked++ {
			replica.AckedSeq.Store(acked)
			if woken, notices := l.Executor.AcksArrived(), l.Executor.AwaitAcks(); woken != (acked >= 10) || notices != woken {
				t.Errorf("%d of 10 acknowledged: woken %v, notices by itself %v", acked, woken, notices)
			}
		}
	})
	sink.Want(t, "$-1\r\n")
	nodetest.OnLoop(t, l, func() {
		if l.Executor.Barriers() > 0 {
			t.Error("the barrier has not opened")
		}
		if l.Executor.AcksArrived() {
			t.Error("a loop without a barrier is woken")
		}
	})
}

// A long batch sends its effects early, so even a node's only loop can read their acknowledgement in the same batch.
func TestVirtualAckWithinTheBatchNeedsNoTick(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 2, 1)
		key := nodetest.KeysOnFirstNode(1)[0]
		replica := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
		l, sink, began := nodes[0].Loops[0], nodetest.NewReplyCollector(), time.Now()
		for range 10 { // unrelated events may wake the loop at first
			nodetest.OnLoop(t, l, func() {
				end := replica.LastSeq.Add(1)
				l.Router.Dispatch(sink.NewRequest(l, "SET "+key+" v"))
				replica.AckedSeq.Store(end)
			})
			sink.Want(t, "+OK\r\n")
		}
		if waited := time.Since(began); clock.Simulated() && waited >= netloop.TickInterval {
			t.Errorf("acknowledged replies waited for %v", waited)
		}
	})
}
