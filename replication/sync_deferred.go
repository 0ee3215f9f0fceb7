package replication

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

// deferredSyncs holds the slots whose full sync waits for uncommitted changes or a backlog. ResumeSync and each Tick
// retry them. A sync that has started blocks all others, so it is abandoned after waiting for NodeTimeout.
type taken struct {
	slots ring.SlotSet
	since time.Duration // when the running sync began to wait, or 0
}

// deferSync reports whether a slot's full sync must wait, and records that. The caller must hold the slot's latch.
func (s *Sender) isTaken(slot uint16) bool {
	// A replica without transaction support must also wait until the slot's outcomes are forgotten.
	if !s.opt.Positions.isUnsettled(slot) && (s.opt.Positions.Plain(slot) || s.transactions()) && (s.opt.Behind == nil || !s.opt.Behind(slot)) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.slots.at(slot)
	if s.mu.syncing == int(slot) {
		if s.mu.taken.since == 0 {
			s.mu.taken.since = s.mu.now
		} else if s.mu.now-s.mu.taken.since >= s.opt.NodeTimeout {
			s.mu.taken.since = 0
			s.stopWalk(slot)
			c.state = slotUnequal
		}
	}
	s.mu.taken.slots.Add(slot)
	s.changed(slot, c)
	s.look()
	return true
}

// ResumeSync retries a deferred full sync after a transaction or backlog has ended, and reports whether Sync now has
// work. The caller must hold the slot's latch.
func (s *Sender) Free(slot uint16) bool {
	c := s.slots.at(slot)
	if c == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.taken.slots.Has(slot) {
		return false
	}
	s.mu.taken.slots.Remove(slot)
	s.changed(slot, c)
	s.look()
	return s.work.Load()
}

func (s *Sender) retryTaken() {
	for slot := range s.mu.taken.slots.All() {
		s.mu.taken.slots.Remove(slot)
		s.changed(slot, s.slots.at(slot))
	}
}

func (s *Sender) transactions() bool { return s.opt.Transactions != nil && s.opt.Transactions() }
