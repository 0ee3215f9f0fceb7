package node

import "github.com/ringcache/ringcache/server/internal/netloop"

// rests reports whether nothing on this loop needs to be looked at soon: it serves its slots, nobody waits for anything, and all connections to other nodes stand.
func (l *loop) rests() bool {
	return l.view.Leased && l.view.Settled() && l.sessions.Parked() == 0 && l.router.Held() == 0 && l.own.Gates() == 0 && !l.own.HasLater() &&
		l.links.Rest() && l.copies.Rest() && !l.tracking.Hurries()
}

// stir ends the loop's rest if there is something to look after.
func (l *loop) stir() {
	if l.ev.Rests() && !l.rests() {
		l.ev.TickBy(l.ev.Mono() + netloop.TickInterval)
	}
}
