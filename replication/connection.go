package replication

import (
	"fmt"
	"math"
	"time"
)

// Parts of NodeTimeout.
const (
	pingPart    = 4 // a quarter: how often a primary pings
	alongPart   = 8 // an eighth: how long after its last ping it pings again, where others ping as well
	silentAfter = 6 // eighths: after so long it takes the replica for silent, so that the map has it out of sync within NodeTimeout
)

// A stream that is of no use for a while rests. Its primary hardly pings, because a node may have streams to and from all others, and they
// would keep it awake. Nothing depends on such a stream: no write waits, and its copies are equal whether the replica answers or not. The
// next effect ends the rest, and so does a read of the replica's copies, which needs fresh proof that the stream stands (see Asks).
const (
	restAfter = 5 * time.Second  // of no use
	restPing  = 10 * time.Second // how often the primary of a resting stream pings
	asksEvery = time.Second      // how often a replica says that its copies are read
)

// chunkPatience is how much longer a replica may be silent for each chunk of a long effect: a busy machine applies them at
// 32 MB a second at least.
const chunkPatience = 2 * time.Millisecond

// patience is for how long the replica may say nothing before it counts as silent. It says nothing while it applies an
// effect, and that takes longer the longer the effect is. It does speak while an effect arrives, and behind each long one. So
// the longest one counts that it may have whole. All writes of its slots wait as long, so a replica that is down gets no such
// time. One that is often silent gets more: see silences.
func (s *Sender) patience() time.Duration {
	usual := s.opt.NodeTimeout * silentAfter / 8
	if s.mu.down {
		return usual
	}
	return s.mu.silences.longer(usual) + time.Duration(s.mu.buf.longest(s.mu.sent)/chunkSize)*chunkPatience
}

// SetDown says whether the cluster holds the replica for down. It counts from the next Tick on.
func (s *Sender) SetDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.down = down
}

// Open says that a connection and its bus handshake are complete. Take returns the hello.
func (s *Sender) Open(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.now = max(s.mu.now, now)
	s.mu.conn, s.mu.broken, s.mu.refused = connHello, nil, false
	s.mu.heard, s.mu.since = now, now
	s.mu.conns++
	s.mu.pace, s.mu.theirs = newPacing(), 0
	s.mu.control = appendFrame(s.mu.control[:0], frameHello, version, 0,
		s.opt.Incarnation, s.mu.stream, s.acked(), s.mu.buf.end, s.mu.conns)
	s.setHealthy()
}

// Closed says that the connection is gone, or that none could be made. refused: the replica's port refused it, so its
// process is gone.
func (s *Sender) Closed(now time.Duration, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.now = max(s.mu.now, now)
	if s.mu.conn != connClosed {
		s.mu.since = now
	}
	s.mu.conn, s.mu.broken, s.mu.refused = connClosed, nil, refused
	s.mu.control = s.mu.control[:0]
	s.setHealthy()
	s.look()
}

// Broken is the reason why the connection must be closed, or nil. The caller then calls Closed and makes another
// connection.
func (s *Sender) Broken() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.broken
}

// Receive reads what the replica sent. rest is the beginning of a frame, and has to be put in front of what is read next.
// After an error, the connection must be closed.
func (s *Sender) Receive(p []byte, now time.Duration) (rest []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.now = max(s.mu.now, now)
	for {
		if s.mu.broken != nil {
			return p, s.mu.broken
		}
		h, body, after, ok, err := cut(p, true)
		if err != nil || !ok {
			return p, err
		}
		if err := s.frame(h, body); err != nil {
			return p, err
		}
		p = after
		if h.typ == frameAck && h.info == infoAsks {
			continue
		}
		s.mu.heard = s.mu.now
		if s.mu.silent {
			s.mu.silent = false
			s.mu.silences.ended(s.mu.now, s.mu.incarnation)
			s.setHealthy()
		}
	}
}

func (s *Sender) frame(h header, body []byte) error {
	switch {
	case s.mu.conn == connHello && h.typ == frameWelcome:
		return s.welcome(h, body)
	case s.mu.conn == connStream && h.typ == frameAck:
		return s.ack(number(body, 0))
	case s.mu.conn == connStream && h.typ == frameUnequal:
		if offset := number(body, 0); offset > s.mu.sent {
			return fmt.Errorf("%w: slot %d is said to be unequal at %d, and %d was sent", ErrOrder, h.slot, offset, s.mu.sent)
		}
		s.unequal(h.slot, number(body, 0))
		return nil
	case s.mu.conn == connStream && h.typ == frameMap:
		s.mu.theirs = number(body, 0)
		s.look()
		return nil
	}
	return fmt.Errorf("%w: %s", ErrOrder, h.typ)
}

// welcome continues the stream where the replica has got to, or begins a new one.
func (s *Sender) welcome(h header, body []byte) error {
	if h.info != version {
		return fmt.Errorf("%w: %d, not %d", ErrVersion, h.info, version)
	}
	if s.mu.incarnation = number(body, 0); s.mu.incarnation < s.mu.expected {
		return fmt.Errorf("%w: start %d of the replica answers, and it has started %d times", ErrReplaced, s.mu.incarnation, s.mu.expected)
	}
	stream, offset := number(body, 1), number(body, 2)
	s.mu.conn = connStream
	if stream == s.mu.stream && offset >= s.acked() && offset <= s.mu.sent {
		// No acknowledgement yet: what the replica said of slots that it has lost may not have come, and is said again before that.
		s.mu.sent = offset
		s.resumed.Add(1)
	} else {
		s.reset()
	}
	s.mu.control = appendFrame(s.mu.control, frameStart, 0, 0, s.mu.stream, s.mu.sent)
	s.mu.pinged = s.mu.now
	s.setHealthy()
	s.look()
	return nil
}

// ack notes that the replica has applied the stream up to an offset.
func (s *Sender) ack(offset uint64) error {
	if offset < s.acked() || offset > s.mu.sent {
		return fmt.Errorf("%w: acknowledged up to %d; kept are %d to %d, sent", ErrOrder, offset, s.acked(), s.mu.sent)
	}
	if offset > s.acked() {
		s.mu.overflowed = false
	} else { // it asks for pings, or is taking a long frame
		s.mu.used = true
		if s.mu.resting {
			s.mu.resting, s.mu.usedAt = false, s.mu.now
			s.mu.heard = s.mu.now // it had nothing to answer until now
			s.ping(s.mu.now, pingPart)
		}
	}
	s.mu.buf.release(offset)
	s.mu.pace.acked(offset, s.mu.now)
	if offset >= s.mu.giantEnd {
		s.mu.giant = 0
	}
	if s.mu.sampleAt != 0 && offset >= s.mu.sampleAt {
		s.mu.lag, s.mu.sampleAt = s.mu.now-s.mu.sample, 0
	}
	s.passed()
	s.release()
	return nil
}

// Take appends to dst what is to be written now, up to about limit bytes. It stays with the Sender until it is acknowledged.
func (s *Sender) Take(dst []byte, limit int) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.broken != nil {
		return dst
	}
	dst = append(dst, s.mu.control...)
	s.mu.control = s.mu.control[:0]
	if s.mu.conn != connStream {
		return dst
	}
	s.carry()
	was := len(dst)
	dst = s.mu.buf.copy(dst, s.mu.sent, limit)
	s.mu.sent += uint64(len(dst) - was)
	return dst
}

// Pending is how many bytes Take has.
func (s *Sender) Pending() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.carry()
	switch {
	case s.mu.broken != nil:
		return 0
	case s.mu.conn != connStream:
		return len(s.mu.control)
	}
	return len(s.mu.control) + int(s.mu.buf.end-s.mu.sent)
}

// SilentAt is the latest time for the next Tick: if nothing comes from the replica until then, it is silent. The writes
// that wait for it depend on that.
func (s *Sender) SilentAt() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.silent || s.expectsNothing() {
		return math.MaxInt64
	}
	return s.mu.heard + s.patience()
}

// Tick is called about every tenth of the node timeout, with or without a connection: it pings, and notices silence (see Broken).
func (s *Sender) Tick(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	timeout := s.opt.NodeTimeout
	if !s.mu.ticked {
		s.mu.heard = max(s.mu.heard, now)
	} else if now-s.mu.now > timeout/2 {
		s.mu.heard = max(s.mu.heard, now-timeout/2) // this node itself stood still: messages of the replica may lie unread
		s.mu.awaitedAt = max(s.mu.awaitedAt, now-timeout/2)
	}
	s.mu.ticked, s.mu.now = true, max(s.mu.now, now)
	s.rest(now)
	s.mu.silences.tick(now, timeout, s.mu.incarnation, s.mu.silent)
	if now-s.mu.heard >= s.patience() && !s.expectsNothing() {
		s.mu.silent = true
		if s.mu.conn != connClosed && s.mu.broken == nil {
			s.mu.broken = ErrSilent
		}
		s.setHealthy()
	}
	if !s.lacksMap() {
		s.mu.awaited, s.mu.awaitedAt = s.mu.epoch, now
	}
	s.ping(now, pingPart)
	if s.mu.sampleAt == 0 && s.mu.buf.len() > 0 {
		s.mu.sample, s.mu.sampleAt = now, s.mu.buf.end
	}
	s.mu.buf.shrink()
	s.retryRefused()
	s.retryTaken()
	s.look()
}

// rest decides whether the stream rests.
func (s *Sender) rest(now time.Duration) {
	if s.mu.used || s.mu.conn != connStream {
		if s.mu.resting {
			s.mu.heard = max(s.mu.heard, now) // the replica had nothing to answer until now
		}
		s.mu.used, s.mu.usedAt = false, now
	}
	s.mu.resting = now-s.mu.usedAt >= restAfter
}

// Rests reports whether the stream rests, and nothing has come to it since the last Tick.
func (s *Sender) Rests() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.resting && !s.mu.used && s.mu.buf.len() == 0
}

// expectsNothing reports whether the replica has nothing to answer: the stream rests, and all of it is acknowledged.
func (s *Sender) expectsNothing() bool { return s.mu.resting && s.mu.buf.len() == 0 }

// PingAlong pings ahead of time, if the last ping is not too recent. It is called when another node has pinged this one. So
// the pings of all streams go out at the same time, and nodes that have nothing else to do wake up once for all of them.
func (s *Sender) PingAlong(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ping(now, alongPart)
}

// ping pings if the last ping was that part of NodeTimeout ago. While the stream rests, it must have been as much longer ago as pings are rarer.
func (s *Sender) ping(now, part time.Duration) {
	after := s.opt.NodeTimeout / part
	if s.mu.resting {
		after = restPing * pingPart / part
	}
	if s.mu.conn != connStream || s.mu.broken != nil || now-s.mu.pinged < after {
		return
	}
	if s.expectsNothing() {
		s.mu.heard = max(s.mu.heard, now)
	}
	s.mu.pinged = now
	used := s.mu.used
	s.control(framePing, 0, s.acked())
	s.mu.used = used
}
