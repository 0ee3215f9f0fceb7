package persistence

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/pipeload"
	"github.com/ringcache/ringcache/internal/test/testenv"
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
	inject func(c *cluster, a, b *node, burst func())
}

var pipelineFaults = []pipelineFault{
	{"none", pipeload.NoFaults, func(_ *cluster, _, _ *node, burst func()) {
		for range 3 {
			burst()
			pause(burstTime)
		}
	}},
	{"stall", pipeload.NoFaults, func(c *cluster, _, _ *node, burst func()) {
		for range testenv.Iterations(40, 10) { // too short for any timeout, but the other links overtake this one
			a, b := c.randomPair()
			c.links.cut(a, b, burstTime/2)
			burst()
		}
	}},
	{"reset", pipeload.AnyFaults, func(c *cluster, a, b *node, burst func()) {
		for range testenv.Iterations(12, 3) {
			burst()
			c.links.cut(b, a, 3*zoneRTT) // requests run, and their replies are lost
			pause(c.upTo(3 * zoneRTT))
			c.links.reset(a, b)
			a, b = b, a
			pause(c.upTo(10 * burstTime))
		}
	}},
	{"handover", pipeload.GracefulFaults, func(_ *cluster, a, _ *node, burst func()) {
		id := a.ownStatus().ID
		burst()
		a.do("CLUSTER HANDOVER " + id)
		burst()
	}},
	{"kill", pipeload.AnyFaults, func(c *cluster, a, b *node, burst func()) {
		burst()
		c.links.cut(a, b, 5*zoneRTT) // b misses the last messages, which the other nodes get
		pause(c.upTo(5 * zoneRTT))
		a.nic.down.Store(true)
		c.links.reset(a, b)
		c.links.reset(b, a)
		cutPower(a)
		pause(c.outage())
		burst()
		a.start()
	}},
	{"shutdown", pipeload.GracefulFaults, func(_ *cluster, a, _ *node, burst func()) {
		burst()
		a.stop()
		for i := 0; i < 10 && len(a.done) == 0; i++ {
			burst()
		}
		a.shutDown()
		a.start()
	}},
	{"cut", pipeload.AnyFaults, func(c *cluster, a, b *node, burst func()) {
		lasts := c.outage()
		burst()
		c.links.cut(a, b, lasts)
		if c.rng.IntN(2) == 0 {
			c.links.cut(b, a, lasts)
		}
		pause(lasts)
		burst()
	}},
	{"partition", pipeload.AnyFaults, func(c *cluster, a, _ *node, burst func()) {
		lasts, directions := c.outage(), c.rng.IntN(3)
		burst()
		for _, b := range c.others(a) {
			if directions != 0 {
				c.links.cut(a, b, lasts)
			}
			if directions != 1 {
				c.links.cut(b, a, lasts)
			}
		}
		pause(lasts)
		burst()
	}},
	{"drain", pipeload.GracefulFaults, func(c *cluster, a, _ *node, burst func()) {
		id := a.ownStatus().ID
		burst()
		a.do("CLUSTER DRAIN " + id)
		burst()
		pause(c.outage())
		c.await("the end of the drain", func() bool { return a.do("CLUSTER UNDRAIN " + id)[0] != '-' })
		a.do("CLUSTER REBALANCE START")
		burst()
	}},
}

// quickFaults also run outside `make soak`. A shutdown includes slot moves.
var quickFaults = []string{"stall", "reset", "kill", "shutdown", "cut"}

func (c *cluster) upTo(d time.Duration) time.Duration { return time.Duration(c.rng.Int64N(int64(d))) }

func (c *cluster) randomPair() (a, b *node) {
	order := c.rng.Perm(len(c.nodes))
	return c.nodes[order[0]], c.nodes[order[1]]
}

// outage returns a time that may be unnoticed, about one lease, or beyond the deadline of a request.
func (c *cluster) outage() time.Duration {
	return c.upTo([]time.Duration{300 * time.Millisecond, 2 * time.Second, 8 * time.Second}[c.rng.IntN(testenv.Iterations(3, 2))])
}

// TestVirtualPipelinesUnderFaults runs deep pipelines on links with latency, and injects each kind of fault. Each fault
// has a history of its own. RINGCACHE_FAULTS_FOR adds clusters, whose settings depend on the seed.
func TestVirtualPipelinesUnderFaults(t *testing.T) {
	checkOnly(t)
	for seed := range testenv.Seeds(t, testenv.Iterations(12, 1)) {
		nodes, set := 3, settings{"appendonly": "no"}
		switch seed % 6 {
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
			runWithRTT(t, zoneRTT, nodes, set, func(c *cluster) {
				for _, fault := range pipelineFaults {
					if !testenv.Soak() && !slices.Contains(quickFaults, fault.name) {
						continue
					}
					if c.runPipelines(fault); c.t.Failed() {
						return
					}
				}
			})
		})
	}
}

func (c *cluster) runPipelines(fault pipelineFault) {
	c.spreadSlots()
	a, b := c.randomPair()
	fmt.Fprintf(&c.log, "time=%s FAULT %s of %s, with %s\n", time.Now().Format(time.RFC3339Nano), fault.name, a.addr, b.addr)
	load := pipeload.Start(c.t, pipeload.Options{
		Nodes: len(c.nodes), Dial: c.dialNode, Prefix: fault.name, Seed: c.rng.Uint64(), Faults: fault.class,
		Depth: testenv.Iterations(100<<c.rng.IntN(3), 80), Pause: 2 * time.Second,
	})
	defer load.Close()
	fault.inject(c, a, b, func() {
		load.Burst(burstTime)
		pause(c.upTo(burstTime))
	})
	pause(burstTime)
	load.Stop()
	c.awaitHealthy()
	load.Check()
	if fault.class == pipeload.NoFaults {
		c.wantBatches()
	}
}

func (c *cluster) dialNode(i int) (net.Conn, error) {
	return c.net.Dial(context.Background(), c.nodes[i].addr)
}

// spreadSlots waits until each node is the primary of many slots, and the map has stopped changing.
func (c *cluster) spreadSlots() {
	n := c.nodes[0]
	c.await("slots on all nodes", func() bool {
		c.awaitHealthy()
		before := n.status()
		if slices.ContainsFunc(before.Nodes, func(s client.NodeStatus) bool { return s.PrimarySlots < 2000 }) {
			n.do("CLUSTER REBALANCE START")
			pause(time.Second)
			return false
		}
		pause(2 * time.Second) // a short fault may be noticed after its end
		return n.status().Epoch == before.Epoch
	})
}

// wantBatches checks that the test has reached the code that it is about.
func (c *cluster) wantBatches() {
	c.t.Helper()
	for _, n := range c.nodes {
		_, count, _ := strings.Cut(n.do("INFO stats"), "pipeline_batched_commands:")
		if count != "" && count[0] != '0' {
			return
		}
	}
	c.t.Error("no command ran in a batch")
}

// TestVirtualPipelineEqualsSerial compares random pipelines with the same requests sent one by one.
func TestVirtualPipelineEqualsSerial(t *testing.T) {
	checkOnly(t)
	all := testenv.Seeds(t, testenv.Iterations(500, 8))
	seeds := make(chan uint64) // from outside virtual time, in which RINGCACHE_FAULTS_FOR would pass too soon
	go func() {
		defer close(seeds)
		for seed := range all {
			select {
			case seeds <- seed:
			case <-t.Context().Done():
				return
			}
		}
	}()
	runWithRTT(t, zoneRTT, 3, settings{"appendonly": "no"}, func(c *cluster) {
		for seed := range seeds {
			nc, err := c.dialNode(int(seed % 3))
			c.must(err)
			pipeload.CompareWithSerial(c.t, nc, seed, testenv.Iterations(400, 150))
			nc.Close()
		}
		c.wantBatches()
	})
}
