package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestEvictsInTheBackground lowers maxmemory on an idle node. It must evict only from its primary slots, and INFO must
// show it.
func TestEvictsInTheBackground(t *testing.T) {
	nodetest.Raced(t)
	settings := nodetest.DefaultSettings()
	settings.Policy = "allkeys-lru"
	nd := nodetest.StartPartial(t, 2, 2, 1, settings)[0]
	policy, err := store.ParsePolicy(settings.Policy)
	if err != nil {
		t.Fatal(err)
	}
	nd.Keyspace.SetEviction(policy, 5)
	c := nd.Client(t)
	const n = 2000
	for i := range n {
		c.Send(nodetest.Encode("SET", nodetest.KeyOn(0, 2, fmt.Sprint("k", i)), strings.Repeat("v", 100)))
	}
	for range n {
		c.WantReply("+OK|")
	}
	nodetest.WaitFor(t, "the slots to be looked through for what is not the node's", func() bool { return nd.Ownership.DroppedEpoch() == nd.Map().Epoch })
	foreign := int64(0)
	nd.Keyspace.LockSlot(1) // node 1 is its primary
	for i := range 100 {
		r := nd.Keyspace.Ref(1, 0, fmt.Append(nil, "copy", i))
		nd.Keyspace.Set(r, store.Item{}, make([]byte, 100), 0, 1)
		foreign++
	}
	nd.Keyspace.UnlockSlot(1)
	settings.MaxMemory = nd.Keyspace.MemoryUsed() / 2
	nd.Apply(settings)
	nodetest.WaitFor(t, "memory to return under the limit", func() bool { return nd.Keyspace.MemoryUsed() <= settings.MaxMemory })
	nodetest.WaitFor(t, "eviction to notice that", func() bool { return nd.Keyspace.Stats().OverLimitNow == 0 })
	if got := int64(nd.Keyspace.SlotKeys(1)); got != foreign {
		t.Errorf("%d of %d replicated keys are left", got, foreign)
	}
	evicted := nd.Keyspace.Stats().Evicted
	if left := nd.Keyspace.Keys(); left+int64(evicted) != n+foreign || left < n/4 {
		t.Errorf("%d keys left, %d evicted, of %d", left, evicted, n+foreign)
	}
	info := c.Do("INFO everything")
	for _, want := range []string{
		fmt.Sprintf("|evicted_keys:%d|", evicted), fmt.Sprintf("|maxmemory:%d|", settings.MaxMemory),
		"|maxmemory_policy:allkeys-lru|", "|current_eviction_exceeded_time:0|",
	} {
		if !strings.Contains(info, want) {
			t.Errorf("INFO lacks %q", want)
		}
	}
	c.Want("CONFIG RESETSTAT", "+OK|")
	info = c.Do("INFO stats")
	if !strings.Contains(info, "|evicted_keys:0|") || !strings.Contains(info, "|total_eviction_exceeded_time:0|") {
		t.Errorf("after CONFIG RESETSTAT: %q", info)
	}

	// Without a lease the node evicts nothing.
	nd.SetLease(0)
	before := nd.Keyspace.Keys()
	settings.MaxMemory = 1
	nd.Apply(settings)
	nodetest.WaitFor(t, "a tick", func() bool { return len(nd.LimitChanged()) == 0 })
	nd.LimitChanged() <- struct{}{} // once this is received, the previous signal has been handled
	nodetest.WaitFor(t, "another", func() bool { return len(nd.LimitChanged()) == 0 })
	if got := nd.Keyspace.Keys(); got != before {
		t.Errorf("without a lease %d keys were evicted", before-got)
	}
	nd.SetLease(1 << 62)
	nodetest.WaitFor(t, "the node to evict all it owns", func() bool { return nd.Keyspace.Keys() == foreign })
}

// TestExpiredShowsInInfo checks that INFO counts expired keys and hash fields.
func TestExpiredShowsInInfo(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want("HSET h a 1 b 2 c 3", ":3|")
	c.Want("HPEXPIRE h 1 FIELDS 2 a b", "*2|:1|:1|")
	nodetest.WaitFor(t, "the fields to expire", func() bool { return nd.Keyspace.Stats().Fields == 2 })
	c.Want("PEXPIRE h 1", ":1|")
	nodetest.WaitFor(t, "the key to expire", func() bool { return nd.Keyspace.Stats().Expired == 1 })
	nodetest.WaitFor(t, "INFO to show it", func() bool { return strings.Contains(c.Do("INFO stats"), "|expired_subkeys:2|expired_keys:1|") })
}
