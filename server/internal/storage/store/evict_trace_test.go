package store

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	traceKeyLen   = 20
	traceMaxValue = 1_000_000
	traceMillis   = 3_600_000 // each trace lasts an hour
)

// readTrace is a sequence of reads. The client stores a key after a miss.
type readTrace struct {
	name  string
	reads []int32
	sizes []int // value bytes by key
	ids   map[string]int32
	rng   *rand.Rand
}

func newReadTrace(name string, seed uint64) *readTrace {
	return &readTrace{name: name, ids: map[string]int32{}, rng: rand.New(rand.NewPCG(seed, 5))}
}

// add appends a read. A new key with size 0 gets a log-normal size around 1,000 bytes.
func (tr *readTrace) add(key string, size int) {
	id, known := tr.ids[key]
	if !known {
		if size <= 0 {
			size = int(1000 * math.Exp(max(-3, min(tr.rng.NormFloat64(), 3))))
		}
		id = int32(len(tr.sizes))
		tr.ids[key], tr.sizes = id, append(tr.sizes, min(size, traceMaxValue))
	}
	tr.reads = append(tr.reads, id)
}

// generatedTraces returns reads of Zipf-distributed keys: steady, with scans, and with new keys in each quarter.
func generatedTraces(seed uint64, keys, reads int) []*readTrace {
	steady, scans, shifts := newReadTrace("steady", seed), newReadTrace("scans", seed), newReadTrace("shifts", seed)
	z, quarter := newZipf(keys, 0.99, rand.New(rand.NewPCG(seed, 6))), reads/4
	for i := range reads {
		key := z.next()
		steady.add(strconv.Itoa(key), 0)
		shifts.add(strconv.Itoa(key+i/quarter*keys), 0)
		if i%quarter > quarter*3/4 && i%2 == 0 {
			key = keys + i
		}
		scans.add(strconv.Itoa(key), 0)
	}
	return []*readTrace{steady, scans, shifts}
}

// loadTrace reads a gzipped file with one read per line: KEY, or KEY BYTES.
func loadTrace(t *testing.T, path string) *readTrace {
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	text, err := gzip.NewReader(f)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	tr, lines := newReadTrace(strings.TrimSuffix(filepath.Base(path), ".txt.gz"), testenv.Seed(t)), bufio.NewScanner(text)
	for lines.Scan() {
		key, field, sized := strings.Cut(lines.Text(), " ")
		size, err := strconv.Atoi(field)
		if sized && err != nil {
			t.Fatalf("%s, line %d: %v", path, len(tr.reads)+1, err)
		}
		tr.add(key, size)
	}
	if err := lines.Err(); err != nil || len(tr.reads) == 0 {
		t.Fatalf("%s has %d reads: %v", path, len(tr.reads), err)
	}
	return tr
}

// replayedCache is a keyspace behind a cache-aside client.
type replayedCache struct {
	*Keyspace
	limit, updateAt int64
	primary         slots.Set
}

func newReplayedCache(p Policy) *replayedCache {
	c := &replayedCache{Keyspace: newKeyspace(Options{Hash: goodHash, Random: rand.New(rand.NewPCG(1, 7))})}
	c.SetEviction(p, defaultSamples)
	for slot := range uint16(Slots) {
		c.primary.Add(slot)
	}
	return c
}

// fetch reads a key, stores it after a miss, and reports whether it was a hit.
func (c *replayedCache) fetch(r Ref, value []byte, at int64) bool {
	if c.AccessMode() == AccessDensity && at >= c.updateAt { // other policies do not depend on the shadows
		c.UpdateForecast(at, c.limit, &c.primary)
		c.updateAt = at + ForecastInterval.Milliseconds()
	}
	c.LockSlot(r.Slot)
	hit := c.Lookup(r, at, Touch|Count).Exists()
	c.UnlockSlot(r.Slot)
	if !hit {
		c.Evict(at, c.limit, long, nil)
		c.LockSlot(r.Slot)
		c.Set(r, c.Lookup(r, at, Touch|Modify), value, 0, at)
		c.UnlockSlot(r.Slot)
	}
	return hit
}

// missRatio replays the trace with memory for a share of its keys and values, and does not count the first fifth. If
// equalSize is not 0, it replaces all sizes.
func (tr *readTrace) missRatio(p Policy, share float64, equalSize int) float64 {
	ks := newReplayedCache(p)
	defer ks.Close()
	refs, values, footprint := make([]Ref, len(tr.sizes)), make([][]byte, len(tr.sizes)), 0
	zeros := make([]byte, traceMaxValue)
	for id, size := range tr.sizes {
		if equalSize > 0 {
			size = equalSize
		}
		key := fmt.Appendf(nil, "%0*d", traceKeyLen, id)
		refs[id], values[id] = ks.Ref(uint16(goodHash(key)%Slots), 0, key), zeros[:size]
		footprint += traceKeyLen + size
	}
	warmup, misses := len(tr.reads)/5, 0
	ks.limit = int64(share * float64(footprint))
	for i, id := range tr.reads {
		if !ks.fetch(refs[id], values[id], now+int64(i)*traceMillis/int64(len(tr.reads))) && i >= warmup {
			misses++
		}
	}
	return float64(misses) / float64(len(tr.reads)-warmup)
}

// TestDensityMisses compares the misses of density and LRU, and prints them with -v. If RINGCACHE_TEST_TRACES names a
// directory, it replays the files *.txt.gz there instead of generated traces.
func TestDensityMisses(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	traces, shares := generatedTraces(testenv.Seed(t), 6000, 24_000), []float64{0.1}
	if dir := os.Getenv("RINGCACHE_TEST_TRACES"); dir != "" {
		paths, err := filepath.Glob(filepath.Join(dir, "*.txt.gz"))
		if len(paths) == 0 {
			t.Fatalf("no traces in %s: %v", dir, err)
		}
		traces, shares = nil, []float64{0.1, 0.3}
		for _, path := range paths {
			traces = append(traces, loadTrace(t, path))
		}
	}
	for _, c := range []struct {
		name        string
		equalSize   int
		mean, worst float64 // limits of density's misses, relative to LRU's
	}{{"mixed sizes", 0, 0.88, 1.03}, {"equal sizes", 1000, 1, math.Inf(1)}} {
		t.Run(c.name, func(t *testing.T) {
			logSum, worst := 0.0, 0.0
			for _, tr := range traces {
				for _, share := range shares {
					lru, density := tr.missRatio(AllKeysLRU, share, c.equalSize), tr.missRatio(AllKeysDensity, share, c.equalSize)
					t.Logf("%-12s %2.0f%% of the data: LRU misses %5.2f%%, density %5.2f%%: %.3f", tr.name, 100*share, 100*lru, 100*density, density/lru)
					logSum, worst = logSum+math.Log(density/lru), max(worst, density/lru)
				}
			}
			mean := math.Exp(logSum / float64(len(traces)*len(shares)))
			t.Logf("geometric mean %.3f, worst %.3f", mean, worst)
			if !(mean <= c.mean && worst <= c.worst) {
				t.Errorf("want at most %.2f and %.2f", c.mean, c.worst)
			}
		})
	}
}
