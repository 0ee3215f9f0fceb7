// Package replication tests synchronous replication, WAIT, slot handoff and replicas that fall behind. The tests run
// whole nodes in this process through packages nodetest and boottest. The package must contain only tests.
package replication

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }
