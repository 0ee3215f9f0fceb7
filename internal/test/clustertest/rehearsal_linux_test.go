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

	rehearsalSlowEvery = 3               // every third fault happens on slow disks
	rehearsalSlowFor   = 2 * time.Minute // longest time for which they stay slow
)

// TestRehearsal runs a full cache as in production: three nodes with memory limits and four event loops each serve
// hundreds of mixed clients, while nodes are killed, paused and restarted, at times on slow disks. No node may exceed
// its limit, no reply may be wrong, and the clients of healthy nodes that read at full speed get no error. After each
// fault, the replicas must equal their primaries.
//
// `make check` injects each fault once. `make soak` injects random ones for an hour, or for RINGCACHE_FAULTS_FOR, and
// also replaces nodes. The cluster must then become healthy and balanced without an operator's command.
func TestRehearsal(t *testing.T) {
	t.Run("512MB", func(t *testing.T) { rehearse(t, advisedSize(512)) })
	t.Run("chart", func(t *testing.T) {
		if rehearsalDuration(t) == 0 {
			testenv.SoakOnly(t, "it differs only in size and policy")
		}
		rehearse(t, chartSize)
	})
	t.Run("2GB", func(t *testing.T) {
		if rehearsalDuration(t) == 0 {
			testenv.SoakOnly(t, "it needs 12 GB of memory")
		}
		rehearse(t, advisedSize(2048*4/3))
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
	flags := append(faultOptions(Options{}).Args, "--threads", "4", "--node-timeout", timeout.String(), "--auto-remove-after", (5 * timeout).String())
	lasts := rehearsalDuration(t)
	if lasts > 0 { // a node that is being replaced may have to copy all its keys, and on slow disks
		flags = append(flags, "--shutdown-timeout", (stopTimeout * 5 / 6).String())
	}
	syncDelay, err := newSyncDelay()
	if err != nil {
		t.Logf("the disks stay fast: %v", err)
	}
	c := startContainersOf(t, &Cluster{t: t, args: flags, syncDelay: syncDelay, patience: rehearsalPatience}, 3, size)
	f := newHarness(t, testenv.Seed(t))
	apps := &production{f: f}
	f.c, f.workloads, f.evicting, f.busy = c.Cluster, []workload{apps.workload()}, true, true
	replicas := newReplicaChecker(c.Cluster)
	f.afterFault = func() { replicas.check(t) }
	underLoad := func(inject func()) {
		c.fill(t)
		replicas.noteKeys(t)
		f.startLoad()
		apps.awaitServed()
		inject()
		apps.awaitServed()
		f.checkLoad()
		if !t.Failed() { // otherwise the cleanup reports
			c.checkMemory(t)
		}
	}

	if lasts > 0 {
		injectAtRandom(f, c, underLoad, timeout, time.Now().Add(lasts))
		if !t.Failed() {
			c.waitHealed()
		}
	} else {
		underLoad(func() {
			onSlowDisks(f, timeout*3, func() { f.inject(&kill, c.Nodes[0], timeout*3/2) })
			f.inject(&stop, c.Nodes[1], timeout*3/2)
			f.inject(&restart, c.Nodes[2], 0)
		})
	}
	f.finish()
	if !t.Failed() {
		t.Run("tools", func(t *testing.T) { checkToolsAreServed(t, c.Nodes) })
	}
}

// injectAtRandom injects faults until end. It takes them from a shuffled deck, so that a short run has each kind too.
func injectAtRandom(f *faultHarness, c *containers, underLoad func(inject func()), timeout time.Duration, end time.Time) {
	rng, spare := rand.New(rand.NewPCG(f.seed, 0)), c.newNode(f.t)
	upTo := func(limit time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(limit))) }
	var deck []*fault
	injected := 0
	injectNext := func() {
		if len(deck) == 0 {
			deck = []*fault{&kill, &kill, &stop, &stop, &restart, &restart, &replaceInPlace, replaceElsewhere(spare, true), replaceElsewhere(spare, false)}
			rng.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		}
		what, victim, lasts := deck[0], c.Nodes[rng.IntN(len(c.Nodes))], upTo(4*timeout)
		if deck, injected = deck[1:], injected+1; injected%rehearsalSlowEvery == 0 {
			onSlowDisks(f, upTo(rehearsalSlowFor), func() { f.inject(what, victim, lasts) })
		} else {
			f.inject(what, victim, lasts)
		}
	}
	for time.Now().Before(end) && !f.t.Failed() {
		underLoad(func() {
			for over := time.Now().Add(min(rehearsalLoad, time.Until(end))); time.Now().Before(over) && !f.t.Failed(); {
				injectNext()
				pauseFor(c.ctx, min(upTo(rehearsalCalm), time.Until(over)))
			}
		})
	}
}

// onSlowDisks makes the disks of all nodes slow until inject returns, but no longer than limit.
func onSlowDisks(f *faultHarness, limit time.Duration, inject func()) {
	if delay := f.c.syncDelay; delay != nil {
		f.logf("slow disks, for at most %v", limit)
		delay.Store(int64(slowSync))
		defer delay.Store(0)
		defer time.AfterFunc(limit, func() { delay.Store(0) }).Stop()
	}
	inject()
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
