package session_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// writeStrings writes a batch of new strings. All expire, or only one does.
func writeStrings(t *testing.T, nd *nodetest.Node, c *nodetest.Client, expires bool) {
	t.Helper()
	var p nodetest.Pipeline
	value, first := strings.Repeat("x", 1000), int(nd.Keyspace.Keys())
	for i := range 200 {
		if key := fmt.Sprint("s", first+i); expires || i == 0 {
			p.Add("+OK|", "SET", key, value, "EX", "1000")
		} else {
			p.Add("+OK|", "SET", key, value)
		}
	}
	p.Check(t, c, "writes below maxmemory")
}

// fillAroundHoles leaves about 22 MB of holes in the Go heap, by deleting most of many hash tables. Then it writes
// strings until the keys take that many bytes.
func fillAroundHoles(t *testing.T, nd *nodetest.Node, c *nodetest.Client, bytes int64, expires bool) {
	t.Helper()
	const tables, keptOneIn, batch = 140_000, 32, 1000
	limits := *nd.Keyspace.Thresholds()
	limits.HashEntries = 0
	nd.Keyspace.SetThresholds(limits)
	for _, command := range [][]string{{"HSET", "f", "v"}, {"DEL"}} {
		for first := 0; first < tables; first += batch {
			var p nodetest.Pipeline
			for i := first; i < first+batch; i++ {
				switch key := fmt.Sprint("k", i); {
				case command[0] == "HSET" || i%keptOneIn != 0:
					p.Add(":1|", slices.Insert(slices.Clone(command), 1, key)...)
				case expires:
					p.Add(":1|", "EXPIRE", key, "1000")
				}
			}
			p.Check(t, c, command[0])
		}
	}
	for nd.Keyspace.MemoryUsed() < bytes {
		writeStrings(t, nd, c, expires)
	}
	runtime.GC() // the node measures the heap of the last collection
}

// TestEvictionForHeap fills most of maxmemory, in a container that has no memory for the holes of deleted collections.
func TestEvictionForHeap(t *testing.T) {
	testenv.CheckOnly(t, "it writes 700,000 keys")
	// The keys and their waste take about 64 MB. In this container, a cache may have 57 MB, and other keys 72 MB.
	const memory, limit = 120 * mb, 52 * mb
	for name, test := range map[string]struct {
		policy          string
		expires, evicts bool
	}{
		"all keys":                {"allkeys-lru", false, true},
		"volatile keys":           {"volatile-lru", true, true},
		"few keys can be evicted": {"volatile-lru", false, false},
		"noeviction":              {"noeviction", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			nd := nodetest.Start(t, 1, 1)[0]
			c, ks := nd.Client(t), nd.Keyspace
			fillAroundHoles(t, nd, c, limit-2*mb, test.expires)
			nd.SetPolicy(t, test.policy)
			resize(t, nd, func(s *settings.Set) { s.Memory, s.MaxMemory = memory, limit })
			if test.evicts {
				nodetest.WaitFor(t, "eviction", func() bool { return ks.EvictedBytes() > 0 })
			} else if writeStrings(t, nd, c, false); ks.EvictedBytes() > 0 || ks.MostKeysAreEvictable() {
				t.Errorf("%d bytes were evicted", ks.EvictedBytes())
			}
		})
	}
}

// TestHeapWasteRefusesWrites shrinks the container of a node that cannot evict, until its keys and their holes fill it.
func TestHeapWasteRefusesWrites(t *testing.T) {
	const limit = 30 * mb
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	fillAroundHoles(t, nd, c, limit-2*mb, false)
	nd.SetPolicy(t, "noeviction")
	resize(t, nd, func(s *settings.Set) { s.Memory, s.MaxMemory = 2*limit, limit })
	nodetest.WaitFor(t, "a refusal", func() bool { return strings.HasPrefix(c.Do("SET k v"), "-OOM") })
	if got := c.Do("DEL k0"); got != ":1|" || nd.Keyspace.EvictedBytes() > 0 {
		t.Errorf("DEL: %q, with %d bytes evicted", got, nd.Keyspace.EvictedBytes())
	}
	c.Do("FLUSHALL")
	nodetest.WaitFor(t, "a write", func() bool { return c.Do("SET k v") == "+OK|" })
}
