package replication

import (
	"math/bits"

	"github.com/ringcache/ringcache/ring"
)

// States of a slot on a primary.
//
//	                     acknowledged
//	detached -> attaching ----------> live <-----------.
//	                |                  |               | acknowledged
//	                |    Diverged      |               |
//	                `---> diverged <---'   .-> ending -'
//	                         |             | scanned
//	                         `--------> syncing
//
// A reset detaches all slots, and any attached slot can diverge. A full sync clears the replica's slot, so it never
// starts while the primary waits for the replica, whose data may be the only other complete set.
//
// The primary waits for a replica that is in sync by the map, that a report may have claimed to be, or that is live and
// healthy. The last case makes claims safe: the primary first starts waiting, and claims only once the replica has
// acknowledged all earlier writes (senderSlot.barrier).

// SetPeer sets the replica's incarnation from a map, or 0 if unknown, and must precede SetMap. It ends a stream to an
// earlier incarnation, whose memory is gone even if the connection still looks alive.
func (s *Sender) SetPeer(incarnation uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.expected = max(s.mu.expected, incarnation)
	if s.mu.incarnation < s.mu.expected && s.mu.conn != connHello {
		if s.mu.conn == connStream {
			s.mu.broken = ErrReplaced
		}
		s.updateHealthy()
		s.rewind()
	}
}

// SetMap adopts m. Call it before any event loop uses m, so that replies in gained slots wait from the first command.
// The caller must hold no latch.
func (s *Sender) SetMap(m *ring.Map) { s.attachAhead(s.adopt(m)) }

// adopt switches to m. It returns the slots that must be attached before their first effect, because an absent replica
// that is out of sync may still match.
func (s *Sender) adopt(m *ring.Map) (ahead []uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Epoch < s.mu.epoch {
		return nil
	}
	// In skipped maps, the replica may have been removed, emptied and added again. If it is in sync it was not, because
	// only this node could have reported it as synced again.
	gap := s.mu.epoch != 0 && m.Epoch > s.mu.epoch+1
	before := s.mu.epoch
	changed, _ := m.Since(before)
	s.mu.epoch = m.Epoch
	self, peer := m.IndexOf(s.opt.Self), m.IndexOf(s.opt.Peer)
	for slot := range changed.All() {
		entry := &m.Slots[slot]
		isPrimary := self != ring.None && entry.Primary == self
		isReplica := isPrimary && peer != ring.None && entry.ReplicaAt(peer) >= 0
		c := s.slots.at(slot)
		if c == nil {
			if !isReplica {
				continue
			}
			c = s.slots.make(slot)
		}
		inSync := isReplica && entry.IsInSync(peer)
		if !gap && c.matches(entry, isReplica, inSync) {
			continue
		}
		if gap && !inSync && (c.state == slotAttaching || c.state == slotLive || c.state == slotEnding) {
			c.state = slotDetached // compare positions again; a replica detects an interrupted sync itself
		}
		unwritten := entry.Epoch > before || s.AwaitsAttach(slot)
		s.setSlot(slot, c, entry, isPrimary, isReplica, inSync)
		if unwritten && !inSync && c.state == slotDetached {
			ahead = append(ahead, slot)
		}
	}
	s.mu.hint, s.mu.reportDirty = 0, true
	s.publish()
	if !s.isAway() {
		return nil
	}
	return ahead
}

// matches reports whether the slot's state already agrees with its map entry.
func (ss *senderSlot) matches(entry *ring.Slot, isReplica, inSync bool) bool {
	return isReplica == (ss.state != slotNone) && (isReplica || ss.claim == 0) &&
		ss.term == entry.Epoch && ss.inSync == inSync && ss.inSyncCount == countInSync(entry)
}

func countInSync(entry *ring.Slot) uint8 { return uint8(bits.OnesCount8(entry.InSync)) }

// setSlot makes one slot agree with the map.
func (s *Sender) setSlot(slot uint16, c *senderSlot, entry *ring.Slot, isPrimary, isReplica, inSync bool) {
	switch {
	case isReplica && c.state == slotNone:
		c.state = slotDetached
	case !isReplica && c.state != slotNone:
		s.control(frameDetach, slot)
		s.stopScan(slot)
		c.state = slotNone
	}
	if !isPrimary || entry.Epoch != c.term || !isReplica {
		c.claim = 0 // reports about an earlier term or a removed replica no longer count
		s.mu.retries.forget(slot)
	}
	c.term, c.inSync, c.inSyncCount = entry.Epoch, inSync, countInSync(entry)
	s.changed(slot, c)
}

// ForceFullSync resyncs a slot whose local keys do not match its position. The caller must hold the slot's latch.
func (s *Sender) ForceFullSync(slot uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.diverged(slot, s.mu.buf.end)
}

func (s *Sender) stopScan(slot uint16) {
	if s.mu.syncing == int(slot) {
		s.mu.syncing, s.mu.scannedBytes = -1, 0
	}
}

// changed updates all state derived from a slot's fields, except Acked, which publish updates.
func (s *Sender) changed(slot uint16, c *senderSlot) {
	s.mu.reportDirty = true
	tracking := c.state == slotLive && s.mu.healthy
	if tracking && !c.tracking {
		c.barrier, c.settled = s.mu.buf.end, s.mu.durable == s.mu.buf.end
		if !c.settled {
			s.mu.marks.push(mark{c.barrier, slot, true})
		}
	}
	c.tracking = tracking
	s.updateReportSets(slot, c)
	waits := c.inSync || c.claim != 0 || tracking
	old, now := c.tallyBits.Load(), uint32(0)
	for tally, in := range [tallies]bool{
		tallyWaits:        waits,
		tallyUnverified:   waits && c.state != slotLive,
		tallyAwaitsAttach: waits && c.state == slotDetached && c.sentTerm != c.term,
		tallyAssigned:     c.state != slotNone,
		tallyEnding:       c.state == slotEnding,
		tallyDetached:     c.state == slotDetached,
		tallyReady:        c.state == slotDiverged && !waits && !s.mu.deferred.slots.Has(slot) && !s.mu.retries.backingOff(slot),
		tallyAttached:     c.state.attached(),
		tallySyncing:      c.state == slotSyncing,
		tallyLive:         c.state == slotLive,
		tallyDiverged:     c.state == slotDiverged,
	} {
		if in {
			now |= 1 << tally
		}
		if was := old>>tally&1 == 1; in && !was {
			s.mu.counts[tally]++
		} else if was && !in {
			s.mu.counts[tally]--
		}
	}
	if old == now {
		return
	}
	c.tallyBits.Store(now)
	// Store this before publish advances Acked, or a reply could be released for an unverified slot.
	s.unverified.Store(int64(s.mu.counts[tallyUnverified]))
	if old>>tallyUnverified&1 == 1 && now>>tallyUnverified&1 == 0 {
		s.verified.Add(1)
	}
}

func (s *Sender) updateReportSets(slot uint16, c *senderSlot) {
	s.mu.synced.Set(slot, c.inSync)
	s.mu.diverged.Set(slot, c.inSync && c.state == slotDiverged)
	s.mu.unmatched.Set(slot, c.inSync && c.state != slotLive)
	s.mu.caughtUp.Set(slot, !c.inSync && c.tracking && c.settled)
	s.mu.claimed.Set(slot, c.claim != 0)
}

func (s *Sender) updateHealthy() {
	s.mu.reportDirty = true
	s.unresponsive.Store(s.mu.silent || s.mu.refused)
	responsive := s.mu.conn == connStream && s.mu.broken == nil && !s.mu.silent
	healthy := responsive && s.caughtUp()
	if healthy == s.mu.healthy {
		return
	}
	s.mu.healthy = healthy
	for slot, c := range s.slots.all() {
		if c.state == slotLive {
			s.changed(slot, c)
		}
	}
	s.publish()
}

// mark is a slot transition that takes place when the replica acknowledges an offset.
type mark struct {
	offset  uint64
	slot    uint16
	barrier bool // the slot may then be reported as synced; if false, it becomes slotLive
}

// markQueue is a FIFO queue ordered by offset.
type markQueue struct {
	list []mark
	head int
}

func (q *markQueue) push(m mark) {
	if q.head > 0 && len(q.list) == cap(q.list) {
		q.list = q.list[:copy(q.list, q.list[q.head:])]
		q.head = 0
	}
	q.list = append(q.list, m)
}

// keepMarks is the capacity up to which an empty queue keeps its memory.
const keepMarks = 256

// pop removes and returns the first mark if its offset is acknowledged.
func (q *markQueue) pop(acked uint64) (m mark, ok bool) {
	if q.head == len(q.list) || q.list[q.head].offset > acked {
		return m, false
	}
	m = q.list[q.head]
	if q.head++; q.head == len(q.list) {
		q.reset()
	}
	return m, true
}

func (q *markQueue) reset() {
	if q.list, q.head = q.list[:0], 0; cap(q.list) > keepMarks {
		q.list = nil
	}
}

// processMarks performs the transitions whose offsets are durable. So a replica is in sync only once its journal has
// the slot.
func (s *Sender) processMarks() {
	for {
		m, ok := s.mu.marks.pop(s.mu.durable)
		if !ok {
			return
		}
		c := s.slots.at(m.slot)
		switch {
		case m.barrier:
			c.settled = c.settled || c.tracking && c.barrier == m.offset
			s.updateReportSets(m.slot, c)
			s.mu.reportDirty = true
		case (c.state == slotAttaching || c.state == slotEnding) && c.liveAt == m.offset:
			c.state = slotLive
			s.changed(m.slot, c)
		}
	}
}

// diverged records that the replica stopped applying a slot at an offset.
func (s *Sender) diverged(slot uint16, offset uint64) {
	c := s.slots.at(slot)
	if c == nil || !c.state.attached() || offset < c.since {
		return // stale: the slot has since been attached or synced again
	}
	if c.state == slotSyncing || c.state == slotEnding {
		s.mu.holdOff = s.mu.now + syncRetry
	}
	if c.state != slotAttaching { // differing positions at Attach are normal, and cause no backoff
		s.mu.retries.recordRefusal(slot, s.mu.now)
	}
	s.stopScan(slot)
	c.state = slotDiverged
	s.changed(slot, c)
	s.publish()
}
