// Package routing tests how a request reaches the primary of its slot and how its reply returns: forwarding, retries,
// deduplication, ordering, flow control and offloaded commands. The tests run whole nodes in this process through
// packages nodetest and boottest. The package must contain only tests.
package routing

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }
