package replication

import "github.com/ringcache/ringcache/ring"

// A replica that does not respond leaves the in-sync set only for something that it has missed. Until then it can take
// over, which matters if the primary fails next. A reply waits only for an offset up to Sender.Written, or for an
// unverified slot, and both make the Sender report the replica. So no reply waits without end.
//
// One missed write counts for all slots of the stream. Otherwise the first write to each slot would stall all
// barriers of this replica for a map change. And a reply about many slots waits for all of Written, so it would wait
// without end while the replica stays in sync in any of them.

// lagging reports whether the replica does not respond, or is too far behind.
func (s *Sender) lagging() bool { return s.mu.silent || s.mu.refused || s.mu.overflowed }

// lacksWrites reports whether the replica, or its journal, may lack something that was sent to it.
func (s *Sender) lacksWrites() bool { return s.written.Load() > s.mu.durable }

// missed returns the slots in which a lagging replica must leave the in-sync set. The caller must not change the set.
func (s *Sender) missed() *ring.SlotSet {
	lazy := s.opt.LazyInSync != nil && s.opt.LazyInSync()
	if lazy && !s.mu.overflowed && !s.lacksWrites() {
		return &s.mu.unmatched
	}
	return &s.mu.synced
}

// markWritten advances Written to the end of the stream, and returns it.
func (s *Sender) markWritten() uint64 {
	if !s.mu.healthy {
		s.announceMiss()
	}
	s.mu.used = true
	s.written.Store(s.mu.buf.end)
	return s.mu.buf.end
}

func (s *Sender) announceMiss() {
	if s.opt.OnMiss != nil && s.lagging() && !s.lacksWrites() {
		s.opt.OnMiss()
	}
}

// Written returns the end offset of the last effect, transaction entry or sync request. Unlike End, it ignores pings,
// full syncs and other frames on which no reply depends. It takes no lock.
func (s *Sender) Written() uint64 { return s.written.Load() }

// Unresponsive reports whether the replica has timed out or refuses connections. It may still be in sync. It takes no
// lock.
func (s *Sender) Unresponsive() bool { return s.unresponsive.Load() }

// ReportUnconfirmed returns, for the leader, whether the replica is disconnected, lags, or has unverified slots. No
// other copy may then be discarded on its account.
func (s *Sender) ReportUnconfirmed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.confirmationChanged()
	return !s.mu.confirmed
}

// confirmationChanged reports whether the result of ReportUnconfirmed has changed since the last call.
func (s *Sender) confirmationChanged() bool {
	was := s.mu.confirmed
	s.mu.confirmed = s.mu.healthy && !s.lagging() && s.mu.counts[tallyUnverified] == 0
	return s.mu.confirmed != was
}
