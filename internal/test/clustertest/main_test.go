package clustertest

import (
	"flag"
	"runtime"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// testsPerCPU is more than one because the tests mostly wait.
const testsPerCPU = 2

func TestMain(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		if err := flag.Set("test.parallel", strconv.Itoa(testsPerCPU*runtime.GOMAXPROCS(0))); err != nil {
			panic(err)
		}
	}
	Main(m)
}

// parallel calls t.Parallel, except if pauses are measured or under the race detector, where one cluster takes all
// CPUs.
func parallel(t *testing.T) {
	t.Helper()
	if !testenv.Race && !measured() {
		t.Parallel()
	}
}

// checkOnly leaves a test to `make check`. `make test` keeps a few quick process tests for each area.
func checkOnly(t *testing.T) {
	t.Helper()
	testenv.CheckOnly(t, "real processes make it take seconds")
}

// skipUnderRace skips a test under the race detector, which makes a cluster ten times slower. The most concurrent tests
// still run there: the random schedule, reply order, and the server's in-process tests.
func skipUnderRace(t *testing.T) {
	t.Helper()
	testenv.SkipUnderRace(t, "the random schedule and server's own tests look for races in clusters")
}
