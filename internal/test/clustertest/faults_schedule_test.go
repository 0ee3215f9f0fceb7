package clustertest

import (
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	scheduleFor     = 10 * time.Second // unless RINGCACHE_FAULTS_FOR says otherwise
	scheduleForSoak = 45 * time.Second // in `make soak`
	scheduleLoad    = 20 * time.Second // duration of each load
	scheduleLongest = 4 * time.Second  // maximum duration of a fault
)

// TestFaultSchedule injects random faults, one at a time. Many last about one lease, where races are most likely.
// RINGCACHE_SEED repeats the choices but not the timing, RINGCACHE_FAULTS_FOR extends the run, and RINGCACHE_LARGEST
// adds large values.
func TestFaultSchedule(t *testing.T) {
	if !testenv.Race && testenv.Duration(t, 0) == 0 {
		longRunOnly(t, "TestFaults has each of its faults; `make check` runs this one under the race detector")
	}
	parallel(t)
	faults := []*fault{&kill, &stop, &restart}
	partitions := canPartition(t)
	if partitions {
		faults = append(faults, &isolate, &dropOutgoing, &dropIncoming)
	}
	seed := testenv.Seed(t)
	workloads, opt := chooseWorkloads(seed)
	f := startHarnessWith(t, opt, partitions, seed)
	if measured() {
		faults = append(faults, &rolling)
		if partitions {
			faults = append(faults, partialFaults(t)...)
		}
	}
	f.addLatency()
	f.workloads = append(append(workloads, deepPipelinesWorkload), longValues(t)...)
	f.schedule(faults, seed, randomDuration)
}

// TestFaultBusy kills and quickly restarts nodes while all CPUs are saturated, so that arbitrary preemption exposes
// ordering bugs. It does not check pauses.
func TestFaultBusy(t *testing.T) {
	longRunOnly(t, "the machine may be busy without it")
	seed := testenv.Seed(t)
	f := startHarness(t, false, seed)
	f.busy = true
	for range runtime.NumCPU() {
		keepBusy(t)
	}
	f.schedule([]*fault{&kill}, seed, func(rng *rand.Rand) time.Duration { return time.Duration(rng.Int64N(int64(briefOutage))) })
}

// briefOutage is usually too short for other nodes to detect.
const briefOutage = 400 * time.Millisecond

// keepBusy starts a process that saturates one CPU.
func keepBusy(t *testing.T) {
	t.Helper()
	cmd := testenv.Command("sh", "-c", "while :; do :; done")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
}

func scheduleDuration(t *testing.T) time.Duration {
	t.Helper()
	if testenv.Soak() {
		return testenv.Duration(t, scheduleForSoak)
	}
	return testenv.Duration(t, scheduleFor)
}

// schedule injects random faults until the time is up or the test fails.
func (f *faultHarness) schedule(faults []*fault, seed uint64, lasting func(*rand.Rand) time.Duration) {
	f.t.Helper()
	rng := rand.New(rand.NewPCG(seed, 0))
	for end := time.Now().Add(scheduleDuration(f.t)); time.Now().Before(end) && !f.t.Failed(); {
		f.startLoad()
		for over := time.Now().Add(min(scheduleLoad, time.Until(end))); time.Now().Before(over); {
			what, lasts := faults[rng.IntN(len(faults))], lasting(rng)
			if what.partial { // some end before a node is drained, some meanwhile, and some afterwards
				lasts += time.Duration(rng.Int64N(int64(partialPause)))
			}
			victim := f.c.Nodes[rng.IntN(len(f.c.Nodes))]
			if rng.IntN(leaderEvery) == 0 {
				victim = f.victim(true)
			}
			f.inject(what, victim, lasts)
		}
		f.awaitBatches()
		f.checkLoad()
	}
	f.finish()
}

// randomDuration returns a fault duration that is very short, close to one lease, or arbitrary.
func randomDuration(rng *rand.Rand) time.Duration {
	switch rng.IntN(3) {
	case 0:
		return time.Duration(rng.Int64N(int64(300 * time.Millisecond)))
	case 1:
		return 700*time.Millisecond + time.Duration(rng.Int64N(int64(600*time.Millisecond)))
	default:
		return time.Duration(rng.Int64N(int64(scheduleLongest)))
	}
}
