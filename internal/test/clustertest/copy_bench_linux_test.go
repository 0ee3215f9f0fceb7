package clustertest

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

var (
	copyMB      = flag.Int("copy-mb", 500, "size of the collection in BenchmarkBusyCopy, in MB")
	copyElement = flag.Int("copy-element", 1000, "size of its elements, in bytes")
)

// The bystander's key has the same slot as the collection, and so needs the same latch.
const busyKey, busyBystander = "busy", "{busy}other"

// BenchmarkBusyCopy reports how much a node's resident memory grows, and the longest wait of a GET of another key,
// while the node copies a collection that a client keeps changing. Run it with -benchtime 1x on a quiet machine.
func BenchmarkBusyCopy(b *testing.B) {
	for _, kind := range []string{"stream", "zset", "bloom"} {
		b.Run(kind, func(b *testing.B) {
			cl := Start(b, Options{Nodes: 1, Args: []string{"--auto-aof-rewrite-percentage", "0", "--maxmemory", "0"}})
			n := cl.Nodes[0]
			busy := &busyCollection{node: n, client: longTimeoutClient(n), kind: kind, length: *copyMB << 20 / *copyElement}
			busy.fill(b)
			b.Run("backup", func(b *testing.B) {
				backup := testenv.Command(Tool(b, "cachectl"), "-a", n.Addr(), "backup", filepath.Join(b.TempDir(), "dump.rdb"))
				busy.measure(b, func() {
					if out, err := backup.CombinedOutput(); err != nil {
						b.Errorf("%v: %s", err, out)
					}
				})
			})
			b.Run("compaction", func(b *testing.B) {
				busy.must(b, "CONFIG", "SET", "appendonly", "yes")
				Eventually(b, time.Hour, "a journal", func() bool { return busy.client.Save(b.Context()).Err() == nil })
				busy.measure(b, func() { busy.must(b, "SAVE") })
				busy.must(b, "CONFIG", "SET", "appendonly", "no")
			})
			b.Run("sync", func(b *testing.B) {
				busy.measure(b, func() {
					cl.Add()
					Eventually(b, time.Hour, "the replica", func() bool {
						st, err := n.Status(b.Context())
						return err == nil && isHealthy(st, 2)
					})
				})
			})
		})
	}
}

// busyCollection is a stream or sorted set of constant length, or a Bloom filter.
type busyCollection struct {
	node          *Node
	client        *redis.Client
	kind          string
	length, added int
	baseMB        float64 // resident before the first copy, whose leftovers must not favor the next
}

func (c *busyCollection) must(b *testing.B, args ...any) {
	b.Helper()
	if err := c.client.Do(b.Context(), args...).Err(); err != nil {
		b.Fatal(err)
	}
}

func (c *busyCollection) member(i int) string {
	return strconv.Itoa(i) + strings.Repeat("v", *copyElement)
}

func (c *busyCollection) add(ctx context.Context, p redis.Pipeliner) {
	switch c.added++; c.kind {
	case "stream":
		p.Do(ctx, "XADD", busyKey, "MAXLEN", c.length, c.added, "f", c.member(c.added))
	case "bloom":
		p.Do(ctx, "BF.ADD", busyKey, c.added)
	default:
		p.Do(ctx, "ZADD", busyKey, c.added, c.member(c.added))
	}
}

func (c *busyCollection) fill(b *testing.B) {
	b.Helper()
	if c.kind == "bloom" {
		const bitsPerItem = 11 // at an error rate of 1%
		c.must(b, "BF.RESERVE", busyKey, 0.01, *copyMB<<23/bitsPerItem)
	}
	for p := c.client.Pipeline(); c.added < c.length; {
		for range min(1000, c.length-c.added) {
			c.add(b.Context(), p)
		}
		if _, err := p.Exec(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	if c.must(b, "SET", busyBystander, "v"); c.kind == "stream" {
		c.must(b, "XGROUP", "CREATE", busyKey, "g", "$")
	}
	c.baseMB = c.residentMB(b, "VmRSS")
}

// write adds an element, changes others unless they are in a filter, and returns the number of commands.
func (c *busyCollection) write(ctx context.Context, rng *rand.Rand) (int, error) {
	p, i := c.client.Pipeline(), c.added-rng.IntN(c.length)
	if c.add(ctx, p); c.kind == "stream" {
		p.Do(ctx, "XREADGROUP", "GROUP", "g", "c", "STREAMS", busyKey, ">")
		p.Do(ctx, "XACK", busyKey, "g", c.added)
		if c.added%16 == 0 { // tombstones keep their memory
			p.Do(ctx, "XDEL", busyKey, i)
		}
	} else if c.kind == "zset" {
		p.Do(ctx, "ZADD", busyKey, "XX", c.added-rng.IntN(c.length), c.member(i))
		p.Do(ctx, "ZREMRANGEBYRANK", busyKey, 0, 0)
	}
	replies, err := p.Exec(ctx)
	return len(replies), err
}

// residentMB returns VmRSS or VmHWM of the node.
func (c *busyCollection) residentMB(b *testing.B, field string) float64 {
	b.Helper()
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.node.PID())) // Sscan reports a failure
	_, rest, _ := strings.Cut(string(status), field+":")
	var kb float64
	if _, err := fmt.Sscan(rest, &kb); err != nil {
		b.Fatal(err)
	}
	return kb / 1024
}

func (c *busyCollection) measure(b *testing.B, work func()) {
	b.Helper()
	if b.N > 1 {
		b.Fatal("run this benchmark with -benchtime 1x")
	}
	const resetPeak = "5"
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", c.node.PID()), []byte(resetPeak), 0); err != nil {
		b.Fatal(err)
	}
	var clients sync.WaitGroup
	var longest time.Duration
	writes, rng := 0, rand.New(rand.NewPCG(1, 1))
	running, stop := context.WithCancel(b.Context())
	defer clients.Wait()
	defer stop()
	b.ResetTimer()
	clients.Go(func() {
		for running.Err() == nil {
			n, err := c.write(b.Context(), rng)
			if writes += n; err != nil {
				b.Error(err)
				return
			}
		}
	})
	clients.Go(func() {
		for tick := time.Tick(time.Millisecond); running.Err() == nil; <-tick {
			began := time.Now()
			if err := c.client.Get(b.Context(), busyBystander).Err(); err != nil {
				b.Error(err)
				return
			}
			longest = max(longest, time.Since(began))
		}
	})
	work()
	stop()
	clients.Wait()
	added := c.residentMB(b, "VmHWM") - c.baseMB
	b.ReportMetric(added, "added-MB")
	b.ReportMetric(100*added/float64(*copyMB), "added-%")
	b.ReportMetric(longest.Seconds()*1000, "max-GET-ms")
	b.ReportMetric(float64(writes)/b.Elapsed().Seconds(), "writes/s")
}
