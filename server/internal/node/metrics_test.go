package node_test

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestReadingsOverReset checks that CONFIG RESETSTAT leaves a reading's lifetime counters alone, and is counted in
// Resets.
func TestReadingsOverReset(t *testing.T) {
	nd := nodetest.StartPartial(t, 1, 1, 1, nodetest.DefaultSettings())[0]
	c := nd.Client(t)
	calls := func() (sum uint64) {
		for _, n := range nd.Resettable().Latency {
			sum += n
		}
		return sum
	}
	c.Want("SET a 1", "+OK|")
	c.Want("PING", "+PONG|")
	nodetest.WaitFor(t, "both commands to be counted, and the time of the one with a key", func() bool { return nd.Reading().Ops >= 2 && calls() == 1 })
	before := nd.Reading()
	c.Want("CONFIG RESETSTAT", "+OK|")
	after := nd.Reading()
	if after.Ops < before.Ops || after.NetIn < before.NetIn || after.NetIn == 0 || after.Resets != before.Resets+1 || after.Keys != 1 || calls() != 0 {
		t.Errorf("before: %+v\nafter: %+v", before, after)
	}
}

// TestReadingDuringFullSync checks that a replica slot counts only once in sync, so that its memory is not taken for
// growth.
func TestReadingDuringFullSync(t *testing.T) {
	nodetest.Raced(t)
	nd := nodetest.StartWith(t, 2, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		s := &nodes[0].CurrentMap.Slots[1]
		s.Replicas[0], s.ReplicaCount = 0, 1
	})[0]
	if got := nd.Reading().Slots; got != ring.Slots/2 {
		t.Errorf("%d slots", got)
	}
}

// BenchmarkReading measures Reading, which runs at every sample, and Resettable, which runs if the node was busy.
func BenchmarkReading(b *testing.B) {
	nd := nodetest.StartPartial(b, 1, 1, 1, nodetest.DefaultSettings())[0]
	c := nd.Client(b)
	for i := range 5000 {
		c.Want(fmt.Sprintf("SET key:%d 1 EX 1000", i), "+OK|")
	}
	b.Run("idle", func(b *testing.B) {
		for b.Loop() {
			nd.Reading()
		}
	})
	b.Run("more", func(b *testing.B) {
		for b.Loop() {
			nd.Resettable()
		}
	})
}
