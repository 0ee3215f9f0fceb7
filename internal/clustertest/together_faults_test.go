package clustertest

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
)

// TestAllOrNothing has clients run transactions, scripts and commands with keys in several slots, while one node after the other is killed, stopped, restarted, cut off, or
// gives its slots away. Some of these troubles come in the middle of a rebalance. Each node is primary, home and replica of some transactions, and the leader is chosen often.
// RINGCACHE_FAULTS_FOR says for how long it runs.
func TestAllOrNothing(t *testing.T) {
	if testenv.Lasts(t, 0) == 0 {
		atLength(t, "nodes die under the same duties in TestSpreadTransfers")
	}
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	faults := []*fault{&kill, &kill, &stop, &restart, &handover, amidRebalance(&kill, rng), amidRebalance(&stop, rng)}
	partitions := canPartition(t)
	if partitions {
		faults = append(faults, &isolate, &mute, &deaf, amidRebalance(&isolate, rng))
	}
	opt := Options{Nodes: 4}
	if seed%3 == 0 { // then the slots of a dead node have a choice of heirs
		opt.Args = []string{"--replicas", "2"}
	}
	f := startFaultyWith(t, opt, partitions, seed)
	f.busy, f.duties = true, []duty{bankDuty, movesDuty, historyDuty, spreadDuty, pairsDuty}
	f.schedule(faults, seed, randomLasting)
}

// amidRebalance is a fault that comes while another node is drained. That node gets its share back afterwards.
func amidRebalance(what *fault, rng *rand.Rand) *fault {
	var drained *Node
	order := func(f *faulty, name string) {
		ctx, cl := context.Background(), drained.Client()
		Eventually(f.t, readyTimeout, name, func() bool {
			id, err := cl.Do(ctx, "CLUSTER", "MYID").Text()
			return err == nil && cl.Do(ctx, "CLUSTER", name, id).Err() == nil
		})
	}
	return &fault{
		name: what.name + " amid a rebalance", cut: what.cut,
		begin: func(f *faulty, n *Node) {
			others := f.others(n)
			drained = others[rng.IntN(len(others))]
			order(f, "DRAIN")
			time.Sleep(time.Duration(rng.Int64N(int64(shortAway))))
			what.begin(f, n)
		},
		end: func(f *faulty, n *Node) {
			what.end(f, n)
			order(f, "UNDRAIN")
			Eventually(f.t, readyTimeout, "a rebalance", func() bool {
				_, err := cachectl(f.t, drained, "rebalance", "--wait") // it is refused until the node is back, and while another one runs
				return err == nil
			})
		},
	}
}
