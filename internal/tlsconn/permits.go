package tlsconn

import (
	"context"
	"slices"
	"sort"
	"time"
)

// A handshake needs a permit to process input. The expensive step is the answer to the ClientHello, and it is wasted
// unless the handshake then finishes. So handshakes that have been answered get permits before all others.
//
// The others are served oldest first. Under sustained overload that alone would admit nobody, because the oldest client
// is always about to reach its own timeout. Every second permit then goes to the newest. Serving only the newest would
// let one busy host starve the rest.

const (
	// overloadAge is the age of the oldest queued handshake at which an Acceptor counts as overloaded. It is below the
	// connect timeouts of common clients.
	overloadAge = 500 * time.Millisecond

	// maxPriorityReads limits the reads for which a handshake has priority, so that a client cannot keep it by sending
	// one byte at a time. A typical handshake takes four.
	maxPriorityReads = 32

	// stalledAfter is how long an answered handshake may wait for its peer before it counts as stalled.
	stalledAfter = time.Second
)

// phase is what a handshake is doing.
type phase uint8

const (
	awaitingPeer phase = iota
	queued
	computing
)

// permits decides which handshakes compute. MaxHandshakes bounds its queues, which are empty while a permit is free.
type permits struct {
	free                int
	finishing, starting []*handshake // oldest first
	choseNewest         bool
}

func (p *permits) queueOf(h *handshake) *[]*handshake {
	if h.hasPriority() {
		return &p.finishing
	}
	return &p.starting
}

// request gives h a permit, or queues h and returns false.
func (p *permits) request(h *handshake) bool {
	if p.free > 0 {
		p.free--
		h.phase = computing
		return true
	}
	q := p.queueOf(h)
	i := sort.Search(len(*q), func(i int) bool { return (*q)[i].accepted.After(h.accepted) })
	*q, h.phase = slices.Insert(*q, i, h), queued
	return false
}

// release takes h's permit, or withdraws its request.
func (p *permits) release(h *handshake, now time.Time) {
	switch h.phase {
	case awaitingPeer:
	case queued:
		p.dequeue(h)
	case computing:
		if next := p.next(now); next == nil {
			p.free++
		} else {
			p.dequeue(next)
			next.phase = computing
			next.granted <- struct{}{}
		}
	}
	h.phase = awaitingPeer
}

func (p *permits) dequeue(h *handshake) {
	q := p.queueOf(h)
	i := slices.Index(*q, h)
	*q = slices.Delete(*q, i, i+1)
}

// next chooses the handshake that gets a released permit, or returns nil.
func (p *permits) next(now time.Time) *handshake {
	switch {
	case len(p.finishing) > 0:
		return p.finishing[0]
	case len(p.starting) == 0:
		return nil
	}
	if p.choseNewest = !p.choseNewest && now.Sub(p.starting[0].accepted) >= overloadAge; p.choseNewest {
		return p.starting[len(p.starting)-1]
	}
	return p.starting[0]
}

func (h *handshake) hasPriority() bool { return !h.answered.IsZero() && h.reads <= maxPriorityReads }

// crowding ranks h for eviction: first by how many handshakes its source has, then by how little progress it makes.
func (h *handshake) crowding(stalledBefore time.Time) int {
	const progressing, notStarted, stalled, ranks = 0, 1, 2, 3
	rank := progressing
	switch {
	case h.phase == awaitingPeer && h.answered.Before(stalledBefore):
		rank = stalled
	case h.phase == queued && !h.hasPriority():
		rank = notStarted
	}
	return ranks*h.source.count + rank
}

// compute accounts for n bytes of input, and waits for a permit to process them. awaitPeer must follow, also after an
// error, which ends the handshake.
func (h *handshake) compute(n int) error {
	a := h.acceptor
	a.mu.Lock()
	if h.input += n; h.source != nil {
		for a.mu.input += n; a.mu.input > maxTotalInput; {
			a.evict(func(h *handshake) int { return h.input })
		}
	}
	if h.input > maxHandshakeInput {
		a.mu.Unlock()
		return errTooLarge
	}
	h.reads++
	granted := a.mu.permits.request(h)
	a.mu.Unlock()
	if granted {
		return context.Cause(h.ctx)
	}
	return h.awaitPermit()
}

// awaitPermit waits in the queue. That time does not count toward HandshakeTimeout.
func (h *handshake) awaitPermit() error {
	if h.timeout != nil && h.timeout.Stop() {
		left := time.Until(h.deadline)
		defer func() {
			h.deadline = time.Now().Add(left)
			h.timeout.Reset(left)
		}()
	}
	select {
	case <-h.granted:
	case <-h.ctx.Done():
	}
	if err := context.Cause(h.ctx); err != nil {
		return err
	}
	// A client that has its answer may have sent commands before it closed the connection.
	if h.answered.IsZero() && h.raw != nil && disconnected(h.raw) {
		return errAbandoned
	}
	return nil
}

// awaitPeer returns the permit, if h has one. It precedes all I/O, so that a stalled peer holds none.
func (h *handshake) awaitPeer(answering bool) {
	a, now := h.acceptor, time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.permits.release(h, now)
	if answering {
		h.answered = now
	}
}
