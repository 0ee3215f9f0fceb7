package proxy

import "time"

// A peer is distant if the network, and not CPU time, dominates a round trip to it. Load only ever lengthens a round
// trip, so one fast reply outweighs any number of slow ones. Saturated nodes may never reply fast, so TCP's own
// measurement counts too, where the transport has it.
const (
	nearRoundTrip  = 400 * time.Microsecond // above loopback's, below that of a replicated write between zones
	nearFor        = time.Minute            // how long a fast reply counts
	minSlowSamples = 3                      // the first replies on a connection are slow anywhere
)

// distance times one request of a link at a time.
type distance struct {
	call      uint32        // ID of that request; 0 = none
	slow      int           // slow replies since the last fast one
	sentAt    time.Duration // monotonic
	nearUntil time.Duration // monotonic
}

// answered records the reply to the timed request.
func (d *distance) answered(now time.Duration, conn interface{ MinRTT() (time.Duration, bool) }) {
	took := now - d.sentAt
	if d.slow == minSlowSamples-1 { // only then, because it takes a system call
		if rtt, ok := conn.MinRTT(); ok {
			took = min(took, 2*rtt) // to the primary, and from there to its replica
		}
	}
	if took < nearRoundTrip {
		d.slow, d.nearUntil = 0, now+nearFor
	} else if now >= d.nearUntil {
		d.slow = min(d.slow+1, minSlowSamples)
	}
}

func (d *distance) far() bool { return d.slow == minSlowSamples }

// Distant reports whether saving round trips to the peer is worth additional CPU time.
func (l *Link) Distant() bool { return l.distance.far() }
