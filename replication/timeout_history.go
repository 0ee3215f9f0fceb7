package replication

import "time"

// An overloaded replica may time out repeatedly while its node keeps its lease. Each time it leaves the in-sync set and
// may need a full sync, which adds load. So from the second time on, its timeout doubles.

const (
	// maxDoublings is low because writes wait out the timeout, and requests queued behind them fail after --hold.
	maxDoublings = 2
	// historyLifetime is how long the history lasts after the last timeout, in multiples of NodeTimeout.
	historyLifetime = 120
)

// timeoutHistory counts how often a replica has timed out while its node was up.
type timeoutHistory struct {
	count       int
	last        time.Duration // when the replica last recovered
	incarnation uint64        // the replica's incarnation that count refers to
	down        bool          // the node was down at some point of the current timeout
	unreported  bool          // a repeated timeout that Sender.Slow has not returned yet
}

// recovered records that a replica responds again after a timeout.
func (h *timeoutHistory) recovered(now time.Duration, incarnation uint64) {
	if incarnation != h.incarnation {
		*h = timeoutHistory{incarnation: incarnation}
	} else if !h.down {
		h.count, h.last = h.count+1, now
		h.unreported = h.count > 1
	}
	h.down = false
}

// tick resets an outdated history.
func (h *timeoutHistory) tick(now, nodeTimeout time.Duration, incarnation uint64, silent bool) {
	if !silent && (incarnation != h.incarnation || now-h.last > historyLifetime*nodeTimeout) {
		*h = timeoutHistory{incarnation: incarnation}
	}
}

func (h *timeoutHistory) extend(usual time.Duration) time.Duration {
	return usual << min(max(h.count-1, 0), maxDoublings)
}

// Slow must be called after each Tick, with up telling whether the replica's node renews its lease. It returns the
// number of timeouts and the current replica timeout. again is true once for each repeated timeout.
func (s *Sender) Slow(up bool) (times int, timeout time.Duration, again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &s.mu.timeouts
	q.down = s.mu.silent && (q.down || !up)
	again, q.unreported = q.unreported, false
	return q.count, q.extend(s.opt.NodeTimeout * timeoutEighths / 8), again
}
