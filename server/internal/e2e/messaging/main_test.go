// Package messaging tests Pub/Sub, MONITOR and the invalidations of client-side caching. The tests run whole nodes in
// this process through package nodetest. The package must contain only tests.
package messaging

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }
