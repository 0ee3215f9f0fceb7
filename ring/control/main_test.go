package control

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringcache/ringcache/internal/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func skipSimUnderRace(t *testing.T) {
	t.Helper()
	testenv.SkipUnderRace(t, "it runs on one goroutine")
}

func skipClusterUnderRace(t *testing.T) {
	t.Helper()
	testenv.SkipUnderRace(t, "tests of failovers, drains, backups and leaders have the same goroutines meet")
}
