package replication

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

// A full sync waits while a transaction over several nodes has the slot. Its keys have then what may be undone, and what replicas get later, as a part. Other slots are synced meanwhile. A
// sync that is under way holds up those of other slots. So it is given up, and begins anew, if the transaction takes long. A sync also waits while the keys are behind: see SenderOptions.Behind.

// taken is the slots whose syncs wait for transactions. Each is looked at again when its transaction is over, and with each tick.
type taken struct {
	slots ring.SlotSet
	since time.Duration // since when the sync that is under way has waited; 0 = it does not
}

// isTaken reports whether the sync of a slot has to wait, and notes that. The caller holds the slot's lock.
func (s *Sender) isTaken(slot uint16) bool {
	// A replica that does not know of transactions can get the slot once nobody asks for their outcomes any more.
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

// Free says that a transaction has left a slot, or that its keys are not behind any more. It reports whether Sync has something to do because of that. The caller holds the slot's lock.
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

// retryTaken has Sync look again at slots that transactions had.
func (s *Sender) retryTaken() {
	for slot := range s.mu.taken.slots.All() {
		s.mu.taken.slots.Remove(slot)
		s.changed(slot, s.slots.at(slot))
	}
}

func (s *Sender) transactions() bool { return s.opt.Transactions != nil && s.opt.Transactions() }
