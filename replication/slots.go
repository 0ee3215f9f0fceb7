package replication

import (
	"math/bits"

	"github.com/ringcache/ringcache/ring"
)

// How a primary carries a slot.
//
//	                     acknowledged
//	detached -> attaching ----------> live <-----------.
//	                |                  |               | acknowledged
//	                |    Unequal       |               |
//	                `---> unequal <----'   .-> ending -'
//	                         |             | walked
//	                         `--------> syncing
//	                            it does not wait for the replica here
//
// A reset brings all back to detached. Unequal comes from any state. A sync begins by emptying the copy. So none begins while
// the map has the copy in sync, because it may be the only complete one.
//
// The primary waits for the replica in a slot in three cases: the map has it in sync, a report may have claimed that it
// is, or the slot is live at a replica that answers. The last case begins earlier than necessary, and makes the claim
// safe: the barrier is the end of the effects whose replies did not wait for the replica, and the replica has acknowledged
// it when the claim is made.

// SetPeer says which start of the replica's process the map knows; 0 = the map does not say. It must be called before
// SetMap with that map. If the stream goes to an earlier process, that process is gone with all its data, even if the
// connection does not show it yet, and nothing may be claimed for it.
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

// SetMap makes the stream go by m. It must be called before any loop runs commands by that map, so that in slots which the
// node gains, replies wait from the first command on.
func (s *Sender) SetMap(m *ring.Map) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Epoch < s.mu.epoch {
		return
	}
	// Between two maps that this node has seen the replica may have been dropped, and have dropped its copy, and been added again. It was not
	// if it is in sync: it could not have been claimed since.
	gap := s.mu.epoch != 0 && m.Epoch > s.mu.epoch+1
	news, _ := m.Since(s.mu.epoch) // the others are as they were in all maps between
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
			c.state = slotDetached // positions are compared again; if a sync was under way, the replica itself sees that its copy is partial
		}
		s.setSlot(slot, c, by, leads, carries, inSync)
	}
	s.mu.hint, s.mu.news = 0, true
	s.release()
}

// goesBy reports whether a slot already agrees with a map, as most slots do.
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
		c.claim = 0 // reports of an earlier term decide nothing, nor do those about an earlier copy
		s.mu.retries.forget(slot)
	}
	c.term, c.inSync, c.copies = by.Epoch, inSync, inSyncCopies(by)
	s.changed(slot, c)
}

// Differs says that this node's keys of a slot are not what its position has told the replica. The replica gets the slot anew. The caller holds the slot's lock.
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

// changed updates everything that depends on a slot's fields, except Acked, which release updates.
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
	// Before release tells of acknowledgements: see Acked.
	s.dark.Store(int64(s.mu.counts[tallyDark]))
	if old>>tallyDark&1 == 1 && now>>tallyDark&1 == 0 {
		s.lit.Add(1)
	}
}

// sort puts a slot into the sets from which reports are made.
func (s *Sender) sort(slot uint16, c *carried) {
	s.mu.synced.Set(slot, c.inSync)
	s.mu.unequal.Set(slot, c.inSync && c.state == slotUnequal)
	s.mu.whole.Set(slot, !c.inSync && c.own && c.settled)
	s.mu.claimed.Set(slot, c.claim != 0)
}

// setHealthy looks whether the replica answers on a stream that stands.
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

// mark says what has to be done when the replica has acknowledged the stream up to an offset.
type mark struct {
	offset  uint64
	slot    uint16
	barrier bool // the slot's barrier; else the slot becomes live
}

// markQueue is in the order of offsets.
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

// keepMarks is for how many marks an idle queue keeps room.
const keepMarks = 256

// pop takes the first mark, if it is not beyond acked.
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

// passed handles the slots that have become live, or whose barrier has been reached, by an acknowledgement.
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

// unequal notes that the replica says a slot is not live there, as of an offset.
func (s *Sender) unequal(slot uint16, offset uint64) {
	c := s.slots.at(slot)
	if c == nil || !c.state.attached() || offset < c.since {
		return // it speaks of an earlier attachment, or of something that a sync has replaced since
	}
	if c.state == slotSyncing || c.state == slotEnding {
		s.mu.holdOff = s.mu.now + syncRetry
	}
	if c.state != slotAttaching { // there positions are compared, no more
		s.mu.retries.refused(slot, s.mu.now)
	}
	s.stopWalk(slot)
	c.state = slotUnequal
	s.changed(slot, c)
	s.release()
}
