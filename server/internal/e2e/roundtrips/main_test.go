// Package roundtrips counts the network round trips that everyday work costs a standalone client. Whole nodes run in
// virtual time, in which computing takes no time, so elapsed time divided by the round-trip time is that count. The
// package must contain only tests.
package roundtrips

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }
