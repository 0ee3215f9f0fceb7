package node

import "github.com/ringcache/ringcache/server/internal/netloop"

// idle reports whether the loop can stop ticking: it serves its slots, nothing waits, and all links are connected.
func (l *loop) rests() bool {
	return l.view.Leased && l.view.Settled() && l.sessions.Parked() == 0 && l.router.Held() == 0 && l.own.Barriers() == 0 && !l.own.HasDeferred() &&
		l.links.Idle() && l.copies.Idle() && !l.tracking.Hurries()
}

// resumeTicks schedules a tick if the loop has stopped ticking but is no longer idle.
func (l *loop) stir() {
	if l.ev.HasSlowTicks() && !l.rests() {
		l.ev.TickBy(l.ev.Mono() + netloop.TickInterval)
	}
}
