// Package migration tests MIGRATE, and new commands in a rolling upgrade. The tests run whole nodes in this process
// through package nodetest. The package must contain only tests.
package migration

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }
