package memnet

import (
	"testing"
	"testing/synctest"
	"time"
)

// drainTime lets goroutines end that libraries leave waiting for a timer, such as memberlist's probes.
const drainTime = time.Minute

// Test runs fn in virtual time, with an empty network. All bubbles share one schedule in package clock, so the calling
// test must not be parallel, and must stop every clock.Periodic that it starts.
//
// Time stands still while a goroutine waits for a [sync.Mutex]. A lock that is held across a timeout or a round trip
// therefore hangs the test; such a lock must be a channel.
func Test(t *testing.T, fn func(*testing.T, *Network)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(drainTime) })
		fn(t, &Network{})
	})
}
