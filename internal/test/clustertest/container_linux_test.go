package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// overfill has 50 clients of one node write twice what the cluster holds, and read as much. Each pipelines depth pairs.
func overfill(t *testing.T, c *Cluster, valueBytes, depth int) {
	t.Helper()
	const clients = 50
	client := c.Nodes[0].Client(func(o *redis.Options) { o.PoolSize = clients })
	maxMemory, err := strconv.Atoi(client.ConfigGet(t.Context(), "maxmemory").Val()["maxmemory"])
	if err != nil {
		t.Fatal(err)
	}
	total, value, seed := max(2, len(c.Nodes))*maxMemory, make([]byte, valueBytes), testenv.Seed(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	var wg sync.WaitGroup
	for id := range clients {
		wg.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(id)))
			for written := 0; written < total/clients/(valueBytes+32) && ctx.Err() == nil; {
				pipe := client.Pipeline()
				for range depth {
					written++
					pipe.Set(ctx, fmt.Sprint("key:", id, ":", written), value, 0)
					pipe.Get(ctx, fmt.Sprint("key:", id, ":", 1+random.IntN(written)))
				}
				replies, _ := pipe.Exec(ctx)
				for _, reply := range replies {
					if err := reply.Err(); err != nil && err != redis.Nil {
						cancel(err)
					}
				}
			}
		})
	}
	wg.Wait()
	if err := context.Cause(ctx); err != nil {
		t.Errorf("a request failed: %v", err)
	}
}

// TestSmallContainers overfills nodes in memory cgroups. The kernel must kill none, and no request may fail.
// TestOverload does the same in 512 MB.
func TestSmallContainers(t *testing.T) {
	testenv.SoakOnly(t, "it writes gigabytes")
	for _, size := range []struct{ limitMB, valueBytes, depth int }{
		{64, 100, 16}, {128, 10_000, 1}, {256, 500_000, 1}, {256, 100_000, 16},
	} {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprintf("%dMB/%dB/%dnodes", size.limitMB, size.valueBytes, nodes), func(t *testing.T) {
				c := startInContainers(t, nodes, size.limitMB)
				overfill(t, c, size.valueBytes, size.depth)
				checkSurvival(t, c)
				for i, n := range c.Nodes {
					if numberAfter(n.Client().Info(t.Context(), "stats").Val(), "evicted_keys:") == 0 {
						t.Errorf("node %d was never full", i)
					}
				}
				c.WaitHealthy()
			})
		}
	}
}

// TestFiltersInSmallContainer asks for Bloom filters that each fit into maxmemory, but not together with the other
// keys.
func TestFiltersInSmallContainer(t *testing.T) {
	testenv.SoakOnly(t, "it fills a container")
	client := startInContainers(t, 1, 256).Nodes[0].Client()
	const capacity = 92_000_000 // 121 MB
	mustDo(t, client, "bf.reserve", "first", 0.01, capacity)
	if err := client.BFReserve(t.Context(), "second", 0.01, capacity).Err(); !strings.Contains(fmt.Sprint(err), "would exceed") {
		t.Fatalf("the second filter: %v", err)
	}
	mustDo(t, client, "del", "first")
	Eventually(t, readyTimeout, "free memory", func() bool { return client.BFReserve(t.Context(), "second", 0.01, capacity).Err() == nil })
}

// badClient sends first, and then repeated without end. It reads nothing.
type badClient struct{ name, first, repeated string }

// run returns an error unless the node disconnects the client before it has sent most bytes.
func (b badClient) run(ctx context.Context, n *Node, most int) error {
	conn, err := n.dial(ctx, "tcp", n.Addr())
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte(b.first))
	for sent, repeated := 0, []byte(b.repeated); err == nil && sent < most; sent += len(repeated) {
		_, err = conn.Write(repeated)
	}
	if err == nil {
		return fmt.Errorf("%s: the client is still connected", b.name)
	}
	return nil
}

// runBadClients runs the clients at once. Meanwhile, a good client with values of 2 MB must get no error.
func runBadClients(t *testing.T, n *Node, most int, clients ...badClient) {
	t.Helper()
	var running atomic.Int32
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, b := range clients {
		running.Add(1)
		wg.Go(func() {
			defer running.Add(-1)
			if err := b.run(t.Context(), n, most); err != nil {
				t.Error(err)
			}
		})
	}
	good, value := n.Client(func(o *redis.Options) { o.MaxRetries = -1 }), strings.Repeat("g", 2<<20)
	began, slowest := time.Now(), time.Duration(0)
	for last := false; !last; {
		last = running.Load() == 0
		sent := time.Now()
		if got, err := good.Echo(t.Context(), value).Result(); got != value {
			t.Fatalf("with %d bad clients (%s), a good one got %v", len(clients), clients[0].name, err)
		}
		slowest = max(slowest, time.Since(sent))
	}
	t.Logf("%d clients (%s): gone after %v, slowest good request %v", len(clients), clients[0].name, time.Since(began), slowest)
}

// TestSmallContainerSurvivesBadClients sends an empty and a full node endless requests, and requests whose replies
// nobody reads: from one client, from eight alike, and of all kinds at once.
func TestSmallContainerSurvivesBadClients(t *testing.T) {
	testenv.SoakOnly(t, "it fills a node")
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, "nodes"), func(t *testing.T) { surviveBadClients(t, nodes) })
	}
}

func surviveBadClients(t *testing.T, nodes int) {
	const limitMB = 256
	c, chunk := startInContainers(t, nodes, limitMB), strings.Repeat("x", 10_000)
	kinds := []badClient{
		{"endless request", "*1000000\r\n$5\r\nRPUSH\r\n", "$10000\r\n" + chunk + "\r\n"},
		{"unread replies", "", "ECHO " + chunk + "\r\n"},
		{"endless transaction", "MULTI\r\n", "ECHO " + chunk + "\r\n"},
		{"huge argument", "*2\r\n$4\r\nECHO\r\n$200000000\r\n", chunk},
		valueNearMaxMemory("k"),
		{"huge value", "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$200000000\r\n", chunk},
		{"impossible value", "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$500000000\r\n", chunk},
	}
	n := c.Nodes[0]
	for _, full := range []bool{false, true} {
		run := func(t *testing.T, clients ...badClient) {
			if keys := n.Client().DBSize(t.Context()).Val(); full && keys < 1000 { // a huge value evicts keys
				t.Logf("filling the cluster, which has %d keys", keys)
				overfill(t, c, 100_000, 1)
			}
			runBadClients(t, n, 2*limitMB<<20, clients...)
		}
		for _, b := range kinds {
			t.Run(b.name, func(t *testing.T) {
				run(t, b)
				run(t, slices.Repeat([]badClient{b}, 8)...)
			})
		}
		t.Run("mixed", func(t *testing.T) { run(t, slices.Concat(kinds, kinds)...) })
	}
	checkSurvival(t, c)
	n.waitLog("its buffers do not fit into the node's free memory")
}

func checkSurvival(t *testing.T, c *Cluster) {
	t.Helper()
	for i, n := range c.Nodes {
		if !n.running() {
			t.Fatalf("node %d was killed", i)
		}
	}
}

// valueNearMaxMemory sets a value that fits into a container of 256 MB only once.
func valueNearMaxMemory(key string) badClient {
	first := fmt.Sprintf("*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$120000000\r\n", len(key), key)
	return badClient{"value near maxmemory", first, strings.Repeat("x", 10_000)}
}

// TestSmallContainerSurvivesCompetingValues sends large values through a node in each role that it can have for their
// key. In TestSmallContainerSurvivesBadClients, that role depends on the random node IDs.
func TestSmallContainerSurvivesCompetingValues(t *testing.T) {
	testenv.SoakOnly(t, "it sends gigabytes")
	const limitMB, key = 256, "k"
	for _, role := range []string{"primary", "replica", "neither"} {
		t.Run(role, func(t *testing.T) {
			c, b := startInContainers(t, 3, limitMB), valueNearMaxMemory(key)
			c.WaitBalanced()
			n := map[string]*Node{"primary": nodeOfKey(t, c, key), "replica": replicaOf(t, c, key), "neither": c.nodeWithout(key)}[role]
			for _, clients := range []int{1, 8} {
				runBadClients(t, n, 2*limitMB<<20, slices.Repeat([]badClient{b}, clients)...)
			}
			c.WaitHealthy()
			checkSurvival(t, c)
		})
	}
}

// TestSmallContainerServesLargeRequests checks that one client may use the memory that an empty node has free.
func TestSmallContainerServesLargeRequests(t *testing.T) {
	testenv.SoakOnly(t, "it sends hundreds of megabytes")
	n, ctx := startInContainers(t, 1, 256).Nodes[0], t.Context()
	client := n.Client(func(o *redis.Options) { o.MaxRetries, o.ReadTimeout, o.WriteTimeout = -1, time.Minute, time.Minute })
	value := strings.Repeat("x", 120<<20)
	if got, err := client.Echo(ctx, value[:60<<20]).Result(); got != value[:60<<20] {
		t.Fatalf("ECHO of 60 MB: %v", err)
	}
	pipe := client.Pipeline()
	for range 5000 {
		pipe.Echo(ctx, value[:10_000])
	}
	if _, err := pipe.Exec(ctx); err != nil {
		t.Fatalf("a pipeline of 50 MB that is sent before any reply is read: %v", err)
	}
	if err := client.Set(ctx, "k", value, 0).Err(); err != nil {
		t.Fatalf("SET of 120 MB: %v", err)
	}
	if got, err := client.Get(ctx, "k").Result(); got != value {
		t.Fatalf("GET of 120 MB: %v", err)
	}
}
