package bus

import "time"

const (
	defaultMinBackoff = 20 * time.Millisecond
	// DialLost is when a dial without an outcome stops blocking the next one. An event loop drops a connection
	// without notice if the process is out of file descriptors.
	DialLost = 2 * DialTimeout
)

// backoff decides when to dial again. The delay doubles with each failure. All times are on one monotonic clock.
type backoff struct {
	min, max time.Duration

	dialing time.Duration // until when the current dial may still succeed; 0 if there is none
	next    time.Duration // earliest time of the next dial
	delay   time.Duration // the wait after the next failure; 0 means b.min
}

// begin reports whether a dial may start now, and if so records it.
func (b *backoff) begin(now time.Duration) bool {
	if now < b.dialing || now < b.next {
		return false
	}
	b.dialing = now + DialLost
	return true
}

func (b *backoff) opened() { b.dialing = 0 }

// failed records a failed dial, and reports whether it has raised the delay to max.
func (b *backoff) failed(now time.Duration) (reachedMax bool) {
	before := b.delay
	b.dialing, b.next = 0, now+b.step()
	return before < b.max && b.delay == b.max
}

// lost records the end of a connection. A useful connection resets the delay.
func (b *backoff) lost(now time.Duration, useful bool) {
	if useful {
		b.next, b.delay = now, 0
	} else {
		b.next = now + b.step()
	}
}

// skip allows the next dial at once, without resetting the delay.
func (b *backoff) skip() { b.next = 0 }

// step returns the current delay and doubles it.
func (b *backoff) step() time.Duration {
	delay := max(b.delay, b.min)
	b.delay = min(2*delay, b.max)
	return delay
}
