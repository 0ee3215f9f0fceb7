package replicator

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }

const testTimeout = 60 * time.Second

// waitFor returns once cond holds.
func waitFor(tb testing.TB, what string, cond func() bool) {
	tb.Helper()
	for end := time.Now().Add(testTimeout); !cond(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			tb.Fatalf("waited %v for %s", testTimeout, what)
		}
	}
}
