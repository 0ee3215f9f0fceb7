package replication

import (
	"math"

	"github.com/ringcache/ringcache/replication/txn"
)

// The unacknowledged part of a stream is its backlog, from which a replica catches up after an absence:
//   - The process that has read the stream resumes at its offset.
//   - Any other process replays it from the checkpoint. It first gets an Attach frame for each slot, so it follows the
//     slots that match, for example from its journal, and reports the others as diverged.
//   - A new primary attaches an absent replica before the slot's first effect, so a deposed primary can catch up too.
//
// Replies do not wait for a returning replica until it has the backlog. The backlog only saves full syncs, so it gives
// way when memory is short.
//
// Rejected: a reset when the connection is lost. The same process could not resume, and an in-sync replica that has
// missed nothing would become unverified.

// checkpoint is the state of a stream at an offset from which a new receiver can read it. It is valid until a later
// offset is acknowledged.
type checkpoint struct {
	offset uint64
	slots  []checkpointSlot // those about which frames may follow without an Attach frame
}

type checkpointSlot struct {
	slot uint16
	term uint64
	at   Position
}

// unknownPosition is a position that no replica has. Unlike a partial one, it is valid in an Attach frame.
var unknownPosition = Position{Term: math.MaxUint64}

// attachSize is the length of an Attach frame in bytes.
const attachSize = headerSize + 4*8

// start returns the offset at which a replay begins. Its Attach frames take the place of bytes that were discarded,
// among which was one such frame for each of the slots.
func (cp *checkpoint) start() uint64 { return cp.offset - uint64(len(cp.slots))*attachSize }

// beginCheckpoint returns a new checkpoint at the end of the stream, whose positions are still unknown. It returns nil
// if an earlier one is valid, or if later frames may refer to a pre-sent value.
func (s *Sender) beginCheckpoint() *checkpoint {
	if s.mu.checkpoint != nil || len(s.mu.preSent.list) > 0 {
		return nil
	}
	cp := &checkpoint{offset: s.mu.buf.end}
	for slot, c := range s.slots.all() {
		if c.state != slotNone && c.state != slotDetached {
			cp.slots = append(cp.slots, checkpointSlot{slot, c.sentTerm, unknownPosition})
		}
	}
	s.mu.checkpoint, s.mu.lastTxn = cp, txn.ID{}
	return cp
}

// completeCheckpoint fills in the positions of the slots that have had no frame since. The caller must hold no lock.
func (s *Sender) completeCheckpoint(cp *checkpoint) {
	for i := range cp.slots {
		entry := &cp.slots[i]
		s.withSlot(entry.slot, func(c *senderSlot) {
			at := s.opt.Positions.Get(entry.slot)
			if unchanged := max(c.since, c.last.Load()) <= cp.offset; unchanged && c.state.compared() && !at.Partial() {
				entry.at = at
			}
		})
	}
}

// withSlot calls fn under the slot's latch and the Sender's mutex.
func (s *Sender) withSlot(slot uint16, fn func(*senderSlot)) {
	s.opt.Source.Lock(slot)
	defer s.opt.Source.Unlock(slot)
	s.mu.Lock()
	defer s.mu.Unlock()
	fn(s.slots.at(slot))
}

// reset discards the backlog, and starts a new stream in which all slots are detached. Offsets continue.
func (s *Sender) reset() {
	s.mu.checkpoint, s.mu.lastTxn = &checkpoint{offset: s.mu.buf.end}, txn.ID{}
	s.resetPreSent()
	s.restartStream(false)
	s.mu.buf.shrink()
}

// rewind starts a new stream for a receiver that cannot resume: at the checkpoint, if there is one.
func (s *Sender) rewind() {
	if s.mu.checkpoint == nil || s.mu.counts[tallyAttached] == 0 {
		s.reset()
		return
	}
	s.control(framePing, 0, 0) // slots must not become live by an acknowledgement of the checkpoint's offset
	s.restartStream(true)
}

// restartStream starts a new stream at the checkpoint. No slot is known to match afterwards. With replays, the stream
// itself compares the slots that matched, and the others are attached again.
func (s *Sender) restartStream(replays bool) {
	at := s.mu.checkpoint.offset
	s.release(at)
	s.mu.stream, s.mu.sent, s.mu.durable = newStreamID(), at, at
	s.mu.marks.reset()
	s.mu.syncing, s.mu.hint = -1, 0
	s.mu.scannedBytes, s.mu.syncedBytes = 0, 0
	for slot, c := range s.slots.all() {
		switch {
		case replays && c.state.compared():
			if c.since <= at {
				c.since = 0 // a Diverged frame may name any offset of the checkpoint's Attach frames
			}
			s.liveWhenAcked(slot, c, slotAttaching)
		case c.state != slotNone && c.state != slotDetached:
			c.state = slotDetached
			s.changed(slot, c)
		}
	}
	s.publish()
}

// appendReplay appends the frames that begin the stream for a new receiver, up to the checkpoint's offset.
func (s *Sender) appendReplay(dst []byte) []byte {
	cp := s.mu.checkpoint
	dst = appendFrame(dst, frameStart, 0, 0, s.mu.stream, cp.start())
	for _, e := range cp.slots {
		dst = appendFrame(dst, frameAttach, 0, e.slot, s.mu.epoch, e.term, e.at.Term, e.at.Seq)
	}
	return dst
}

// release discards the bytes before an offset.
func (s *Sender) release(offset uint64) {
	s.mu.buf.release(offset)
	if offset >= s.mu.giantEnd {
		s.mu.giant = 0
	}
	if cp := s.mu.checkpoint; cp != nil && offset > cp.offset {
		s.mu.checkpoint = nil
	}
}

// overflow resets the stream because the replica lags too far. Its slots stay detached until it connects.
func (s *Sender) overflow() {
	s.mu.overflowed = true
	if s.mu.conn != connClosed {
		s.mu.broken = ErrOverflow
	}
	s.updateHealthy()
	s.reset()
}

// caughtUp reports whether the replica has acknowledged its backlog. If much has been added meanwhile, that counts as
// backlog too, because replies would have to wait for it.
func (s *Sender) caughtUp() bool {
	if !s.mu.healthy && s.acked() >= s.mu.backlogEnd && s.mu.buf.len() > s.opt.Buffer/replyLagDivisor {
		s.mu.backlogEnd = s.mu.buf.end
	}
	return s.acked() >= s.mu.backlogEnd
}

// maySend reports whether the stream may flow. A backlog is sent no faster than the replica's disk takes it, like a
// full sync. Otherwise the backlogs of several primaries would overflow its journal.
func (s *Sender) maySend() bool { return s.mu.conn == connStream && !s.awaitsDisk() }

func (s *Sender) awaitsDisk() bool { return s.onlyBacklog() && s.diskLags() }

// onlyBacklog reports whether the replica is away or catching up, and no reply waits for it.
func (s *Sender) onlyBacklog() bool { return !s.mu.healthy && s.mu.counts[tallyWaits] == 0 }

// mayAppend reports whether the node has the memory to append a long argument. A backlog would need a copy of one that
// is in the keyspace, and trimBacklog comes too late for that.
func (s *Sender) mayAppend(arg []byte) bool {
	copies := len(arg) >= zeroCopyMin && s.onlyBacklog() && s.opt.Mutable != nil && s.opt.Mutable(arg)
	return !copies || s.opt.MayKeep == nil || s.opt.MayKeep(s.mu.buf.len()+len(arg))
}

// isAway reports whether slots may be attached before the replica has their map. The stream stalls until it has, so
// either no reply may wait for the replica, or it must have missed its pings.
func (s *Sender) isAway() bool {
	quiet := s.mu.now-s.mu.lastContact >= 2*s.opt.NodeTimeout/pingDivisor
	return !s.mu.healthy || quiet || s.mu.counts[tallyWaits] == 0
}

// attachAhead attaches slots without waiting for a connection. The caller must hold no lock.
func (s *Sender) attachAhead(slots []uint16) {
	for _, slot := range slots {
		s.withSlot(slot, func(c *senderSlot) {
			if c.state == slotDetached && !s.mu.overflowed {
				s.attach(slot, c)
				s.publish()
			}
		})
	}
}

// trimBacklog discards a backlog for which no reply waits, if no slot is left in it or the node lacks the memory.
func (s *Sender) trimBacklog() {
	bytes := s.mu.buf.len()
	if !s.onlyBacklog() {
		bytes = 0
	}
	s.backlog.Store(int64(bytes))
	switch {
	case bytes == 0:
		return
	case s.mu.counts[tallyAttached] == 0 && s.mu.conn != connStream:
		s.reset()
	case s.opt.MayKeep != nil && !s.opt.MayKeep(bytes):
		s.overflow()
	}
	s.backlog.Store(int64(s.mu.buf.len()))
}

// Backlog returns the bytes that were kept at the last Tick for a replica that is away or catching up, and on
// which no reply waits. It takes no lock.
func (s *Sender) Backlog() int { return int(s.backlog.Load()) }

// Replayable reports whether a new process of the replica could catch up from the backlog, given its journal.
func (s *Sender) Replayable() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.checkpoint != nil && s.mu.counts[tallyAttached] > 0
}
