package control

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringcache/ringcache/internal/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// plainly leaves a test to the run without the race detector, under which each cluster takes a processor for half a minute.
func plainly(t *testing.T) {
	t.Helper()
	testenv.SkipUnderRace(t, "tests of failovers, drains, backups and leaders have the same goroutines meet")
}
