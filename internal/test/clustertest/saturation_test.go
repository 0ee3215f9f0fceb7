package clustertest

import (
	"context"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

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

// Clients that saturate the CPUs must not make links look bad. RINGCACHE_FAULTS_FOR sets the duration.
func TestSaturationDrainsNoNode(t *testing.T) {
	longRunOnly(t, "it takes all CPUs for ten minutes")
	if testenv.Race {
		t.Skip("the race detector makes the nodes slow")
	}
	bench := testenv.Tool(t, "redis-benchmark")
	c := Start(t, Options{Args: []string{"--node-timeout", defaultNodeTimeout}})
	ended := make(chan error, len(c.Nodes))
	for _, n := range c.Nodes {
		cmd := testenv.CommandContext(t.Context(), bench, "-p", strconv.Itoa(n.Port), "-t", "set,get", "-n", "1000000", "-c", "50", "-P", "100", "-r", "100000", "-l")
		go func() { ended <- cmd.Run() }()
	}
	for over := time.After(testenv.Duration(t, 10*time.Minute)); ; {
		select {
		case <-over:
			return
		case err := <-ended:
			t.Fatalf("redis-benchmark ended early: %v", err)
		case <-time.After(time.Second): // a node stays degraded for at least ten node timeouts
		}
		for _, m := range c.WaitStatus(c.Nodes[0], "a leader", func(st *Status) bool { return st.Leader != "" }).Nodes {
			if m.Degraded {
				t.Fatalf("%s is degraded", m.Addr)
			}
		}
	}
}
