package store

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// These tests fill one shard with its share of a node's data, so they include its partly used pages.
// TestMemoryBesideValkey and TestMemoryUnderChurn in internal/test/clustertest measure whole processes.

// strandedSlack is the extra memory allowed with OS pages above 16 KB, which runs of medium pages fill only in part.
var strandedSlack = 8 * max(0, osPage-pageSize)

// TestPoolWaste fills a pool with blocks of the worst size for each class: one byte above the class before.
func TestPoolWaste(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const total = 256 << 20 / Shards
	p := newPool(0)
	p.poison = false
	defer p.maps.close()
	var blocks []ref
	for c := classOf(100); c < numClasses; c++ {
		n, most := classSize(c-1)+1, 1.05
		if n <= maxSmall {
			most = 1.15
		}
		for blocks = blocks[:0]; len(blocks)*n < total; {
			blocks = append(blocks, p.alloc(classOf(n)))
		}
		if ratio := float64(p.nUsed*pageSize) / float64(len(blocks)*n); ratio > most {
			t.Errorf("blocks of %d bytes take %.3f times their size", n, ratio)
		}
		for _, r := range blocks {
			p.free(r)
		}
	}
}

// TestFootprintOfGrowingHashes adds one field at a time to all hashes in turn, so each passes through many classes.
func TestFootprintOfGrowingHashes(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const total, elementOverhead = 256 << 20 / Shards, 2
	for _, shape := range [][2]int{{30, 60}, {125, 60}, {280, 10}} {
		ks, value := newKeyspace(Options{Hash: goodHash}), make([]byte, shape[1])
		packed := shape[0] * (len("f0000000") + len(value) + 2*elementOverhead)
		keys := make([]Ref, total/packed)
		for i := range keys {
			keys[i] = ks.Ref(uint16(i%(Slots/Shards)*Shards), 0, fmt.Appendf(nil, "key:%d", i))
		}
		for field := range shape[0] {
			name := fmt.Appendf(nil, "f%07d", field)
			for _, r := range keys {
				h := ks.Hash(r, ks.Lookup(r, now, 0), now, false)
				h.Set(name, value, 0)
			}
		}
		maintainAll(ks)
		t.Logf("%d fields of %d bytes: %.3f times their listpacks", shape[0], shape[1], float64(ks.Footprint())/total)
		if ks.Footprint() > int64(total*11/10+strandedSlack) {
			t.Errorf("%d fields of %d bytes: the footprint is %d for %d", shape[0], shape[1], ks.Footprint(), total)
		}
		ks.Close()
	}
}

// churn is a cache of one shard, which evicts at random.
type churn struct {
	ks    *Keyspace
	rnd   *rand.Rand
	value []byte
	keys  []Ref
	next  uint64
}

func newChurn() *churn {
	return &churn{ks: newKeyspace(Options{Hash: goodHash}), rnd: rand.New(rand.NewPCG(5, 6)), value: make([]byte, 1<<20)}
}

// size returns a length between from and to, whose logarithm is uniformly distributed.
func (c *churn) size(from, to int) int {
	return int(float64(from) * math.Pow(float64(to)/float64(from), c.rnd.Float64()))
}

// add stores a new key with a value of n bytes, and evicts down to limit.
func (c *churn) add(n int, limit int64) {
	c.next++
	r := c.ks.Ref(uint16(c.next%(Slots/Shards)*Shards), 0, fmt.Appendf(nil, "key:%d", c.next))
	c.ks.Set(r, Item{}, c.value[:n], 0, now)
	for c.keys = append(c.keys, r); c.ks.shards[0].mem.Load() > limit; c.keys = c.keys[:len(c.keys)-1] {
		i := c.rnd.IntN(len(c.keys))
		c.ks.Delete(c.keys[i], c.ks.Lookup(c.keys[i], now, 0))
		c.keys[i] = c.keys[len(c.keys)-1]
	}
}

// TestFootprintUnderChurn shifts the sizes in a full cache. At rest, it must hold little memory beyond its limit, and
// the OS must report no more than Footprint does.
func TestFootprintUnderChurn(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const limit = 512 << 20 / Shards
	c := newChurn()
	defer c.ks.Close()
	for _, sizes := range [][2]int{
		{300, 500},
		{4000, 6000},
		{17_000, 130_000},
		{8200, 12_000},
		{700, 1400},
		{8300, 8300},
		{1000, 16_000},
		{100, 1 << 20},
		{12_000, 20_000},
		{100, 4000},
		{2100, 2100},
		{100, 1000},
	} {
		for written := 0; written < 2*limit; {
			n := c.size(sizes[0], sizes[1])
			c.add(n, limit)
			if written += n; written%(limit/8) < n {
				maintainAll(c.ks)
			}
		}
		maintainAll(c.ks)
		footprint := int(c.ks.Footprint())
		t.Logf("sizes %v: %.3f times the limit", sizes, float64(footprint)/limit)
		if footprint > limit*11/10+strandedSlack {
			t.Errorf("sizes %v: the footprint is %d for a limit of %d", sizes, footprint, limit)
		}
		if there := c.residentBytes(t); there > footprint {
			t.Errorf("sizes %v: %d bytes are resident, and %d are counted", sizes, there, footprint)
		}
	}
	if err := c.ks.audit(); err != nil {
		t.Error(err)
	}
}

// residentBytes is residentOf without the cost of scanning the unused part of the arena.
func (c *churn) residentBytes(t *testing.T) (n int) {
	for _, m := range c.ks.maps.mu.all {
		if len(m) == arenaSize {
			m = m[:int(c.ks.shards[0].mu.pool.committed)*pageSize]
		}
		n += resident(t, m)
	}
	return n
}

// BenchmarkSetSizes writes values of random sizes in a range: under new keys into a full cache, and over existing keys.
// It includes maintenance, and reports the thread's CPU time, which includes page faults.
func BenchmarkSetSizes(b *testing.B) {
	const limit = 32 << 20
	for _, sizes := range [][2]int{{50, 200}, {1100, 4000}, {8200, 12_000}, {17_000, 32_000}, {17_000, 130_000}, {300_000, 1 << 20}} {
		for _, mode := range []string{"evict", "overwrite"} {
			b.Run(fmt.Sprintf("%d-%d/%s", sizes[0], sizes[1], mode), func(b *testing.B) {
				runtime.LockOSThread()
				defer runtime.UnlockOSThread()
				c := newChurn()
				defer c.ks.Close()
				for c.next == uint64(len(c.keys)) {
					c.add(c.size(sizes[0], sizes[1]), limit)
				}
				written, start := 0, cpuTime()
				for b.Loop() {
					n := c.size(sizes[0], sizes[1])
					if mode == "evict" {
						c.add(n, limit)
					} else {
						r := c.keys[c.rnd.IntN(len(c.keys))]
						c.ks.Set(r, c.ks.Lookup(r, now, 0), c.value[:n], 0, now)
					}
					if written += n; written%limit < n {
						c.ks.MaintainSlice(time.Hour)
					}
				}
				b.ReportMetric(float64(cpuTime()-start)/float64(b.N), "cpu-ns/op")
			})
		}
	}
}
