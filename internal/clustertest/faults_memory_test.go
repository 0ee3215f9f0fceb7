package clustertest

import (
	"context"
	"testing"

	"github.com/ringcache/ringcache/internal/testenv"
)

var (
	// rolling restarts all nodes gracefully, each as soon as the previous one answers PING.
	rolling = fault{name: "rolling restart", everybody: true, begin: func(f *faulty, _ *Node) {
		for _, n := range f.c.Nodes {
			n.Stop()
			n.Start()
			Eventually(f.t, readyTimeout, "an answer to PING", func() bool { return n.Client().Ping(context.Background()).Err() == nil })
		}
	}, end: func(*faulty, *Node) {}}

	// handover hands off all of a node's primary slots.
	handover = fault{name: "handover", unnoticed: true, begin: func(f *faulty, n *Node) {
		cl := f.others(n)[0].Client()
		Eventually(f.t, readyTimeout, "a handover", func() bool {
			id, err := n.Client().Do(context.Background(), "CLUSTER", "MYID").Text()
			return err == nil && cl.Do(context.Background(), "CLUSTER", "HANDOVER", id).Err() == nil
		})
	}, end: func(*faulty, *Node) {}}
)

// TestFaultFullMemory injects handoffs, crashes and restarts while all nodes are evicting.
func TestFaultFullMemory(t *testing.T) {
	inCheck(t)
	plainly(t)
	beside(t)
	seed := testenv.Seed(t)
	f := startFaultyWith(t, Options{Args: []string{"--maxmemory", fullMemory, "--maxmemory-policy", fullPolicy}}, false, seed)
	f.full, f.duties = true, []duty{memoryDuty}
	f.schedule([]*fault{&handover, &handover, &kill, &restart}, seed, randomLasting)
}
