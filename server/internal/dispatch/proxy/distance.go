package proxy

import (
	"cmp"
	"time"
)

// Load only ever lengthens a round trip, so the fastest recent reply estimates the network's share. Saturated nodes may
// never reply fast, so TCP's own measurement counts too, where the transport has it.
const (
	samplePeriod = time.Minute // a reply counts in its period and in the next
	minSamples   = 3           // the first replies on a connection are slow anywhere
	// minTCPEstimate limits the trust in TCP, which sees only the first hop if a local proxy relays the connection.
	minTCPEstimate = 120 * time.Microsecond
)

// distance times one request of a link at a time.
type distance struct {
	call   uint32        // ID of that request; 0 = none
	sentAt time.Duration // monotonic

	samples           int           // in this period
	periodEnd         time.Duration // monotonic
	fastest, previous time.Duration // of this period and the one before; 0 = none
}

// answered records the reply to the timed request.
func (d *distance) answered(now time.Duration, conn interface{ MinRTT() (time.Duration, bool) }) {
	took := max(now-d.sentAt, 1)
	if d.samples >= minSamples && now >= d.periodEnd {
		d.samples, d.fastest, d.previous = 0, 0, d.fastest
	}
	if d.samples++; d.samples == minSamples {
		d.periodEnd = now + samplePeriod
		if rtt, ok := conn.MinRTT(); ok {
			took = min(took, max(2*rtt, minTCPEstimate)) // to the primary, and from there to its replica
		}
	}
	d.fastest = min(cmp.Or(d.fastest, took), took)
}

// RoundTrip estimates how long the peer takes to reply when neither node is busy. It returns 0 if that is unknown.
func (l *Link) RoundTrip() time.Duration {
	d := &l.distance
	if d.samples < minSamples {
		return d.previous
	}
	return min(d.fastest, cmp.Or(d.previous, d.fastest))
}
