package replication

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// twoSets is a cluster whose node 0 has the keys FAST and SLOW. Each has its own replica, which lacks offset 10.
type twoSets struct {
	nodes      []*nodetest.Node
	keys       *strings.Replacer
	fast, slow *nodetest.FakeReplica
}

func startTwoSets(t *testing.T) *twoSets {
	t.Helper()
	s := &twoSets{nodes: nodetest.Start(t, 3, 1), fast: nodetest.NewFakeReplica(10, 0), slow: nodetest.NewFakeReplica(10, 0)}
	s.keys = strings.NewReplacer("FAST", nodetest.KeyOn(0, 3, "fast"), "SLOW", nodetest.KeyOn(0, 3, "slow"))
	nodetest.ChangeMap(s.nodes, func(m *ring.Map) {
		for key, at := range map[string]ring.Index{"FAST": 1, "SLOW": 2} {
			e := &m.Slots[nodetest.SlotOf(s.keys.Replace(key))]
			e.Replicas[0], e.ReplicaCount, e.InSync = at, 1, 1
		}
	})
	l := s.nodes[0].Loops[0]
	nodetest.OnLoop(t, l, func() { l.Replicator.Replicas[1], l.Replicator.Replicas[2] = s.fast, s.slow })
	return s
}

func (s *twoSets) ack(f *nodetest.FakeReplica) {
	f.AckedSeq.Store(f.LastSeq.Load())
	s.nodes[0].Ownership.WakeAll()
}

// send sends commands, separated by commas, in one packet.
func (s *twoSets) send(c *nodetest.Client, commands string) {
	var packet strings.Builder
	for line := range strings.SplitSeq(s.keys.Replace(commands), ",") {
		packet.WriteString(nodetest.Cmd(line))
	}
	c.Send(packet.String())
}

// TestVirtualFastReplicaReleasesOnlyItsReplies mixes replies for two replicas on one connection. A semicolon separates
// batches. The replies after EXISTS wait in the reply ring, and others in the connection's output.
func TestVirtualFastReplicaReleasesOnlyItsReplies(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		s := startTwoSets(t)
		for _, tt := range []struct {
			batches     string
			node, early int // the client's node, and the number of replies that the fast replica releases
		}{
			{"INCR SLOW,INCR FAST", 0, 0},
			{"INCR FAST,INCR SLOW,INCR FAST", 0, 0}, // they share a packet
			{"GET SLOW;INCR FAST", 0, 0},
			{"INCR FAST;PING;INCR SLOW;INCR FAST", 0, 2},
			{strings.Repeat("INCR FAST;", 20) + strings.Repeat("INCR SLOW;INCR FAST;", 10) + "PING", 0, 20},
			{"EXISTS FAST,INCR SLOW,INCR FAST", 0, 1},
			{"EXISTS FAST,INCR FAST,INCR SLOW", 0, 1},
			{"EXISTS FAST;INCR FAST;GET SLOW;INCR FAST", 0, 2},
			{"INCR SLOW;EXISTS FAST", 0, 0},
			{"MGET FAST SLOW", 0, 0},
			{"MGET SLOW FAST", 1, 0},
			{"INCR FAST,INCR SLOW,INCR FAST", 1, 1},
		} {
			s.fast.LastSeq.Add(1)
			s.slow.LastSeq.Add(1)
			c, replies := s.nodes[tt.node].Client(t), 0
			for batch := range strings.SplitSeq(tt.batches, ";") {
				if s.send(c, batch); !c.Silent() {
					t.Fatalf("%s: a reply did not wait", tt.batches)
				}
				replies += 1 + strings.Count(batch, ",")
			}
			s.ack(s.fast)
			for range tt.early {
				c.Reply()
			}
			if !c.Silent() {
				t.Fatalf("%s: more than %d replies did not wait for the slow replica", tt.batches, tt.early)
			}
			s.ack(s.slow)
			for range replies - tt.early {
				c.Reply()
			}
			c.Want("ECHO end", "$3|end|")
		}
	})
}

// TestVirtualLostSlotSparesOtherReplicaSets also checks that a connection's other barrier releases no lost reply.
func TestVirtualLostSlotSparesOtherReplicaSets(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		s := startTwoSets(t)
		both, other := s.nodes[0].Client(t), s.nodes[0].Client(t)
		s.send(both, "INCR SLOW,GET FAST")
		s.send(other, "INCR FAST")
		if !both.Silent() || !other.Silent() {
			t.Fatal("a reply did not wait")
		}
		nodetest.ChangeMap(s.nodes, func(m *ring.Map) {
			m.Slots[nodetest.SlotOf(s.keys.Replace("SLOW"))] = ring.Slot{Primary: 2, Next: ring.None, Epoch: m.Epoch}
		})
		s.ack(s.fast)
		other.WantReply(":1|")
		if got, err := both.TryReply(); err == nil {
			t.Errorf("a client got %q from the deposed primary", got)
		}
	})
}

// TestAcksOfAnyQueueWakeALoop also checks that the reply to a relayed request overtakes no other such reply.
func TestAcksOfAnyQueueWakeALoop(t *testing.T) {
	for hops, want := range map[uint8]bool{1: true, 2: false} {
		s := startTwoSets(t)
		l := s.nodes[0].Loops[0]
		nodetest.OnLoop(t, l, func() {
			for _, line := range []string{"MGET FAST SLOW", "SET FAST v"} {
				r := nodetest.NewReplyCollector().NewRequest(l, s.keys.Replace(line))
				r.Hops = hops
				l.Router.Dispatch(r)
				l.Executor.CloseBarriers()
			}
			if l.Executor.AwaitAcks() || l.Executor.AcksArrived() || l.Executor.Barriers() != 2 {
				t.Errorf("%d hops: not both replies wait", hops)
			}
			s.fast.AckedSeq.Store(10)
			if woken, notices := l.Executor.AcksArrived(), l.Executor.AwaitAcks(); woken != want || notices != want {
				t.Errorf("%d hops: woken %v, notices by itself %v", hops, woken, notices)
			}
		})
	}
}
