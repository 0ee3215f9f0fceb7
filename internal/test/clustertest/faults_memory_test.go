package clustertest

import (
	"context"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

var (
	// rolling restarts all nodes gracefully, each as soon as the previous one answers PING.
	rolling = fault{name: "rolling restart", affectsAll: true, begin: func(f *faultHarness, _ *Node) {
		for _, n := range f.c.Nodes {
			n.Stop()
			n.Start()
			Eventually(f.t, readyTimeout, "an answer to PING", func() bool { return n.Client().Ping(context.Background()).Err() == nil })
		}
	}, end: func(*faultHarness, *Node) {}}

	// handover hands off all of a node's primary slots.
	handover = fault{name: "handover", transparent: true, begin: func(f *faultHarness, n *Node) {
		cl := f.others(n)[0].Client()
		Eventually(f.t, readyTimeout, "a handover", func() bool {
			id, err := n.Client().Do(context.Background(), "CLUSTER", "MYID").Text()
			return err == nil && cl.Do(context.Background(), "CLUSTER", "HANDOVER", id).Err() == nil
		})
	}, end: func(*faultHarness, *Node) {}}
)

// TestFaultFullMemory injects handoffs, crashes and restarts while all nodes are evicting.
func TestFaultFullMemory(t *testing.T) {
	parallel(t)
	seed := testenv.Seed(t)
	f := startHarnessWith(t, Options{Args: []string{"--maxmemory", fullMemory, "--maxmemory-policy", fullPolicy}}, false, seed)
	f.allowOOM, f.workloads = true, []workload{memoryWorkload}
	f.schedule([]*fault{&handover, &handover, &kill, &restart}, seed, randomDuration)
}
