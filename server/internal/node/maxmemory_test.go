package node_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// startFull starts a node whose memory is full of small values, and returns it with a client.
func startFull(t *testing.T, limit int64, policy store.Policy) (*nodetest.Node, *nodetest.Client) {
	t.Helper()
	settings := nodetest.DefaultSettings()
	settings.MaxMemory, settings.Policy = limit, policy.String()
	nd := nodetest.StartPartial(t, 1, 1, 1, settings)[0]
	nd.Keyspace.SetEviction(policy, 5)
	c := nd.Client(t)
	const batch = 1000
	value := strings.Repeat("x", 300)
	for i := 0; nd.Keyspace.MemoryUsed() < limit*97/100; i += batch {
		var b strings.Builder
		for j := range batch {
			b.WriteString(nodetest.Encode("SET", fmt.Sprint("small", i+j), value))
		}
		c.Send(b.String())
		for range batch {
			c.WantReply("+OK|")
		}
	}
	return nd, c
}

// TestLargeAfterSmall writes large values to a node full of small ones. Used and mapped memory must stay near the
// limit, and no request may fail.
func TestLargeAfterSmall(t *testing.T) {
	nodetest.SkipHeavy(t)
	const limit, size = 64 << 20, 400_000
	nd, c := startFull(t, limit, store.AllKeysLRU)
	other := nd.Client(t)
	large := strings.Repeat("y", size)
	used, footprint := int64(0), int64(0)
	for i := range limit / size {
		c.Send(nodetest.Encode("SET", fmt.Sprint("large", i), large))
		other.Want("PING", "+PONG|")
		c.WantReply("+OK|")
		used, footprint = max(used, nd.Keyspace.MemoryUsed()), max(footprint, nd.Keyspace.Footprint())
	}
	t.Logf("keys took up to %.3f of the limit, the system gave up to %.3f", float64(used)/limit, float64(footprint)/limit)
	// At this size, the partly used pages of 64 shards and several size classes are a large share of the limit.
	if used > limit*108/100 || footprint > limit*130/100 {
		t.Errorf("%d bytes used and %d given by the system at most, limit %d", used, footprint, limit)
	}
}

// TestValueLargerThanMaxMemory checks that such a value is accepted while keys are evictable. Otherwise writes must
// fail rather than wait forever.
func TestValueLargerThanMaxMemory(t *testing.T) {
	nodetest.SkipHeavy(t)
	const limit = 8 << 20
	nd, c := startFull(t, limit, store.AllKeysLRU)
	c.Send(nodetest.Encode("SET", "huge", strings.Repeat("z", limit)))
	c.WantReply("+OK|")
	c.Send(nodetest.Encode("SET", "large", strings.Repeat("z", limit/4)))
	c.WantReply("+OK|")
	nd.Keyspace.SetEviction(store.VolatileLRU, 5)
	const oom = "-OOM command not allowed when used memory > 'maxmemory'.|"
	for refused := false; !refused; {
		c.Send(nodetest.Encode("APPEND", "large", strings.Repeat("z", limit/4)))
		refused = c.Reply() == oom
	}
	c.Want("SET more 1", oom)
	c.Want("DEL large", ":1|")
	c.Want("SET more 1", "+OK|")
}

// TestLargeWriteOnNodeFullOfReplicas checks that remote eviction frees memory, and that the write proceeds if it
// cannot.
func TestLargeWriteOnNodeFullOfReplicas(t *testing.T) {
	const limit, size = 16 << 20, 4 << 20
	var helps atomic.Bool
	settings := nodetest.DefaultSettings()
	settings.MaxMemory, settings.Policy = limit, store.AllKeysLRU.String()
	nd := nodetest.StartWith(t, 2, 1, 1, settings, func(nodes []*nodetest.Node) {
		e := &nodes[0].CurrentMap.Slots[1] // node 1 is its primary
		e.Replicas[0], e.ReplicaCount = 0, 1
		nodes[0].RemoteEvict = func(context.Context, ring.NodeID, maxmemory.RemoteEvictionRequest) (maxmemory.RemoteEvictionReply, error) {
			if !helps.Load() {
				return maxmemory.RemoteEvictionReply{}, nil
			}
			before := nodes[0].Keyspace.MemoryUsed()
			nodes[0].Keyspace.LockSlot(1)
			nodes[0].Keyspace.FlushSlot(1)
			nodes[0].Keyspace.UnlockSlot(1)
			return maxmemory.RemoteEvictionReply{Freed: before - nodes[0].Keyspace.MemoryUsed()}, nil
		}
	})[0]
	nd.Keyspace.SetEviction(store.AllKeysLRU, 5)
	nd.Keyspace.LockSlot(1)
	for i := range 15 {
		nd.Keyspace.Set(nd.Keyspace.Ref(1, 0, fmt.Append(nil, i)), store.Item{}, make([]byte, 1<<20), 0, 1)
	}
	nd.Keyspace.UnlockSlot(1)
	c, key := nd.Client(t), nodetest.KeyOn(0, 2, "large")
	for _, help := range []bool{false, true} {
		helps.Store(help)
		c.Send(nodetest.Encode("SET", key, strings.Repeat("z", size)))
		c.WantReply("+OK|")
	}
	nodetest.WaitFor(t, "remote eviction to free memory", func() bool { return nd.Keyspace.MemoryUsed() < limit/2 })
}

// TestLargeFromAnotherNode checks that a forwarded write too large to be held runs without waiting for eviction.
func TestLargeFromAnotherNode(t *testing.T) {
	nodetest.SkipHeavy(t)
	const limit = 2 * router.MaxHeldBytes
	settings := nodetest.DefaultSettings()
	settings.MaxMemory, settings.Policy = limit, store.AllKeysLRU.String()
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	ks := nodes[0].Keyspace
	ks.SetEviction(store.AllKeysLRU, 5)
	slot := nodetest.SlotOf(nodetest.KeyOn(0, 2, "small"))
	ks.LockSlot(slot)
	for i := range limit>>20 - 2 {
		ks.Set(ks.Ref(slot, 0, fmt.Append(nil, i)), store.Item{}, make([]byte, 1<<20), 0, 1)
	}
	ks.UnlockSlot(slot)
	c := nodes[1].Client(t)
	c.Send(nodetest.Encode("SET", nodetest.KeyOn(0, 2, "large"), strings.Repeat("z", router.MaxHeldBytes)))
	c.WantReply("+OK|")
}

// TestWritesContinueBeyondLimit exceeds maxmemory by lowering it or by replication. Small writes must proceed although
// most keys are in a slot in handoff, and cannot be evicted.
func TestWritesContinueBeyondLimit(t *testing.T) {
	const limit = 2 << 20
	const inHandoff, replica, evictable = 0, 1, 2 // slots
	for _, replicated := range []bool{false, true} {
		settings := nodetest.DefaultSettings()
		settings.Policy = store.AllKeysLRU.String()
		if replicated {
			settings.MaxMemory = limit
		}
		nd := nodetest.StartWith(t, 2, 1, 1, settings, func(nodes []*nodetest.Node) {
			nodes[0].CurrentMap.Slots[inHandoff].Next = 1
			nodetest.SetReplica(nodes[0].CurrentMap, replica, 1, 0) // or the node would drop the slot's keys as stale
		})[0]
		ks := nd.Keyspace
		ks.SetEviction(store.AllKeysLRU, 5)
		fill := func(slot uint16, bytes int64, then func()) {
			ks.LockSlot(slot)
			defer ks.UnlockSlot(slot)
			for i := 0; ks.SlotBytes(slot) < bytes; i++ {
				ks.Set(ks.Ref(slot, 0, fmt.Append(nil, i)), store.Item{}, make([]byte, 10_000), 0, 1)
			}
			then()
		}
		if replicated {
			fill(inHandoff, limit, func() {})
			fill(replica, limit, func() { nd.MaxMemory.ReplicaDataAdded(ks.SlotBytes(replica)) })
		} else {
			fill(inHandoff, 3*limit, func() {})
			settings.MaxMemory = limit
			fill(evictable, limit/8, func() { nd.Apply(settings) }) // under the latch, so that eviction comes later
		}
		c := nd.Client(t)
		for i := range 20 {
			c.Want("SET "+nodetest.KeyOn(0, 2, fmt.Sprint("small", i))+" v", "+OK|")
		}
		if used := ks.MemoryUsed(); used < 2*limit {
			t.Errorf("%d bytes are used, limit %d: no write had to go on beyond it", used, limit)
		}
	}
}

// TestHeldWriteWaitsWhileEvicting checks that a write fails only after --hold without any eviction. The test fakes the
// time.
func TestHeldWriteWaitsWhileEvicting(t *testing.T) {
	const limit = 2 << 20
	settings := nodetest.DefaultSettings()
	settings.MaxMemory, settings.Policy, settings.Hold = limit, store.AllKeysLRU.String(), time.Hour
	nd := nodetest.StartWith(t, 2, 1, 1, settings, func(nodes []*nodetest.Node) { nodes[0].CurrentMap.Slots[0].Next = 1 })[0]
	nd.Keyspace.SetEviction(store.AllKeysLRU, 5)
	nd.Keyspace.LockSlot(0)
	for i := range 400 { // not evictable, because the slot is in handoff
		nd.Keyspace.Set(nd.Keyspace.Ref(0, 0, fmt.Append(nil, i)), store.Item{}, make([]byte, 10_000), 0, 1)
	}
	nd.Keyspace.UnlockSlot(0)
	c := nd.Client(t)
	c.Send(nodetest.Encode("SET", nodetest.KeyOn(0, 2, "small"), "v"))
	parked := func(after time.Duration) (n int) {
		for _, l := range nd.Loops {
			nodetest.OnLoop(t, l, func() {
				if after > 0 {
					l.Sessions.ExpireParked(clock.Mono() + after)
				}
				n += l.Sessions.Parked()
			})
		}
		return n
	}
	nodetest.WaitFor(t, "the write to wait", func() bool { return parked(0) == 1 })
	nd.MaxMemory.MarkFreed(clock.Mono() + 30*time.Minute)
	if parked(80*time.Minute) != 1 {
		t.Error("a write was refused while eviction made progress")
	}
	if parked(100*time.Minute) != 0 {
		t.Error("a write waits although nothing is evicted")
	}
	c.WantReply("-OOM command not allowed when used memory > 'maxmemory'.|")
}
