package clustertest

import (
	"net"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/pipeload"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// pipelineBurst is how long the clients of deepPipelinesWorkload do not pause when a fault begins.
const pipelineBurst = 100 * time.Millisecond

// deepPipelinesWorkload runs the pipelines of package pipeload, whose order is guaranteed since 0.3.0.
var deepPipelinesWorkload = workload{name: "deep", spread: true, start: func(w *workloadRun) func() {
	opt := pipeload.Options{
		Nodes: len(w.nodes), Prefix: w.key, Seed: w.seed, Depth: testenv.ShortUnderRace(80, 40), Pause: time.Second,
		Dial: func(i int) (net.Conn, error) {
			if w.nodes[i] == w.avoided.Load() {
				return nil, syscall.ECONNREFUSED
			}
			return net.DialTimeout("tcp", w.nodes[i].Addr(), replyTimeout)
		},
	}
	if measured() { // a pipeline is much more work than a request of the other workloads
		opt.Depth, opt.Pause = 300, max(100*time.Millisecond, 5*requestedPace(w.t))
	}
	load := pipeload.Start(w.t, opt)
	w.t.Cleanup(load.Close)
	w.running.Go(func() {
		select {
		case <-w.stop:
		case <-w.t.Context().Done():
		}
		load.Stop()
	})
	w.beforeFault = func() {
		load.Burst(pipelineBurst)
		<-time.After(pipelineBurst / 4)
	}
	return func() {
		load.Check()
		w.t.Logf("%s: the running nodes have batched %d commands", w.key, batchedCommands(w.t, w.nodes))
	}
}}

// batchedCommands returns how many commands the nodes have run in batches since they started.
func batchedCommands(t *testing.T, nodes []*Node) (sum int) {
	t.Helper()
	for _, n := range nodes {
		cl := n.Client()
		count, _ := strconv.Atoi(cl.InfoMap(t.Context(), "stats").Item("Stats", "pipeline_batched_commands"))
		sum += count
		cl.Close()
	}
	return sum
}

// awaitBatches waits until deepPipelinesWorkload, if it runs, has reached the code that it is about.
func (f *faultHarness) awaitBatches() {
	f.t.Helper()
	if slices.ContainsFunc(f.workloads, func(w workload) bool { return w.name == deepPipelinesWorkload.name }) {
		Eventually(f.t, readyTimeout, "a batch", func() bool { return batchedCommands(f.t, f.c.Nodes) > 0 })
	}
}

// alertWorkloads tells the workloads that a fault is about to begin.
func (f *faultHarness) alertWorkloads() {
	for _, w := range f.runs {
		if w.beforeFault != nil {
			w.beforeFault()
		}
	}
}

// addLatency gives all links the round-trip time that RINGCACHE_RTT sets, so that nodes batch more commands across
// slots. It is optional because this process then relays every packet: if it is short of CPU time, all links fail.
func (f *faultHarness) addLatency() {
	f.t.Helper()
	rtt := durationVariable(f.t, "RINGCACHE_RTT")
	if rtt == 0 {
		return
	}
	if f.net == nil {
		f.t.Fatal("RINGCACHE_RTT needs network namespaces")
	}
	f.net.RTT = rtt
	f.net.Heal()
}
