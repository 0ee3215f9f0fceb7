//go:build linux

package clustertest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A flapping node does not get its slots back immediately, and the leader logs that. No key is lost, and a restart ends
// the probation.
func TestFlappingNode(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	ctx := context.Background()
	st := c.WaitBalanced()
	flapping := c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return !statusOf(st, n).Leader })]
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n == flapping })
	client := others[0].Client()
	const keys = 2000
	pipe := client.Pipeline()
	for i := range keys {
		pipe.Set(ctx, strconv.Itoa(i), i, 0)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		t.Fatal(err)
	}
	has := func(st *Status) bool { return statusOf(st, flapping).PrimarySlots > 0 }
	timeout, _ := time.ParseDuration(FailoverTimeout)
	for outage := 1; outage <= 3; outage++ {
		flapping.Signal(syscall.SIGSTOP)
		c.WaitStatus(others[0], "the failover", func(st *Status) bool { return !has(st) && statusOf(st, flapping).State == "down" })
		flapping.Signal(syscall.SIGCONT)
		if outage > 1 {
			line := fmt.Sprintf("node=%s times=%d for=%v", flapping.Addr(), outage, 10*timeout<<(outage-2))
			Eventually(t, readyTimeout, "a line in the leader's log", func() bool { return strings.Contains(others[0].Log()+others[1].Log(), line) })
		}
		c.WaitStatus(others[0], "all replicas and, after the first outage, primary slots", func(st *Status) bool {
			if outage > 1 && has(st) {
				t.Fatalf("after %d outages the node has got slots back at once", outage)
			}
			return isHealthy(st, len(c.Nodes)) && (outage > 1 || has(st))
		})
	}
	flapping.Stop()
	flapping.Start()
	c.WaitStatus(others[0], "slots for the new process", has)
	if n, err := client.DBSize(ctx).Result(); n != keys {
		t.Errorf("%d of %d keys are left: %v", n, keys, err)
	}
}
