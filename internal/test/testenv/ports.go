package testenv

import (
	"testing"

	"github.com/ringcache/ringcache/internal/ports"
)

// FreePort returns a client port whose shard port and bus port are free as well. Until the test ends, no process gives
// it to another test, even while its node is down.
func FreePort(t testing.TB) int {
	t.Helper()
	return FreePorts(t, 1)
}

// FreePorts is [FreePort] for n consecutive ports, and returns the first.
func FreePorts(t testing.TB, n int) int {
	t.Helper()
	first, release, err := ports.Reserve("127.0.0.1", n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return first
}
