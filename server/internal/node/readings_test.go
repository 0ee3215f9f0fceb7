package node

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// TestReadingsOverReset: CONFIG RESETSTAT takes nothing from the counters of a reading, and the others say that it has happened.
func TestReadingsOverReset(t *testing.T) {
	nd := startSome(t, 1, 1, 1, testSettings)[0]
	c := nd.client(t)
	calls := func() (sum uint64) {
		for _, n := range nd.Resettable().Latency {
			sum += n
		}
		return sum
	}
	c.want("SET a 1", "+OK|")
	c.want("PING", "+PONG|")
	waitFor(t, "both commands to be counted, and the time of the one with a key", func() bool { return nd.Reading().Ops >= 2 && calls() == 1 })
	before := nd.Reading()
	c.want("CONFIG RESETSTAT", "+OK|")
	after := nd.Reading()
	if after.Ops < before.Ops || after.NetIn < before.NetIn || after.NetIn == 0 || after.Resets != before.Resets+1 || after.Keys != 1 || calls() != 0 {
		t.Errorf("before: %+v\nafter: %+v", before, after)
	}
}

// TestReadingWhileCopying: a copy counts once it is in sync. So the memory that it has taken is not seen as growth afterwards.
func TestReadingWhileCopying(t *testing.T) {
	nd := startSomeWith(t, 2, 1, 1, testSettings, func(nodes []*testNode) {
		s := &nodes[0].m.Slots[1]
		s.Replicas[0], s.ReplicaCount = 0, 1
	})[0]
	if got := nd.Reading().Slots; got != ring.Slots/2 {
		t.Errorf("%d slots", got)
	}
}

// BenchmarkReading measures what recording costs in each step: the first part always, and the second if the node has worked.
func BenchmarkReading(b *testing.B) {
	nd := startSome(b, 1, 1, 1, testSettings)[0]
	c := nd.client(b)
	for i := range 5000 {
		c.want(fmt.Sprintf("SET key:%d 1 EX 1000", i), "+OK|")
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
