package session_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestRoomForHeap fills most of maxmemory with collections, in a container that has no room for what they waste.
func TestRoomForHeap(t *testing.T) {
	testenv.CheckOnly(t, "it writes 700,000 keys")
	// The keys and their waste take about 62 MB. In this container, a cache may have 57 MB, and other keys 72 MB.
	const memory, limit, batch = 120 * mb, 52 * mb, 1000
	value := strings.Repeat("x", 100)
	hash, sortedSet := []string{"HSET", "", "data", value}, []string{"ZADD", "", "1", value}
	for name, test := range map[string]struct {
		policy          string
		add             []string
		expires, evicts bool
	}{
		"hashes":                  {"allkeys-lru", hash, false, true},
		"sorted sets":             {"allkeys-lru", sortedSet, false, true},
		"volatile keys":           {"volatile-lru", hash, true, true},
		"few keys can be evicted": {"volatile-lru", hash, false, false},
		"noeviction":              {"noeviction", hash, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			nd := nodetest.Start(t, 1, 1)[0]
			c, ks, written := nd.Client(t), nd.Keyspace, 0
			write := func() {
				var p nodetest.Pipeline
				for range batch {
					written++
					key := fmt.Sprint("k", written)
					if p.Add(":1|", test.add[0], key, test.add[2], test.add[3]); test.expires || written%batch == 0 {
						p.Add(":1|", "EXPIRE", key, "1000")
					}
				}
				p.Check(t, c, "writes below maxmemory")
			}
			for ks.MemoryUsed() < limit-2*mb {
				write()
			}
			runtime.GC() // the node measures the heap of the last collection, which may have had an earlier test's keys
			nd.SetPolicy(t, test.policy)
			resize(t, nd, func(s *settings.Set) { s.Memory, s.MaxMemory = memory, limit })
			if test.evicts {
				nodetest.WaitFor(t, "eviction", func() bool { return ks.EvictedBytes() > 0 })
			} else if write(); ks.EvictedBytes() > 0 || ks.MostKeysAreEvictable() {
				t.Errorf("%d bytes were evicted", ks.EvictedBytes())
			}
		})
	}
}

// TestHeapWasteRefusesWrites shrinks the container of a node that cannot evict, until its collections fill it.
func TestHeapWasteRefusesWrites(t *testing.T) {
	const limit, batch = 30 * mb, 1000
	value := strings.Repeat("x", 100)
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	for written := 0; nd.Keyspace.MemoryUsed() < limit-2*mb; written += batch {
		var p nodetest.Pipeline
		for i := range batch {
			p.Add(":1|", "SADD", fmt.Sprint("k", written+i), value)
		}
		p.Check(t, c, "writes below maxmemory")
	}
	nd.SetPolicy(t, "noeviction")
	resize(t, nd, func(s *settings.Set) { s.Memory, s.MaxMemory = 2*limit, limit })
	nodetest.WaitFor(t, "a refusal", func() bool { return strings.HasPrefix(c.Do("SET k v"), "-OOM") })
	if got := c.Do("DEL k0"); got != ":1|" || nd.Keyspace.EvictedBytes() > 0 {
		t.Errorf("DEL: %q, with %d bytes evicted", got, nd.Keyspace.EvictedBytes())
	}
	c.Do("FLUSHALL")
	nodetest.WaitFor(t, "a write", func() bool { return c.Do("SET k v") == "+OK|" })
}
