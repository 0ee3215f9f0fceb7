package executor

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// A barrier waits for a responsive replica as long as that takes. Only the leader can end the wait for an unresponsive
// one, so the barrier times out in case there is no leader, or the map cannot change. Its writes stay in the streams,
// and later reads of their slots wait for them in turn.

// errAckTimeout closes the connections of clients whose replies have timed out at a barrier.
var errAckTimeout = errors.New("a replica did not acknowledge a write in time")

// errNotAcknowledged is like errOutcomeUnknown, for a barrier that has timed out.
const errNotAcknowledged = "ERR a replica did not acknowledge in time: the write may or may not have been done"

// ExpireBarriers fails the barriers that have depended on the leader for too long.
func (e *Executor) ExpireBarriers(now time.Duration) {
	if e.Barriers() == 0 {
		return
	}
	timeout := request.InFlightTimeout(e.view.Settings.Hold, e.shared.Ownership.Replicator.Options().NodeTimeout)
	expired := 0
	for _, q := range e.barriers.queues {
		for _, b := range q.waiting {
			if b.expired || e.view.Leased && !b.awaitsUnresponsive() {
				continue
			}
			if b.stalledAt = cmp.Or(b.stalledAt, now); now-b.stalledAt > timeout {
				b.expired = true
				expired++
			}
		}
	}
	if expired > 0 {
		e.shared.Logger.Warn("closing connections with unacknowledged replies: a replica does not respond, and no leader has replaced it",
			"batches", expired, "timeout", timeout)
		e.OpenBarriers()
	}
}

func (b *barrier) awaitsUnresponsive() bool {
	return slices.ContainsFunc(b.targets, func(t ackTarget) bool { return t.replica.Unresponsive() && b.anySlot(t.replica.Waits) })
}
