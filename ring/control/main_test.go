package control

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringcache/ringcache/internal/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// sequential skips a simulation under the race detector.
func sequential(t *testing.T) {
	t.Helper()
	testenv.SkipUnderRace(t, "it runs on one goroutine")
}

// plainly leaves a test of whole clusters to the run without the race detector.
func plainly(t *testing.T) {
	t.Helper()
	testenv.SkipUnderRace(t, "tests of failovers, drains, backups and leaders have the same goroutines meet")
}
