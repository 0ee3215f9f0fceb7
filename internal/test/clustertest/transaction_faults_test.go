package clustertest

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestAtomicityUnderFaults checks the atomicity of cross-slot transactions, scripts and commands under random faults,
// some during a rebalance. Every node acts as coordinator, participant and replica. RINGCACHE_FAULTS_FOR sets the
// duration, and the seed also selects the node options.
func TestAtomicityUnderFaults(t *testing.T) {
	if testenv.Duration(t, 0) == 0 {
		longRunOnly(t, "nodes die under the same workloads in TestTransfers")
	}
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	faults := []*fault{&kill, &kill, &stop, &restart, &handover, duringRebalance(&kill, rng), duringRebalance(&stop, rng)}
	partitions := canPartition(t)
	if partitions {
		faults = append(faults, &isolate, &dropOutgoing, &dropIncoming, duringRebalance(&isolate, rng))
	}
	opt := Options{Nodes: 4}
	if seed%3 == 0 { // gives a dead node's slots several possible successors
		opt.Args = []string{"--replicas", "2"}
	}
	workloads := append(transactionWorkloads(), announceWorkload, loopsWorkload, scriptGroupsWorkload, deepPipelinesWorkload)
	if seed%2 == 0 { // contended keys stay on different primaries
		opt.Args = append(opt.Args, "--auto-colocate", "no")
	}
	if seed%4 < 2 {
		opt.Args, workloads = append(opt.Args, "--atomic-multikey", "yes"), append(workloads, multiKeyWorkload)
	}
	if testenv.Race { // loopScript takes ten times as long, and BUSY would be the correct reply to other clients
		opt.Args = append(opt.Args, "--busy-reply-threshold", "50000")
	}
	f := startHarnessWith(t, opt, partitions, seed)
	f.busy, f.workloads = true, workloads
	f.addLatency()
	f.schedule(faults, seed, randomDuration)
}

// transactionWorkloads returns the cross-slot workloads whose invariants hold since 0.2.0. The first is spreadWorkload.
func transactionWorkloads() []workload {
	return []workload{spreadWorkload, bankWorkload, movesWorkload, historyWorkload, pairsWorkload, contendedWorkload, pipelinesWorkload}
}

// duringRebalance wraps a fault so that it strikes while another node drains. That node gets its slots back afterwards.
func duringRebalance(what *fault, rng *rand.Rand) *fault {
	var drained *Node
	order := func(f *faultHarness, name string) {
		ctx, cl := context.Background(), drained.Client()
		defer cl.Close()
		Eventually(f.t, readyTimeout, name, func() bool {
			id, err := cl.Do(ctx, "CLUSTER", "MYID").Text()
			return err == nil && cl.Do(ctx, "CLUSTER", name, id).Err() == nil
		})
	}
	return &fault{
		name: what.name + " during a rebalance", partition: what.partition,
		begin: func(f *faultHarness, n *Node) {
			others := f.others(n)
			drained = others[rng.IntN(len(others))]
			order(f, "DRAIN")
			time.Sleep(time.Duration(rng.Int64N(int64(briefOutage))))
			what.begin(f, n)
		},
		end: func(f *faultHarness, n *Node) {
			what.end(f, n)
			order(f, "UNDRAIN")
			rebalanceEventually(f.t, drained)
		},
	}
}

// rebalanceEventually retries a rebalance, which is refused while a node is down or another rebalance runs.
func rebalanceEventually(t *testing.T, n *Node) {
	t.Helper()
	Eventually(t, readyTimeout, "a rebalance", func() bool {
		_, err := cachectl(t, n, "rebalance", "--wait")
		return err == nil
	})
}
