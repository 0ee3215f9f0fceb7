// Package transactions tests MULTI, WATCH and scripts, on one node and across nodes, including failovers during a
// commit. The tests run whole nodes in this process through package nodetest. The package must contain only tests.
package transactions

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }
