package server_test

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/servertest"
)

// TestFailover crashes the node with the most keys in a cluster of three. Both survivors must then serve every
// acknowledged key, for reads and writes, to a client that does not retry.
func TestFailover(t *testing.T) {
	testenv.SkipUnderRace(t, "the tests that close and shut down nodes under load run the same goroutines")
	t.Parallel()
	const keys = 100
	ctx := t.Context()
	c := servertest.StartCluster(t, 3, func(cfg *server.Config) {
		cfg.Dir, cfg.Settings = testenv.FastDir(t), map[string]string{"node-timeout": testenv.NodeTimeout("2s")}
	})
	rdb := connect(t, c.Nodes[0], "")
	for i := range keys {
		must(t, rdb.Set(ctx, strconv.Itoa(i), i, 0).Err())
	}

	// On a busy machine, a replica may have fallen out of sync since the start.
	type nodeStatus struct {
		Addr string
		Keys int
	}
	var fullest nodeStatus
	awaitCondition(t, "in-sync replicas of all keys", func() bool {
		var s struct {
			Nodes []nodeStatus
			Slots map[string]int
		}
		text, err := rdb.Do(ctx, "CLUSTER", "STATUS").Text()
		must(t, err)
		must(t, json.Unmarshal([]byte(text), &s))
		fullest = slices.MaxFunc(s.Nodes, func(a, b nodeStatus) int { return cmp.Compare(a.Keys, b.Keys) })
		return fullest.Keys > 0 && s.Slots["unserved"]+s.Slots["under_replicated"]+s.Slots["migrating"] == 0
	})
	victim := slices.Index(c.Addrs(), fullest.Addr)
	must(t, c.Nodes[victim].Close())

	for increments, node := range slices.Delete(c.Nodes, victim, victim+1) {
		rdb := connect(t, node, "")
		for i := range keys {
			key := strconv.Itoa(i)
			if got, err := rdb.Get(ctx, key).Int(); err != nil || got != i+increments {
				t.Fatalf("GET %s on %s: %d, %v; want %d", key, node.Addr(), got, err, i+increments)
			}
			must(t, rdb.Incr(ctx, key).Err())
		}
	}
}
