package clustertest

import (
	"context"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// On a busy machine a repair takes minutes, and a node with slow links can be degraded for as long.
const rehearsalPatience = 10 * time.Minute

// shareTolerance is how far a node's primaries, and all its copies, may be from its share in a healed cluster.
const shareTolerance = 0.1

// waitHealed waits until the status says healthy, and the nodes, which have equal weights, hold their shares.
func (c *Cluster) waitHealed() {
	c.t.Helper()
	began := time.Now()
	st := c.waitAll(c.Nodes, "the cluster to become healthy and balanced by itself", func(st *Status) bool {
		return st.Health.State == "healthy" && isHealthy(st, len(c.Nodes)) &&
			isEven(st, func(m NodeStatus) int { return m.PrimarySlots }) &&
			isEven(st, func(m NodeStatus) int { return m.PrimarySlots + m.ReplicaSlots })
	})
	var shares []string
	for _, m := range st.Nodes {
		shares = append(shares, fmt.Sprint(m.PrimarySlots, "+", m.ReplicaSlots))
	}
	c.t.Logf("healthy and balanced after %v; primaries+replicas: %v", time.Since(began).Round(time.Second), shares)
}

func isEven(st *Status, count func(NodeStatus) int) bool {
	total := 0
	for _, m := range st.Nodes {
		total += count(m)
	}
	share := float64(total) / float64(len(st.Nodes))
	atRest := total%16384 == 0 // a replica that is moving has two copies
	return atRest && !slices.ContainsFunc(st.Nodes, func(m NodeStatus) bool { return math.Abs(float64(count(m))-share) > shareTolerance*share })
}

// TestRollingRestartsEndBalanced restarts all nodes in turn, 20 times, with random downtimes. Like `cachectl wait`, it
// waits for replicas between two nodes, but not for balance. No key may be lost, and no rebalance is requested.
func TestRollingRestartsEndBalanced(t *testing.T) {
	testenv.SoakOnly(t, "it takes ten minutes")
	const rounds, longestDowntime, keys = 20, 8 * time.Second, 100_000 // nearly every slot has a key
	c, rng, ctx := Start(t, faultOptions(Options{})), testenv.Rand(t), context.Background()
	c.patience = rehearsalPatience
	pipe := c.Nodes[0].Client().Pipeline()
	for i := range keys {
		pipe.Set(ctx, fmt.Sprint("key:", i), i, 0)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		t.Fatal(err)
	}
	for round := range rounds {
		for _, n := range c.Nodes {
			n.Stop()
			pauseFor(ctx, time.Duration(rng.Int64N(int64(longestDowntime))))
			n.Start()
			c.waitAll(c.Nodes, "the restarted node's replicas", func(st *Status) bool { return hasProcess(st, n) && isHealthy(st, len(c.Nodes)) })
		}
		t.Logf("rolling restart %d is done", round+1)
	}
	c.waitHealed()
	if got, err := c.Nodes[0].Client().DBSize(ctx).Result(); got != keys {
		t.Errorf("%d of %d keys are left: %v", got, keys, err)
	}
}
