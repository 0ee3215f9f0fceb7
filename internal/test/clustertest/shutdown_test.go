package clustertest

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// stopKeys returns enough keys to populate thousands of slots, and in `make soak` most of them.
func stopKeys() int {
	if testenv.Soak() {
		return 20_000
	}
	return 4000
}

// fillKeys writes stopKeys keys through n.
func fillKeys(t *testing.T, n *Node) {
	t.Helper()
	cl := n.Client()
	for first := 0; first < stopKeys(); first += 1000 {
		if _, err := cl.Pipelined(context.Background(), func(p redis.Pipeliner) error {
			for i := first; i < first+1000; i++ {
				p.Set(context.Background(), "key:"+strconv.Itoa(i), i, 0)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// checkKeys verifies the keys of fillKeys through n.
func checkKeys(t *testing.T, n *Node) {
	t.Helper()
	cl := n.Client()
	lost := 0
	for first := 0; first < stopKeys(); first += 1000 {
		keys := make([]string, 1000)
		for i := range keys {
			keys[i] = "key:" + strconv.Itoa(first+i)
		}
		values, err := cl.MGet(context.Background(), keys...).Result()
		if err != nil {
			t.Fatal(err)
		}
		for i, v := range values {
			if v != strconv.Itoa(first+i) {
				lost++
			}
		}
	}
	if lost > 0 {
		t.Fatalf("%d of %d keys are lost", lost, stopKeys())
	}
}

// A graceful rolling restart loses no data, even without replicas, and even if each node is stopped as soon as the
// previous one answers PING.
func TestRollingRestart(t *testing.T) {
	parallel(t)
	for _, replicas := range []string{"0", "1"} {
		t.Run("replicas "+replicas, func(t *testing.T) {
			c := Start(t, Options{Args: []string{"--replicas", replicas}})
			fillKeys(t, c.Nodes[0])
			for _, n := range c.Nodes {
				n.Stop()
				n.Start()
				cl := n.Client()
				Eventually(t, readyTimeout, "PING to be answered", func() bool { return cl.Ping(context.Background()).Err() == nil })
			}
			checkKeys(t, c.Nodes[1])
		})
	}
}

// When two of three nodes shut down together, the third receives all data. When all shut down, none waits for a
// successor.
func TestTwoStopAtOnce(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	c.WaitHealthy()
	fillKeys(t, c.Nodes[0])
	var stops sync.WaitGroup
	for _, n := range c.Nodes[1:] {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range c.Nodes[1:] {
		stops.Go(n.awaitStop)
	}
	stops.Wait()
	for _, n := range c.Nodes[1:] {
		n.Start()
	}
	checkKeys(t, c.Nodes[2])
	c.WaitHealthy()
	c.StopAll()
	if !slices.ContainsFunc(c.Nodes, func(n *Node) bool { return strings.Contains(n.Log(), "no other node can take over the data") }) {
		t.Error("no node says why it ends with data")
	}
}

// One of two nodes shuts down while the other is restarting and not yet listening. It must wait, and lose no data.
func TestStopWhilePeerRestarts(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Nodes: 2})
	c.WaitHealthy()
	fillKeys(t, c.Nodes[0])
	c.Nodes[1].Stop()
	c.Nodes[0].Signal(syscall.SIGTERM)
	c.Nodes[1].Start()
	c.Nodes[0].awaitStop()
	c.Nodes[0].Start()
	checkKeys(t, c.Nodes[1])
}
