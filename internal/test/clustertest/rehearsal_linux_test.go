package clustertest

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	rehearsalForSoak = time.Hour
	rehearsalLoad    = 5 * time.Minute  // duration of each load, and so the age of the oldest connections
	rehearsalCalm    = 40 * time.Second // longest time between two faults

	// On a busy machine a repair takes minutes, and a node with slow links can be degraded for as long.
	rehearsalPatience = 10 * time.Minute
)

// TestRehearsal runs a full cache as in production: three nodes with memory limits and four event loops each serve
// hundreds of mixed clients, while nodes are killed, paused and restarted. No node may exceed its limit, no reply may
// be wrong, and the clients of healthy nodes that read at full speed get no error.
//
// `make check` injects each fault once. `make soak` injects random ones for an hour, or for RINGCACHE_FAULTS_FOR.
func TestRehearsal(t *testing.T) {
	t.Run("512MB", func(t *testing.T) { rehearse(t, advisedSize(512)) })
	t.Run("chart", func(t *testing.T) {
		if rehearsalDuration(t) == 0 {
			testenv.SoakOnly(t, "it differs only in size and policy")
		}
		rehearse(t, chartSize)
	})
}

// rehearsalDuration returns how long random faults go on, or 0 for the short form.
func rehearsalDuration(t *testing.T) time.Duration {
	t.Helper()
	if testenv.Soak() {
		return testenv.Duration(t, rehearsalForSoak)
	}
	return testenv.Duration(t, 0)
}

func rehearse(t *testing.T, size containerSize) {
	timeout := 2 * time.Second // as in the chart
	if sharedMachine() {
		timeout = 5 * time.Second
	}
	flags := append(faultOptions(Options{}).Args, "--threads", "4", "--node-timeout", timeout.String())
	c := startContainers(t, 3, size, flags...)
	c.patience = rehearsalPatience
	f := newHarness(t, testenv.Seed(t))
	apps := &production{f: f}
	f.c, f.workloads, f.evicting, f.busy = c.Cluster, []workload{apps.workload()}, true, true
	underLoad := func(inject func()) {
		c.fill(t)
		f.startLoad()
		apps.awaitServed()
		inject()
		apps.awaitServed()
		f.checkLoad()
		if !t.Failed() { // otherwise the cleanup reports
			c.checkMemory(t)
		}
	}

	rng, faults := rand.New(rand.NewPCG(f.seed, 0)), []*fault{&kill, &stop, &restart}
	lasts := rehearsalDuration(t)
	if lasts == 0 {
		underLoad(func() {
			f.inject(&kill, c.Nodes[0], timeout*3/2)
			f.inject(&stop, c.Nodes[1], timeout*3/2)
			f.inject(&restart, c.Nodes[2], 0)
		})
	}
	for end := time.Now().Add(lasts); time.Now().Before(end) && !t.Failed(); {
		underLoad(func() {
			for over := time.Now().Add(min(rehearsalLoad, time.Until(end))); time.Now().Before(over) && !t.Failed(); {
				f.inject(faults[rng.IntN(len(faults))], c.Nodes[rng.IntN(len(c.Nodes))], time.Duration(rng.Int64N(int64(4*timeout))))
				pauseFor(c.ctx, min(time.Duration(rng.Int64N(int64(rehearsalCalm))), time.Until(over)))
			}
		})
	}
	f.finish()
	if !t.Failed() {
		t.Run("tools", func(t *testing.T) { checkToolsAreServed(t, c.Nodes) })
	}
}

// checkToolsAreServed runs redis-cli and redis-benchmark through every node of a cache that evicts.
func checkToolsAreServed(t *testing.T, nodes []*Node) {
	for i, n := range nodes {
		port, value := strconv.Itoa(n.Port), fmt.Sprint("through-", i)
		// The transaction keeps the key from being evicted between the two commands.
		if got := tool(t, "MULTI\nSET cli "+value+"\nGET cli\nEXEC\n", "redis-cli", "-p", port); !strings.HasSuffix(got, "OK\n"+value+"\n") {
			t.Errorf("redis-cli printed %q through %s", got, n.Addr())
		}
		// redis-benchmark exits with 1 after an error reply.
		got := tool(t, "", "redis-benchmark", "-p", port, "-t", "set,get", "-n", "2000", "-r", "2000", "-d", "1000", "--csv")
		if !strings.Contains(got, `"SET",`) || !strings.Contains(got, `"GET",`) {
			t.Errorf("redis-benchmark printed %q through %s", got, n.Addr())
		}
	}
}
