package controller

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }

func skipSimUnderRace(t *testing.T) {
	t.Helper()
	testenv.SkipUnderRace(t, "it runs on one goroutine")
}
