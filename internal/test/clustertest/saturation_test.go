package clustertest

import (
	"context"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Saturated event loops must not starve leases, Raft or gossip: no lease is lost, and leader and map stay the same.
func TestSteadyUnderLoad(t *testing.T) {
	longRunOnly(t, "a busy machine costs nodes their leases, too")
	if testenv.Race {
		t.Skip("the race detector makes the loops ten times slower, which is not what is measured")
	}
	bench := testenv.Tool(t, "redis-benchmark")
	c := Start(t, Options{Args: []string{"--node-timeout", defaultNodeTimeout}})
	ctx := context.Background()
	before := c.WaitBalanced() // the map is stable from here on
	var runs []*exec.Cmd
	for _, n := range c.Nodes {
		cmd := testenv.Command(bench, "-p", strconv.Itoa(n.Port), "-t", "set,get", "-n", "1000000", "-c", "50", "-P", "100", "-r", "100000", "--csv")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		runs = append(runs, cmd)
	}
	for _, cmd := range runs {
		if err := cmd.Wait(); err != nil {
			t.Errorf("redis-benchmark: %v", err)
		}
	}
	for i, n := range c.Nodes {
		info := n.Client().Info(ctx, "ringcache").Val()
		if !strings.Contains(info, "\nleases_lost:0\r\n") {
			t.Errorf("node %d lost a lease under load:\n%s", i, info)
		}
	}
	after, err := c.Nodes[1].Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if after.Leader != before.Leader || after.Epoch != before.Epoch {
		t.Errorf("leader %s at epoch %d before, %s at %d after", before.Leader, before.Epoch, after.Leader, after.Epoch)
	}
}
