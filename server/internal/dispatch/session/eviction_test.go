package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestRoomForHeap fills most of maxmemory with hashes, in a container that has no room for what they waste.
func TestRoomForHeap(t *testing.T) {
	const limit, batch = 30 * mb, 1000
	for _, policy := range []string{"allkeys-lru", "volatile-lru", "noeviction"} {
		t.Run(policy, func(t *testing.T) {
			nd := nodetest.Start(t, 1, 1)[0]
			c, ks, value := nd.Client(t), nd.Keyspace, strings.Repeat("x", 100)
			written := 0
			write := func() {
				var p nodetest.Pipeline
				for range batch {
					written++
					p.Add(":2|", "HSET", fmt.Sprint("h", written), "id", "1", "data", value)
				}
				p.Check(t, c, "writes below maxmemory")
			}
			for ks.MemoryUsed() < limit-2*mb {
				write()
			}
			nd.SetPolicy(t, policy)
			resize(t, nd, func(s *settings.Set) { s.Memory, s.MaxMemory = 2*container, limit })
			if policy != "noeviction" {
				nodetest.WaitFor(t, "a lower target", func() bool { return ks.EvictionTarget(limit) < limit-2*mb })
			}
			if write(); ks.EvictedBytes() > 0 != (policy == "allkeys-lru") {
				t.Errorf("%d bytes were evicted", ks.EvictedBytes())
			}
		})
	}
}
