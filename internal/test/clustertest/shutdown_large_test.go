package clustertest

import (
	"context"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestLargeNodesHandOffUnderLoad stops nodes of 2 GB under 50 pipelining clients, each as soon as the previous one
// answers PING. A handoff may outlast --shutdown-timeout, and must lose no key.
func TestLargeNodesHandOffUnderLoad(t *testing.T) {
	testenv.SoakOnly(t, "it takes minutes, and 10 GB of memory")
	const perNode = 2000 << 20
	for _, tc := range []struct{ replicas, restarts int }{{replicas: 1, restarts: 3}, {replicas: 0, restarts: 1}} {
		t.Run("replicas "+strconv.Itoa(tc.replicas), func(t *testing.T) {
			c := Start(t, Options{Args: []string{"--replicas", strconv.Itoa(tc.replicas)}})
			c.WaitBalanced()
			keys := perNode * len(c.Nodes) / (1 + tc.replicas) / absenceValue
			fillPages(t, c.Nodes[0], keys)
			stop := pipelineWrites(t, c.Nodes, 50)
			for _, n := range c.Nodes[:tc.restarts] {
				began := time.Now()
				n.Signal(syscall.SIGTERM)
				Eventually(t, time.Hour, "the node to exit", func() bool { return !n.running() })
				n.awaitStop()
				t.Logf("%s stopped in %v", n.Addr(), time.Since(began).Round(time.Second))
				n.Start()
				cl := n.Client()
				Eventually(t, readyTimeout, "PING to be answered", func() bool { return cl.Ping(t.Context()).Err() == nil })
			}
			stop()
			if found := countPages(t, c.Nodes[1], keys); found != keys {
				t.Errorf("%d of %d keys are lost", keys-found, keys)
			}
		})
	}
}

// pipelineWrites runs clients that send pipelines of small writes without a pause. They ignore errors, because their
// nodes restart.
func pipelineWrites(t *testing.T, nodes []*Node, clients int) (stop func()) {
	ctx, stops := context.Background(), make([]func(), clients)
	for id := range stops {
		cl, next := nodes[id%len(nodes)].Client(), id
		stops[id] = runEvery(t, time.Millisecond, func() {
			_, _ = cl.Pipelined(ctx, func(p redis.Pipeliner) error {
				for range 16 {
					next = (next + clients) % 100_000
					p.Set(ctx, "small:"+strconv.Itoa(next), next, 0)
				}
				return nil
			})
		})
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// countPages returns how many keys of fillPages exist.
func countPages(t *testing.T, n *Node, keys int) (found int) {
	t.Helper()
	const batch = 1000
	cl := n.Client()
	for first := 0; first < keys; first += batch {
		var names []string
		for i := first; i < min(first+batch, keys); i++ {
			names = append(names, "page:"+strconv.Itoa(i))
		}
		exist, err := cl.Exists(t.Context(), names...).Result()
		if err != nil {
			t.Fatal(err)
		}
		found += int(exist)
	}
	return found
}
