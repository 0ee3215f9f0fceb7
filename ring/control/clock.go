package control

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

// Mono returns the time since clock.Start on the monotonic lease clock. To compare LeaseUntil with
// another clock, add the difference between their origins.
func Mono() time.Duration { return clock.Mono() }

// watchClock revokes the lease, and any renewal in flight, when Mono may have missed a suspension of the machine.
func (lc *leaseClient) watchClock() (end func()) {
	return clock.OnJump(func() {
		lc.jumps.Add(1)
		lc.plane.leaseUntil.Store(0)
		signal(lc.kick)
	})
}
