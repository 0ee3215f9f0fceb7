package replication

import (
	"fmt"
	"math"
	"time"
)

// Fractions of NodeTimeout.
const (
	pingDivisor      = 4 // ping interval
	earlyPingDivisor = 8 // minimum interval for PingEarly
	timeoutEighths   = 6 // replica timeout; leaves time to update the in-sync set within NodeTimeout
)

// An unused stream becomes idle and pings rarely, so that a node with many streams can sleep. That is safe because no
// write waits for it. The next effect ends the idle state, and so does a replica read (see Receiver.RequestPings).
const (
	idleAfter           = 5 * time.Second
	idlePingInterval    = 10 * time.Second
	pingRequestInterval = time.Second
)

// timeoutPerChunk extends the replica timeout for long effects. It assumes that they are applied at 32 MB/s or more.
const timeoutPerChunk = 2 * time.Millisecond

// replicaTimeout returns how long the replica may stay silent. A replica sends nothing while it applies an effect, so
// the timeout grows with the longest one that it may have received, and after repeated timeouts (timeoutHistory).
// Writes wait that long, so a replica that is down gets no extension.
func (s *Sender) replicaTimeout() time.Duration {
	usual := s.opt.NodeTimeout * timeoutEighths / 8
	if s.mu.down {
		return usual
	}
	return s.mu.timeouts.extend(usual) + time.Duration(s.mu.buf.longest(s.mu.sent)/chunkSize)*timeoutPerChunk
}

// SetDown records whether the cluster considers the replica down. It takes effect at the next Tick.
func (s *Sender) SetDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.down = down
}

// Open starts a new connection, after its bus handshake. The next Take returns the hello frame.
func (s *Sender) Open(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.now = max(s.mu.now, now)
	s.mu.conn, s.mu.broken, s.mu.refused = connHello, nil, false
	s.mu.lastContact, s.mu.since = now, now
	s.mu.conns++
	s.mu.pace, s.mu.peerEpoch = newPacing(), 0
	s.mu.control = appendFrame(s.mu.control[:0], frameHello, version, 0,
		s.opt.Incarnation, s.mu.stream, s.acked(), s.mu.buf.end, s.mu.conns)
	s.updateHealthy()
}

// Closed records a lost connection or a failed dial. refused means that the replica's process is not serving. The
// caller must hold no latch.
func (s *Sender) Closed(now time.Duration, refused bool) {
	if cp := s.closed(now, refused); cp != nil {
		s.completeCheckpoint(cp)
	}
}

func (s *Sender) closed(now time.Duration, refused bool) *checkpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.now = max(s.mu.now, now)
	if s.mu.conn != connClosed {
		s.mu.since = now
	}
	s.mu.conn, s.mu.broken, s.mu.refused = connClosed, nil, refused
	s.mu.control = s.mu.control[:0]
	s.updateHealthy()
	s.setBackpressure(NoBackpressure)
	return s.beginCheckpoint()
}

// Broken returns why the connection must be closed, or nil. The caller then calls Closed and reconnects.
func (s *Sender) Broken() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.broken
}

// Receive processes bytes from the replica. rest is an incomplete frame, which the caller must prepend to the next
// read. After an error, the connection must be closed.
func (s *Sender) Receive(p []byte, now time.Duration) (rest []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.now = max(s.mu.now, now)
	for {
		if s.mu.broken != nil {
			return p, s.mu.broken
		}
		h, body, after, ok, err := parseFrame(p, true)
		if err != nil || !ok {
			return p, err
		}
		if err := s.handleFrame(h, body); err != nil {
			return p, err
		}
		p = after
		if h.typ == frameAck && h.info == infoPingRequest || h.typ == framePressure {
			continue // unsolicited, so the replica may not hear this node
		}
		s.mu.lastContact = s.mu.now
		if s.mu.silent {
			s.mu.silent = false
			s.mu.timeouts.recovered(s.mu.now, s.mu.incarnation)
			s.updateHealthy()
		}
	}
}

func (s *Sender) handleFrame(h header, body []byte) error {
	switch {
	case s.mu.conn == connHello && h.typ == frameWelcome:
		return s.handleWelcome(h, body)
	case s.mu.conn == connStream && h.typ == frameAck:
		return s.handleAck(number(body, 0), h.info == 0)
	case s.mu.conn == connStream && h.typ == frameSynced:
		return s.handleSynced(number(body, 0))
	case s.mu.conn == connStream && h.typ == framePressure:
		s.setBackpressure(Backpressure(h.info))
		return nil
	case s.mu.conn == connStream && h.typ == frameDiverged:
		if offset := number(body, 0); offset > s.mu.sent {
			return fmt.Errorf("%w: slot %d is reported diverged at %d, and %d was sent", ErrOrder, h.slot, offset, s.mu.sent)
		}
		s.diverged(h.slot, number(body, 0))
		return nil
	case s.mu.conn == connStream && h.typ == frameMap:
		s.mu.peerEpoch = number(body, 0)
		s.updateNeedsSync()
		return nil
	}
	return fmt.Errorf("%w: %s", ErrOrder, h.typ)
}

// handleWelcome resumes the stream at the replica's offset, or starts a new stream.
func (s *Sender) handleWelcome(h header, body []byte) error {
	if h.info != version {
		return fmt.Errorf("%w: %d, not %d", ErrVersion, h.info, version)
	}
	if s.mu.incarnation = number(body, 0); s.mu.incarnation < s.mu.expected {
		return fmt.Errorf("%w: replica incarnation %d, expected %d", ErrReplaced, s.mu.incarnation, s.mu.expected)
	}
	stream, offset := number(body, 1), number(body, 2)
	s.mu.conn = connStream
	if stream == s.mu.stream && offset >= s.acked() && offset <= s.mu.sent {
		// Do not treat offset as acknowledged: Diverged frames may have been lost, and are resent before the next Ack.
		s.mu.sent = offset
		s.resumed.Add(1)
		s.mu.control = appendFrame(s.mu.control, frameStart, 0, 0, s.mu.stream, offset)
	} else {
		s.rewind()
		s.mu.control = s.appendReplay(s.mu.control)
	}
	s.mu.pinged, s.mu.backlogEnd = s.mu.now, s.mu.buf.end
	s.updateHealthy()
	s.updateNeedsSync()
	return nil
}

func (s *Sender) handleAck(offset uint64, synced bool) error {
	if cp := s.mu.checkpoint; cp != nil && cp.start() <= offset && offset < s.acked() {
		return nil // the replica is reading the checkpoint's Attach frames
	}
	if offset < s.acked() || offset > s.mu.sent {
		return fmt.Errorf("%w: acknowledged offset %d is outside %d to %d", ErrOrder, offset, s.acked(), s.mu.sent)
	}
	if offset > s.acked() {
		s.mu.overflowed = false
	} else { // a repeated offset means that the replica requests pings, or is receiving a long frame
		s.mu.used = true
		if s.mu.idle {
			s.mu.idle, s.mu.usedAt = false, s.mu.now
			s.mu.lastContact = s.mu.now // no response was due while idle
			s.ping(s.mu.now, pingDivisor)
		}
	}
	s.release(offset)
	s.mu.pace.acked(offset, s.mu.now)
	if s.mu.sampleAt != 0 && offset >= s.mu.sampleAt {
		s.mu.lag, s.mu.sampleAt = s.mu.now-s.mu.sample, 0
	}
	if synced {
		s.mu.durable = offset
	}
	if !s.mu.healthy {
		s.updateHealthy()
	}
	s.processMarks()
	s.publish()
	return nil
}

// Take appends up to about limit unsent bytes to dst. The Sender keeps them until they are acknowledged.
func (s *Sender) Take(dst []byte, limit int) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.broken != nil {
		return dst
	}
	dst, s.mu.control = append(dst, s.mu.control...), nil
	if !s.maySend() {
		return dst
	}
	s.pumpPreSent()
	was := len(dst)
	dst = s.mu.buf.copy(dst, s.mu.sent, limit)
	s.mu.sent += uint64(len(dst) - was)
	return dst
}

// Pending returns the number of bytes available to Take.
func (s *Sender) Pending() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pumpPreSent()
	switch {
	case s.mu.broken != nil:
		return 0
	case !s.maySend():
		return len(s.mu.control)
	}
	return len(s.mu.control) + int(s.mu.buf.end-s.mu.sent)
}

// Buffered returns the number of bytes that the replica has not acknowledged.
func (s *Sender) Buffered() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.buf.len()
}

// SilentAt returns when the replica times out unless it responds. Call Tick by then, because writes are waiting.
func (s *Sender) SilentAt() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.silent || !s.expectsAnswer() {
		return math.MaxInt64
	}
	return s.mu.lastContact + s.replicaTimeout()
}

// Tick sends pings and detects timeouts (see Broken). Call it about ten times per NodeTimeout, even if disconnected.
func (s *Sender) Tick(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	timeout := s.opt.NodeTimeout
	if !s.mu.ticked {
		s.mu.lastContact = max(s.mu.lastContact, now)
	} else if now-s.mu.now > timeout/2 {
		s.mu.lastContact = max(s.mu.lastContact, now-timeout/2) // this node stalled, so responses may be unread
		s.mu.awaitedAt = max(s.mu.awaitedAt, now-timeout/2)
	}
	s.mu.ticked, s.mu.now = true, max(s.mu.now, now)
	s.updateIdle(now)
	s.mu.timeouts.tick(now, timeout, s.mu.incarnation, s.mu.silent)
	if now-s.mu.lastContact >= s.replicaTimeout() && s.expectsAnswer() {
		s.mu.silent = true
		if s.mu.conn != connClosed && s.mu.broken == nil {
			s.mu.broken = ErrSilent
		}
		s.updateHealthy()
	}
	if !s.lacksMap() {
		s.mu.awaited, s.mu.awaitedAt = s.mu.epoch, now
	}
	s.ping(now, pingDivisor)
	if s.mu.sampleAt == 0 && s.mu.buf.len() > 0 {
		s.mu.sample, s.mu.sampleAt = now, s.mu.buf.end
	}
	s.trimBacklog()
	s.mu.buf.shrink()
	s.retryRefused()
	s.retryDeferred()
	s.updateNeedsSync()
}

func (s *Sender) updateIdle(now time.Duration) {
	if s.mu.used || s.mu.conn != connStream || s.Backpressure() == PauseWrites {
		if s.mu.idle {
			s.mu.lastContact = max(s.mu.lastContact, now) // no response was due while idle
		}
		s.mu.used, s.mu.usedAt = false, now
	}
	s.mu.idle = now-s.mu.usedAt >= idleAfter
}

// Idle reports whether the stream is idle, and has been unused since the last Tick.
func (s *Sender) Idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.idle && !s.mu.used && s.mu.buf.len() == 0
}

// expectsNothing reports whether the stream is idle and fully acknowledged.
func (s *Sender) expectsNothing() bool { return s.mu.idle && s.mu.buf.len() == 0 }

// expectsAnswer reports whether silence is a failure. A backlog that waits for the disk holds back the pings too.
func (s *Sender) expectsAnswer() bool {
	paused := s.mu.conn == connStream && !s.mu.down && s.awaitsDisk()
	return !paused && !s.expectsNothing()
}

// PingEarly pings ahead of schedule, unless the last ping is recent. Calling it when another node's ping arrives aligns
// the pings of all streams, so that idle nodes wake up only once for them.
func (s *Sender) PingEarly(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ping(now, earlyPingDivisor)
}

// ping sends a ping if NodeTimeout/divisor has passed since the last one, or proportionally more while idle.
func (s *Sender) ping(now, divisor time.Duration) {
	after := s.opt.NodeTimeout / divisor
	if s.mu.idle {
		after = idlePingInterval * pingDivisor / divisor
	}
	if s.mu.conn != connStream || s.mu.broken != nil || now-s.mu.pinged < after {
		return
	}
	if s.expectsNothing() {
		s.mu.lastContact = max(s.mu.lastContact, now)
	}
	s.mu.pinged = now
	used := s.mu.used
	echo := s.acked()
	if s.mu.checkpoint != nil {
		echo = 0 // a replay would deliver it to another process, whose acknowledgements it does not confirm
	}
	s.control(framePing, 0, echo)
	s.mu.used = used
}
