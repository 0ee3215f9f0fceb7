package control

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

// Origin is the zero of Mono, for clocks that are compared with it.
func Origin() time.Time { return clock.Start() }

// Mono is the time since this process started, on the clock of leases: see package clock. It begins at Origin. To compare
// LeaseUntil with another clock, add the difference between the two beginnings once.
func Mono() time.Duration { return clock.Mono() }

// watchClock ends the lease when the machine may have been suspended for a time that Mono does not count. It also makes a
// lease void that has just been asked for.
func (lc *leaseClient) watchClock() (end func()) {
	return clock.Jumped(func() {
		lc.jumps.Add(1)
		lc.n.leaseUntil.Store(0)
		signal(lc.kick)
	})
}
