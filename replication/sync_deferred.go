package replication

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

// deferredSyncs holds the slots whose full sync waits for uncommitted changes or a backlog. ResumeSync and each Tick
// retry them. A sync that has started blocks all others, so it is abandoned after waiting for NodeTimeout.
type deferredSyncs struct {
	slots ring.SlotSet
	since time.Duration // when the full sync in progress was first paused by deferSync, or 0
}

// deferSync reports whether a slot's full sync must wait, and records that. The caller must hold the slot's latch.
func (s *Sender) deferSync(slot uint16) bool {
	// A replica without transaction support must also wait until the slot's outcomes are forgotten.
	if !s.opt.Positions.isUnsettled(slot) && (s.opt.Positions.NoTxnState(slot) || s.sendsTransactions()) && (s.opt.HasBacklog == nil || !s.opt.HasBacklog(slot)) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.slots.at(slot)
	if s.mu.syncing == int(slot) {
		if s.mu.deferred.since == 0 {
			s.mu.deferred.since = s.mu.now
		} else if s.mu.now-s.mu.deferred.since >= s.opt.NodeTimeout {
			s.mu.deferred.since = 0
			s.stopScan(slot)
			c.state = slotDiverged
		}
	}
	s.mu.deferred.slots.Add(slot)
	s.changed(slot, c)
	s.updateNeedsSync()
	return true
}

// ResumeSync retries a deferred full sync after a transaction or backlog has ended, and reports whether Sync now has
// work. The caller must hold the slot's latch.
func (s *Sender) ResumeSync(slot uint16) bool {
	c := s.slots.at(slot)
	if c == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.deferred.slots.Has(slot) {
		return false
	}
	s.mu.deferred.slots.Remove(slot)
	s.changed(slot, c)
	s.updateNeedsSync()
	return s.needsSync.Load()
}

func (s *Sender) retryDeferred() {
	for slot := range s.mu.deferred.slots.All() {
		s.mu.deferred.slots.Remove(slot)
		s.changed(slot, s.slots.at(slot))
	}
}

func (s *Sender) sendsTransactions() bool { return s.opt.Transactions != nil && s.opt.Transactions() }
