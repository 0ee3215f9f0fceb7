package node

import "github.com/ringcache/ringcache/server/internal/netloop"

// idle reports whether the loop may tick less often: it serves its slots, nothing waits, and no link is down.
func (l *loop) idle() bool {
	return l.view.Leased && l.view.Settled() && l.sessions.Parked() == 0 && l.router.Held() == 0 && l.executor.Barriers() == 0 && !l.executor.HasDeferred() &&
		l.proxy.Idle() && l.replicator.Idle() && !l.tracking.HasUrgent() && !l.sessions.HasPausedPeers() && !l.memory.Tight()
}

// resumeTicks restores the normal tick rate of a loop that is no longer idle.
func (l *loop) resumeTicks() {
	if l.ev.HasSlowTicks() && !l.idle() {
		l.ev.TickBy(l.ev.Mono() + netloop.TickInterval)
	}
}
