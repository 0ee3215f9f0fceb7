package routing

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/pipeload"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
)

const (
	zoneRTT = time.Millisecond
	// burstTime is long enough for a pipeline to build a backlog, and to send some batches.
	burstTime = 30 * zoneRTT
)

// pipelineFault strikes node a, or its link to b. It calls burst before each step, so that pipelines are in flight.
type pipelineFault struct {
	name   string
	class  pipeload.Faults
	inject func(c *boottest.Cluster, a, b *boottest.Node, burst func())
}

var pipelineFaults = []pipelineFault{
	{"none", pipeload.NoFaults, func(_ *boottest.Cluster, _, _ *boottest.Node, burst func()) {
		for range 3 {
			burst()
			boottest.Pause(burstTime)
		}
	}},
	{"stall", pipeload.NoFaults, func(c *boottest.Cluster, _, _ *boottest.Node, burst func()) {
		for range testenv.Iterations(40, 10) { // too short for any timeout, but the other links overtake this one
			a, b := randomPair(c)
			c.Links.Cut(a, b, burstTime/2)
			burst()
		}
	}},
	{"reset", pipeload.AnyFaults, func(c *boottest.Cluster, a, b *boottest.Node, burst func()) {
		for range testenv.Iterations(12, 3) {
			burst()
			c.Links.Cut(b, a, 3*zoneRTT) // requests run, and their replies are lost
			boottest.Pause(c.UpTo(3 * zoneRTT))
			c.Links.Reset(a, b)
			a, b = b, a
			boottest.Pause(c.UpTo(10 * burstTime))
		}
	}},
	{"handover", pipeload.GracefulFaults, func(_ *boottest.Cluster, a, _ *boottest.Node, burst func()) {
		id := a.OwnStatus().ID
		burst()
		a.Do("CLUSTER HANDOVER " + id)
		burst()
	}},
	{"kill", pipeload.AnyFaults, func(c *boottest.Cluster, a, b *boottest.Node, burst func()) {
		burst()
		c.Links.Cut(a, b, 5*zoneRTT) // b misses the last messages, which the other nodes get
		boottest.Pause(c.UpTo(5 * zoneRTT))
		a.Mute(true)
		c.Links.Reset(a, b)
		c.Links.Reset(b, a)
		boottest.CutPower(a)
		boottest.Pause(randomOutage(c))
		burst()
		a.Start()
	}},
	{"shutdown", pipeload.GracefulFaults, func(_ *boottest.Cluster, a, _ *boottest.Node, burst func()) {
		burst()
		a.Signal()
		for i := 0; i < 10 && !a.HasExited(); i++ {
			burst()
		}
		a.ShutDown()
		a.Start()
	}},
	{"cut", pipeload.AnyFaults, func(c *boottest.Cluster, a, b *boottest.Node, burst func()) {
		lasts := randomOutage(c)
		burst()
		c.Links.Cut(a, b, lasts)
		if c.Rand.IntN(2) == 0 {
			c.Links.Cut(b, a, lasts)
		}
		boottest.Pause(lasts)
		burst()
	}},
	{"partition", pipeload.AnyFaults, func(c *boottest.Cluster, a, _ *boottest.Node, burst func()) {
		lasts, directions := randomOutage(c), c.Rand.IntN(3)
		burst()
		for _, b := range c.Others(a) {
			if directions != 0 {
				c.Links.Cut(a, b, lasts)
			}
			if directions != 1 {
				c.Links.Cut(b, a, lasts)
			}
		}
		boottest.Pause(lasts)
		burst()
	}},
	{"drain", pipeload.GracefulFaults, func(c *boottest.Cluster, a, _ *boottest.Node, burst func()) {
		id := a.OwnStatus().ID
		burst()
		a.Do("CLUSTER DRAIN " + id)
		burst()
		boottest.Pause(randomOutage(c))
		c.Await("the end of the drain", func() bool { return a.Do("CLUSTER UNDRAIN " + id)[0] != '-' })
		a.Do("CLUSTER REBALANCE START")
		burst()
	}},
}

// quickFaults also run outside `make soak`. A shutdown includes slot moves.
var quickFaults = []string{"stall", "reset", "kill", "shutdown", "cut"}

func randomPair(c *boottest.Cluster) (a, b *boottest.Node) {
	order := c.Rand.Perm(len(c.Nodes))
	return c.Nodes[order[0]], c.Nodes[order[1]]
}

// randomOutage returns a time that may be unnoticed, about one lease, or beyond the deadline of a request.
func randomOutage(c *boottest.Cluster) time.Duration {
	return c.UpTo([]time.Duration{300 * time.Millisecond, 2 * time.Second, 8 * time.Second}[c.Rand.IntN(testenv.Iterations(3, 2))])
}

// TestVirtualPipelinesUnderFaults runs deep pipelines on links with latency, and injects each kind of fault. Each fault
// has a history of its own. RINGCACHE_FAULTS_FOR adds clusters, whose settings depend on the seed.
func TestVirtualPipelinesUnderFaults(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	for seed := range testenv.Seeds(t, testenv.Iterations(12, 1)) {
		nodes, set := 3, boottest.Settings{"appendonly": "no"}
		switch seed % 6 {
		case 1:
			set["strict-order"] = "yes"
		case 2:
			nodes, set["replicas"] = 4, "2"
		case 3:
			set["appendonly"], set["appendfsync"] = "yes", "always"
		case 4:
			nodes, set["threads"] = 5, "2"
		case 5:
			set["appendonly"], set["appendfsync"], set["replicas"] = "yes", "always", "0"
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Setenv("RINGCACHE_SEED", strconv.FormatUint(seed, 10))
			boottest.RunWithRTT(t, zoneRTT, nodes, set, func(c *boottest.Cluster) {
				for _, fault := range pipelineFaults {
					if !testenv.Soak() && !slices.Contains(quickFaults, fault.name) {
						continue
					}
					if runPipelines(c, fault); c.T.Failed() {
						return
					}
				}
			})
		})
	}
}

func runPipelines(c *boottest.Cluster, fault pipelineFault) {
	c.SpreadSlots()
	a, b := randomPair(c)
	c.Logf("FAULT %s of %s, with %s", fault.name, a.Addr, b.Addr)
	load := pipeload.Start(c.T, pipeload.Options{
		Nodes: len(c.Nodes), Dial: c.DialNode, Prefix: fault.name, Seed: c.Rand.Uint64(), Faults: fault.class,
		Depth: testenv.Iterations(100<<c.Rand.IntN(3), 80), Pause: 2 * time.Second,
	})
	defer load.Close()
	fault.inject(c, a, b, func() {
		load.Burst(burstTime)
		boottest.Pause(c.UpTo(burstTime))
	})
	boottest.Pause(burstTime)
	load.Stop()
	c.AwaitHealthy()
	load.Check()
	if fault.class == pipeload.NoFaults {
		wantBatches(c)
	}
}

// wantBatches checks that the test has reached the code that it is about.
func wantBatches(c *boottest.Cluster) {
	c.T.Helper()
	for _, n := range c.Nodes {
		_, count, _ := strings.Cut(n.Do("INFO stats"), "pipeline_batched_commands:")
		if count != "" && count[0] != '0' {
			return
		}
	}
	c.T.Error("no command ran in a batch")
}

// TestVirtualPipelineEqualsSerial compares random pipelines with the same requests sent one by one.
func TestVirtualPipelineEqualsSerial(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	all := testenv.Seeds(t, testenv.Iterations(500, 8))
	seeds := make(chan uint64) // from outside virtual time, in which RINGCACHE_FAULTS_FOR would pass too soon
	var feeding sync.WaitGroup
	t.Cleanup(feeding.Wait) // the iterator uses t, so it must end with the test, even one that is skipped
	feeding.Go(func() {
		defer close(seeds)
		for seed := range all {
			select {
			case seeds <- seed:
			case <-t.Context().Done():
				return
			}
		}
	})
	boottest.RunWithRTT(t, zoneRTT, 3, boottest.Settings{"appendonly": "no"}, func(c *boottest.Cluster) {
		for seed := range seeds {
			nc, err := c.DialNode(int(seed % 3))
			c.Must(err)
			pipeload.CompareWithSerial(c.T, nc, seed, testenv.Iterations(400, 150))
			nc.Close()
		}
		wantBatches(c)
	})
}
