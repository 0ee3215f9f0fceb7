package clustertest

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
)

// Repetitions of a scenario: with RINGCACHE_FAULTS=full, and otherwise.
const (
	fullRepetitions  = 20
	shortRepetitions = 2 // the leader, and another
	leaderEvery      = 3 // repetitions: as often as chance would have it
)

// How long a node is in trouble.
const (
	deadFor    = 3 * time.Second // longer than a failover takes
	stoppedFor = 5 * time.Second
	cutFor     = 3 * time.Second
)

func repetitions() int {
	if inFull() {
		return fullRepetitions
	}
	return shortRepetitions
}

// scenario has the leader, and another node, in turn, get into the same trouble.
func scenario(t *testing.T, what *fault, lasts time.Duration) {
	t.Helper()
	atLength(t, "TestFaults has each of these once")
	f := startFaulty(t, what.cut, 1)
	for i := range repetitions() {
		f.begin()
		f.suffer(what, f.victim(i%leaderEvery == 0), lasts)
		f.judge()
		if t.Failed() {
			break // what follows says nothing new
		}
	}
	f.finish()
}

// shortly is how long each trouble of TestFaults lasts: longer than a failover takes.
const shortly = 3 * time.Second

// TestFaults has nodes get into each kind of trouble, one after the other, the leader among them.
func TestFaults(t *testing.T) {
	beside(t)
	testenv.SkipUnderRace(t, "TestFaultSchedule runs there")
	faults := []*fault{&kill, &restart, &stop}
	partitions := canPartition(t)
	if partitions {
		faults = append(faults, &isolate, &mute, &deaf)
	}
	f := startFaulty(t, partitions, 1)
	f.begin()
	for i, what := range faults {
		f.suffer(what, f.victim(i%2 == 0), shortly)
	}
	f.judge()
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

// atLength leaves a test to the runs that take their time: make soak, and RINGCACHE_FAULTS=full.
func atLength(t *testing.T, why string) {
	t.Helper()
	if !inFull() && !shared() {
		testenv.SoakOnly(t, why)
	}
}

// TestFaultKill: a node's process ends without a word, and comes back with nothing.
func TestFaultKill(t *testing.T) { scenario(t, &kill, deadFor) }

// TestFaultStop: a node hangs for 5 s, and goes on by what it knew then.
func TestFaultStop(t *testing.T) { scenario(t, &stop, stoppedFor) }

// TestFaultCut: a node is cut from the others, both ways.
func TestFaultCut(t *testing.T) { scenario(t, &isolate, cutFor) }

// TestFaultMute: nothing that a node sends arrives.
func TestFaultMute(t *testing.T) { scenario(t, &mute, cutFor) }

// TestFaultDeaf: nothing arrives at a node.
func TestFaultDeaf(t *testing.T) { scenario(t, &deaf, cutFor) }

// TestFaultRollingRestart: each node is stopped with SIGTERM and started again, after its clients have left it.
func TestFaultRollingRestart(t *testing.T) {
	atLength(t, "TestFaults has a restart")
	f := startFaulty(t, false, 1)
	rounds := 1
	if inFull() {
		rounds = fullRepetitions
	}
	for range rounds {
		f.begin()
		for _, n := range f.c.Nodes {
			f.suffer(&restart, n, 0)
		}
		f.judge()
		if t.Failed() {
			break
		}
	}
	f.finish()
}
