package clustertest

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Repetitions of a scenario: with RINGCACHE_FAULTS=full, and otherwise.
const (
	fullRepetitions  = 20
	shortRepetitions = 2 // once for the leader, once for a follower
	leaderEvery      = 3 // the leader is every third victim, as it would be by chance
)

// Fault durations.
const (
	deadFor    = 3 * time.Second // longer than a failover takes
	stoppedFor = 5 * time.Second
	cutFor     = 3 * time.Second
)

func repetitions() int {
	if fullRun() {
		return fullRepetitions
	}
	return shortRepetitions
}

// scenario injects the same fault repeatedly, into the leader and into followers.
func scenario(t *testing.T, what *fault, lasts time.Duration) {
	t.Helper()
	longRunOnly(t, "TestFaults has each of these once")
	f := startHarness(t, what.partition, 1)
	for i := range repetitions() {
		f.startLoad()
		f.inject(what, f.victim(i%leaderEvery == 0), lasts)
		f.checkLoad()
		if t.Failed() {
			break
		}
	}
	f.finish()
}

// briefFault is the duration of each fault in TestFaults. It is longer than a failover.
const briefFault = 3 * time.Second

// TestFaults injects each kind of fault once, alternating between the leader and a follower.
func TestFaults(t *testing.T) {
	parallel(t)
	faults := []*fault{&kill, &restart, &stop}
	partitions := canPartition(t)
	if partitions {
		faults = append(faults, &isolate, &dropOutgoing, &dropIncoming)
	}
	f := startHarness(t, partitions, 1)
	f.startLoad()
	for i, what := range faults {
		f.inject(what, f.victim(i%2 == 0), briefFault)
	}
	f.checkLoad()
	f.finish()
}

// canPartition reports whether a test can add partitions to its faults. If not, a skipped subtest says why.
func canPartition(t *testing.T) (can bool) {
	t.Helper()
	t.Run("partitions", func(t *testing.T) {
		needNetworks(t)
		can = true
	})
	return can
}

// longRunOnly skips a test outside `make soak`, unless RINGCACHE_FAULTS is full or shared.
func longRunOnly(t *testing.T, why string) {
	t.Helper()
	if !fullRun() && !sharedMachine() {
		testenv.SoakOnly(t, why)
	}
}

// A node crashes and restarts without data.
func TestFaultKill(t *testing.T) { scenario(t, &kill, deadFor) }

// A node is paused for 5 s and resumes with stale state.
func TestFaultStop(t *testing.T) { scenario(t, &stop, stoppedFor) }

// A node is partitioned in both directions.
func TestFaultCut(t *testing.T) { scenario(t, &isolate, cutFor) }

// A node's outgoing packets are dropped.
func TestFaultDropOutgoing(t *testing.T) { scenario(t, &dropOutgoing, cutFor) }

// A node's incoming packets are dropped.
func TestFaultDropIncoming(t *testing.T) { scenario(t, &dropIncoming, cutFor) }

// Each node restarts gracefully, after its clients have moved away.
func TestFaultRollingRestart(t *testing.T) {
	longRunOnly(t, "TestFaults has a restart")
	f := startHarness(t, false, 1)
	rounds := 1
	if fullRun() {
		rounds = fullRepetitions
	}
	for range rounds {
		f.startLoad()
		for _, n := range f.c.Nodes {
			f.inject(&restart, n, 0)
		}
		f.checkLoad()
		if t.Failed() {
			break
		}
	}
	f.finish()
}
