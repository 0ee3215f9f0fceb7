package clustertest

import (
	"slices"
	"testing"
)

// TestClusterWideSettings checks which nodes CONFIG SET changes at each port, and that later nodes get the value.
func TestClusterWideSettings(t *testing.T) {
	parallel(t)
	const policy = "maxmemory-policy"
	c := startConnected(t, "--"+policy, "allkeys-lru")
	expect := func(name string, want ...string) {
		t.Helper()
		var got []string
		for _, cl := range c.shard {
			got = append(got, cl.ConfigGet(t.Context(), name).Val()[name])
		}
		if !slices.Equal(got, want) {
			t.Fatalf("the nodes have %s %q, want %q", name, got, want)
		}
	}

	mustDo(t, c.via[0], "config", "set", "maxmemory", "1gb", "MAXMEMORY-POLICY", "allkeys-LFU", "hash-max-ziplist-entries", 1)
	expect("maxmemory", "1073741824", "0", "0")
	for _, key := range c.keys {
		mustDo(t, c.via[0], "hset", key, "a", 1, "b", 2)
		mustDo(t, c.via[0], "object", "freq", key) // fails without an LFU policy
		if got := mustDo(t, c.via[0], "object", "encoding", key); got != "hashtable" {
			t.Errorf("%s is a %s", key, got)
		}
	}

	if c.via[0].Do(t.Context(), "config", "set", policy, "noeviction", "maxmemory", "much").Err() == nil {
		t.Error("an invalid value was accepted")
	}
	mustDo(t, c.shard[1], "config", "set", policy, "volatile-ttl")
	mustDo(t, c.via[2], "config", "set", "latency-tracking-info-percentiles", "")
	expect("latency-tracking-info-percentiles", "", "", "")
	expect(policy, "allkeys-lfu", "volatile-ttl", "allkeys-lfu")

	tx := c.via[2].TxPipeline()
	tx.ConfigSet(t.Context(), policy, "allkeys-lfu") // the value that the cluster has stored already
	if _, err := tx.Exec(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect(policy, "allkeys-lfu", "allkeys-lfu", "allkeys-lfu")

	c.Nodes[1].Stop()
	c.Nodes[1].Start()
	c.Add()
	c.WaitHealthy()
	for _, n := range c.Nodes {
		cl := n.Client()
		Eventually(t, readyTimeout, "the stored policy at "+n.Addr(), func() bool {
			return infoOf(t, cl, "memory")["maxmemory_policy"] == "allkeys-lfu"
		})
	}
}
