package memnet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

// drainTime lets goroutines end that libraries leave waiting for a timer, such as memberlist's probes.
const drainTime = time.Minute

// Test runs fn in virtual time, with an empty network. Package clock follows the virtual time, so the calling test must
// not be parallel.
//
// Time stands still while a goroutine waits for a [sync.Mutex]. A lock that is held across a timeout or a round trip
// therefore hangs the test; such a lock must be a channel.
func Test(t *testing.T, fn func(*testing.T, *Network)) {
	t.Helper()
	var restore func()
	defer func() { restore() }() // when all goroutines of the bubble have exited
	synctest.Test(t, func(t *testing.T) {
		restore = clock.Virtualize()
		t.Cleanup(func() { time.Sleep(drainTime) })
		fn(t, &Network{})
	})
}
