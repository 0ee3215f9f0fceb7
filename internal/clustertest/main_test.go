package clustertest

import (
	"flag"
	"runtime"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/testenv"
)

// besides is how many tests run beside others for each processor: they wait for most of their time.
const besides = 2

func TestMain(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		if err := flag.Set("test.parallel", strconv.Itoa(besides*runtime.GOMAXPROCS(0))); err != nil {
			panic(err)
		}
	}
	Main(m)
}

// beside runs a test in parallel with others. Tests run one at a time where pauses are measured, and under the race
// detector, where one cluster takes all CPU time.
func beside(t *testing.T) {
	t.Helper()
	if !testenv.Race && !measured() {
		t.Parallel()
	}
}

// inCheck leaves a test to `make check`. `make test` keeps a few quick tests of processes for each area.
func inCheck(t *testing.T) {
	t.Helper()
	testenv.CheckOnly(t, "real processes make it take seconds")
}

// plainly leaves a test to the run without the race detector, which makes a cluster ten times slower. The tests that
// remain are those in which most goroutines meet: the random schedule and the order of replies.
// The tests of package server run under it too, in one process.
func plainly(t *testing.T) {
	t.Helper()
	testenv.SkipUnderRace(t, "the random schedule and server's own tests look for races in clusters")
}
