package routing

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// exchange is a pipeline and the replies to it.
type exchange struct{ requests, replies, received []byte }

func (x *exchange) set(key, value string) {
	x.requests, x.replies = append(x.requests, nodetest.Encode("SET", key, value)...), append(x.replies, "+OK\r\n"...)
}

func (x *exchange) get(key, value string) {
	x.requests, x.replies = append(x.requests, nodetest.Encode("GET", key)...), fmt.Appendf(x.replies, "$%d\r\n%s\r\n", len(value), value)
}

// run sends the pipeline while it reads the replies. Only its first call allocates in proportion to their size.
func (x *exchange) run(t *testing.T, c *nodetest.Client) {
	if x.received == nil {
		x.received = make([]byte, len(x.replies))
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() { _, _ = c.Conn.Write(x.requests) }) // after an error, the read fails too
	if _, err := io.ReadFull(c.Reader, x.received); err != nil || !bytes.Equal(x.received, x.replies) {
		t.Errorf("the replies differ from the values that were written, or are incomplete: %v", err)
	}
}

// Local, forwarded and held replies of all sizes share the loop's buffers, and must not overwrite each other.
func TestPooledBuffersKeepReplies(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodetest.Raced(t)
	nodes, rng := nodetest.StartReplicated(t), testenv.Rand(t)
	var clients sync.WaitGroup
	for client := range 2 * len(nodes) {
		var x exchange
		for i := range testenv.Iterations(60, 32) {
			key, size := fmt.Sprint(client, ":", i), rng.IntN(1<<rng.IntN(20))
			value := strings.Repeat(key+" ", size/len(key))
			x.set(key, value)
			x.get(key, value)
			x.get(key, value)
		}
		c := nodes[client%len(nodes)].Client(t)
		clients.Go(func() {
			for range 3 {
				x.run(t, c)
			}
		})
	}
	clients.Wait()
}

// Values of some kilobytes pass through forwarding and replication without becoming garbage.
func TestMediumValuesAreNotAllocated(t *testing.T) {
	nodetest.SkipHeavy(t)
	if netloop.Portable {
		t.Skip("the portable transport copies every read")
	}
	c := nodetest.StartReplicated(t)[0].Client(t)
	for _, size := range []int{6 << 10, 20 << 10, 100 << 10} {
		var writes, reads exchange
		value := strings.Repeat("v", size)
		for i := range 12 {
			key := nodetest.KeyOn(i%3, 3, fmt.Sprint("key", i))
			writes.set(key, value)
			reads.get(key, value)
		}
		const rounds = 100
		var before, after runtime.MemStats
		for round := -rounds / 5; round < rounds; round++ { // the first rounds fill the pools
			if round == 0 {
				runtime.ReadMemStats(&before)
			}
			writes.run(t, c)
			reads.run(t, c)
		}
		runtime.ReadMemStats(&after)
		moved, allocated := uint64(rounds*(len(writes.requests)+len(reads.replies))), after.TotalAlloc-before.TotalAlloc
		t.Logf("values of %d bytes: %d bytes allocated for %d transferred", size, allocated, moved)
		if allocated > moved/4 {
			t.Errorf("more than a quarter of the bytes were allocated")
		}
	}
}

// A pipeline's replies are written before they reach a small output limit. They fit the socket's buffers, so the client
// never lags.
func TestSmallOutputLimitSparesReader(t *testing.T) {
	if netloop.Portable {
		t.Skip("the portable transport writes asynchronously")
	}
	nd := nodetest.Start(t, 1, 1)[0]
	for _, limit := range []int{8 << 10, 30 << 10, 40 << 10} {
		nd.ChangeSettings(func(s *node.Settings) { s.OutputHard = limit })
		var x exchange
		value := strings.Repeat("v", 1000)
		x.set("k", value)
		for range 45 {
			x.get("k", value)
		}
		x.run(t, nd.Client(t))
	}
}

// Replies that wait for a replica may throttle a session. It resumes when they are written, not at the next tick.
func TestVirtualHeldRepliesDoNotStallReader(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		settings := nodetest.DefaultSettings()
		settings.OutputHard = 32 << 10
		key, value := nodetest.KeyOn(0, 2, "k"), strings.Repeat("v", 1000)
		primary, _ := nodetest.StartWithReplica(t, settings, key)
		var x exchange
		for range 20 {
			x.set(key, value)
			x.get(key, value)
		}
		c, began := primary.Client(t), time.Now()
		for range 10 {
			x.run(t, c)
		}
		if took := time.Since(began); netloop.Portable && took >= netloop.TickInterval { // only in virtual time
			t.Errorf("ten pipelines took %v", took)
		}
	})
}
