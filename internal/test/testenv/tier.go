package testenv

import (
	"os"
	"testing"
	"time"
)

// tierVariable selects the tests that run in addition to those of `make test`.
// docs/internals/testing.md describes the tiers.
const tierVariable = "RINGCACHE_TEST_TIER"

// tier is a set of tests. Each tier includes the tiers before it.
type tier int

const (
	tierTest tier = iota
	tierCheck
	tierSoak
)

// currentTier reads the environment on each call, so that the go command knows that cached results depend on it.
func currentTier() tier {
	switch name := os.Getenv(tierVariable); name {
	case "", "test":
		return tierTest
	case "check":
		return tierCheck
	case "soak":
		return tierSoak
	default:
		panic(tierVariable + "=" + name + ": want test, check or soak")
	}
}

// Soak reports whether this is a run of `make soak`: the machine is quiet, and tests may take long.
func Soak() bool { return currentTier() == tierSoak }

// SoakOnly skips the test outside `make soak`. Use it for tests that run for minutes.
func SoakOnly(t testing.TB, why string) {
	t.Helper()
	if !Soak() {
		t.Skipf("only with %s=soak: %s", tierVariable, why)
	}
}

// Timed is SoakOnly for a test that asserts on latency, throughput or CPU time. It also skips the test under the race
// detector, whose own cost the test would measure.
func Timed(t testing.TB, why string) {
	t.Helper()
	SoakOnly(t, why)
	if Race {
		t.Skip("not under the race detector: " + why)
	}
}

// CheckOnly skips the test in `make test`, and leaves it to `make check` and `make soak`.
func CheckOnly(t testing.TB, why string) {
	t.Helper()
	if currentTier() < tierCheck {
		t.Skipf("only with %s=check: %s", tierVariable, why)
	}
}

// SkipUnderRace skips a test that is slow under the race detector and shares no memory that other tests do not.
// `make soak` runs it there all the same.
func SkipUnderRace(t testing.TB, why string) {
	t.Helper()
	if Race && !Soak() {
		t.Skip("not under the race detector: " + why)
	}
}

// CountsAllocations skips the test under the race detector, in every tier. There the compiler allocates more, and a
// sync.Pool drops items at random.
func CountsAllocations(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("not under the race detector: it changes what is allocated")
	}
}

// MeasuresMemory skips a test that limits or asserts on resident memory under the race detector, in every tier. Its
// shadow memory is several times as large as the heap.
func MeasuresMemory(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("not under the race detector: it multiplies resident memory")
	}
}

// raceDivisor shortens repetitions under the race detector, which makes code about ten times slower.
const raceDivisor = 4

// Iterations returns how often a randomized test repeats: the first count in `make soak`, and otherwise the second.
// Under the race detector, `make soak` uses the second count, and other runs a quarter of it.
func Iterations(soak, usual int) int {
	switch {
	case Race && !Soak():
		return max(1, usual/raceDivisor)
	case Soak() && !Race:
		return soak
	default:
		return usual
	}
}

// ShortUnderRace returns n, or short under the race detector outside `make soak`.
func ShortUnderRace(n, short int) int {
	if Race && !Soak() {
		return short
	}
	return n
}

// NodeTimeout returns the --node-timeout for a cluster that runs in real time: short, or a longer one under the race
// detector. There one pass of the controller takes up to a second on a busy machine, and delays lease renewals. With a
// short timeout that causes a failover, which needs more passes, and the cluster never settles.
func NodeTimeout(short string) string {
	if Race {
		return "6s"
	}
	return short
}

// Duration returns how long a randomized test runs: RINGCACHE_FAULTS_FOR if set, and otherwise the given default.
func Duration(t testing.TB, usual time.Duration) time.Duration {
	t.Helper()
	text := os.Getenv("RINGCACHE_FAULTS_FOR")
	if text == "" {
		return usual
	}
	lasts, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("RINGCACHE_FAULTS_FOR: %v", err)
	}
	return lasts
}
