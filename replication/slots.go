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

// SetPeer sets the replica's incarnation from a map, or 0 if unknown, and must precede SetMap. It resets a stream to an
// earlier incarnation, whose data is gone even if the connection still looks alive.
func (s *Sender) SetPeer(incarnation uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.expected = max(s.mu.expected, incarnation)
	if s.mu.incarnation < s.mu.expected && s.mu.conn != connHello {
		if s.mu.conn == connStream {
			s.mu.broken = ErrReplaced
		}
		s.setHealthy()
		s.reset()
	}
}

// SetMap adopts m. Call it before any event loop uses m, so that replies in gained slots wait from the first command.
func (s *Sender) SetMap(m *ring.Map) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Epoch < s.mu.epoch {
		return
	}
	// In skipped maps, the replica may have been removed, emptied and added again. If it is in sync it was not, because
	// only this node could have reported it as synced again.
	gap := s.mu.epoch != 0 && m.Epoch > s.mu.epoch+1
	news, _ := m.Since(s.mu.epoch)
	s.mu.epoch = m.Epoch
	self, peer := m.IndexOf(s.opt.Self), m.IndexOf(s.opt.Peer)
	for slot := range news.All() {
		by := &m.Slots[slot]
		leads := self != ring.None && by.Primary == self
		carries := leads && peer != ring.None && by.ReplicaAt(peer) >= 0
		c := s.slots.at(slot)
		if c == nil {
			if !carries {
				continue
			}
			c = s.slots.make(slot)
		}
		inSync := carries && by.IsInSync(peer)
		if !gap && c.goesBy(by, carries, inSync) {
			continue
		}
		if gap && !inSync && (c.state == slotAttaching || c.state == slotLive || c.state == slotEnding) {
			c.state = slotDetached // compare positions again; a replica detects an interrupted sync itself
		}
		s.setSlot(slot, c, by, leads, carries, inSync)
	}
	s.mu.hint, s.mu.news = 0, true
	s.release()
}

// matches reports whether the slot's state already agrees with its map entry.
func (c *carried) goesBy(by *ring.Slot, carries, inSync bool) bool {
	return carries == (c.state != slotNone) && (carries || c.claim == 0) &&
		c.term == by.Epoch && c.inSync == inSync && c.copies == inSyncCopies(by)
}

func inSyncCopies(by *ring.Slot) uint8 { return uint8(bits.OnesCount8(by.InSync)) }

// setSlot makes one slot agree with the map.
func (s *Sender) setSlot(slot uint16, c *carried, by *ring.Slot, leads, carries, inSync bool) {
	switch {
	case carries && c.state == slotNone:
		c.state = slotDetached
	case !carries && c.state != slotNone:
		s.control(frameDetach, slot)
		s.stopWalk(slot)
		c.state = slotNone
	}
	if !leads || by.Epoch != c.term || !carries {
		c.claim = 0 // claims about an earlier term or replica are void
		s.mu.retries.forget(slot)
	}
	c.term, c.inSync, c.copies = by.Epoch, inSync, inSyncCopies(by)
	s.changed(slot, c)
}

// ForceFullSync resyncs a slot whose local keys do not match its position. The caller must hold the slot's latch.
func (s *Sender) Differs(slot uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unequal(slot, s.mu.buf.end)
}

func (s *Sender) stopWalk(slot uint16) {
	if s.mu.syncing == int(slot) {
		s.mu.syncing = -1
	}
}

// changed updates all state derived from a slot's fields, except Acked, which publish updates.
func (s *Sender) changed(slot uint16, c *carried) {
	s.mu.news = true
	own := c.state == slotLive && s.mu.healthy
	if own && !c.own {
		c.barrier, c.settled = s.mu.buf.end, s.acked() == s.mu.buf.end
		if !c.settled {
			s.mu.marks.push(mark{c.barrier, slot, true})
		}
	}
	c.own = own
	s.sort(slot, c)
	waits := c.inSync || c.claim != 0 || own
	old, now := c.tags.Load(), uint32(0)
	for tally, in := range [tallies]bool{
		tallyWaits:    waits,
		tallyDark:     waits && c.state != slotLive,
		tallyUntold:   waits && c.state == slotDetached && c.told != c.term,
		tallyDetached: c.state == slotDetached,
		tallyReady:    c.state == slotUnequal && !waits && !s.mu.taken.slots.Has(slot) && !s.mu.retries.holds(slot),
		tallySyncing:  c.state == slotSyncing,
		tallyLive:     c.state == slotLive,
		tallyUnequal:  c.state == slotUnequal,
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
	c.tags.Store(now)
	// This must precede publish; see Acked.
	s.dark.Store(int64(s.mu.counts[tallyDark]))
	if old>>tallyDark&1 == 1 && now>>tallyDark&1 == 0 {
		s.lit.Add(1)
	}
}

func (s *Sender) sort(slot uint16, c *carried) {
	s.mu.synced.Set(slot, c.inSync)
	s.mu.unequal.Set(slot, c.inSync && c.state == slotUnequal)
	s.mu.whole.Set(slot, !c.inSync && c.own && c.settled)
	s.mu.claimed.Set(slot, c.claim != 0)
}

func (s *Sender) setHealthy() {
	s.mu.news = true
	healthy := s.mu.conn == connStream && s.mu.broken == nil && !s.mu.silent
	if healthy == s.mu.healthy {
		return
	}
	s.mu.healthy = healthy
	for slot, c := range s.slots.all() {
		if c.state == slotLive {
			s.changed(slot, c)
		}
	}
	s.release()
}

// mark is a slot transition that takes place when the replica acknowledges an offset.
type mark struct {
	offset  uint64
	slot    uint16
	barrier bool // offset is the slot's barrier; otherwise the slot becomes live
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

// processMarks performs the transitions whose offsets have been acknowledged.
func (s *Sender) passed() {
	for {
		m, ok := s.mu.marks.pop(s.acked())
		if !ok {
			return
		}
		c := s.slots.at(m.slot)
		switch {
		case m.barrier:
			c.settled = c.settled || c.own && c.barrier == m.offset
			s.sort(m.slot, c)
			s.mu.news = true
		case (c.state == slotAttaching || c.state == slotEnding) && c.mark == m.offset:
			c.state = slotLive
			s.changed(m.slot, c)
		}
	}
}

// markDiverged records that the replica stopped applying a slot at an offset.
func (s *Sender) unequal(slot uint16, offset uint64) {
	c := s.slots.at(slot)
	if c == nil || !c.state.attached() || offset < c.since {
		return // stale: the slot has since been attached or synced again
	}
	if c.state == slotSyncing || c.state == slotEnding {
		s.mu.holdOff = s.mu.now + syncRetry
	}
	if c.state != slotAttaching { // a position mismatch is no refusal
		s.mu.retries.refused(slot, s.mu.now)
	}
	s.stopWalk(slot)
	c.state = slotUnequal
	s.changed(slot, c)
	s.release()
}
