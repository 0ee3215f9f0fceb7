package clustertest

import (
	"flag"
	"os"
	"runtime"
	"strconv"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// testsPerCPU is more than one because the tests mostly wait.
const testsPerCPU = 3

func TestMain(m *testing.M) {
	os.Unsetenv("GOGC") // the Makefile sets it for the tests, and not for the nodes whose memory they check
	logging.Disable()   // go-redis would print each refused connection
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
