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
)

// stopKeys is how many keys a cluster has whose nodes are stopped: some in most slots of any node.
const stopKeys = 20_000

// fillKeys writes stopKeys keys through n.
func fillKeys(t *testing.T, n *Node) {
	t.Helper()
	cl := n.Client()
	for first := 0; first < stopKeys; first += 1000 {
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

// checkKeys reads them through n.
func checkKeys(t *testing.T, n *Node) {
	t.Helper()
	cl := n.Client()
	lost := 0
	for first := 0; first < stopKeys; first += 1000 {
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
		t.Fatalf("%d of %d keys are lost", lost, stopKeys)
	}
}

// TestRollingRestart: each node is told to stop, and is started again. The next one is told to stop as soon as that one
// answers PING, although it has no copies yet. No data may be lost, even if slots have no copies.
func TestRollingRestart(t *testing.T) {
	inCheck(t)
	beside(t)
	plainly(t)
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

// TestTwoStopAtOnce: two of three nodes are told to stop at the same time. The third one gets all data, including what
// only those two have. When it is told to stop too, no node can take its data, and it does not wait.
func TestTwoStopAtOnce(t *testing.T) {
	inCheck(t)
	beside(t)
	plainly(t)
	c := Start(t, Options{})
	c.WaitWhole()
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
	c.WaitWhole()
	c.StopAll()
	if !slices.ContainsFunc(c.Nodes, func(n *Node) bool { return strings.Contains(n.Log(), "nobody is there to take over the data") }) {
		t.Error("no node says why it ends with data")
	}
}

// TestRestartWithoutALook: the second of two nodes is told to stop while the first one is starting again and does not
// listen yet. The second one waits, and its data is not lost.
func TestRestartWithoutALook(t *testing.T) {
	inCheck(t)
	beside(t)
	plainly(t)
	c := Start(t, Options{Nodes: 2})
	c.WaitWhole()
	fillKeys(t, c.Nodes[0])
	c.Nodes[1].Stop()
	c.Nodes[0].Signal(syscall.SIGTERM)
	c.Nodes[1].Start()
	c.Nodes[0].awaitStop()
	c.Nodes[0].Start()
	checkKeys(t, c.Nodes[1])
}
