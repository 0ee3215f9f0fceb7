package proxy

import "time"

// What tests of package server look at and change. Nothing else uses it.

// Backdate makes it older than it is.
func (b *Wait) Backdate(by time.Duration) {
	b.since -= by
	b.k.flights[b.flight-1].deadline -= by
}

// InFlight is how many requests the peer has not answered, but for those that wait for keys, how long these are, and how much room is kept for the next ones.
func (k *Link) InFlight() (requests, bytes, kept int) {
	if k.cur != nil {
		kept = cap(k.cur.buf)
	}
	return k.inflight, k.bytes[0] + k.bytes[1], kept
}

// Len is to how many nodes there are links, whether they stand or not.
func (l *Proxy) Len() int { return len(l.links) }

// PassNumbers has so many writes come and go that one which waits since before them is kept in the list of old ones.
func (l *Proxy) PassNumbers() { l.numbers[kindOf(true)].pass() }

// pass has as many requests come and go as the bitmap has room for.
func (n *numbering) pass() {
	n.open = append(n.open, make([]uint64, maxOpenNumbers/64-len(n.open))...)
	n.next = n.base + maxOpenNumbers
	n.skip()
}
