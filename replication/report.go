package replication

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

// Report returns, for the leader, the slots in which the replica may join the in-sync set, and those in which it must
// leave it. Empty sets are nil. number identifies the report for ReportAcked.
func (s *Sender) Report() (synced, behind *ring.SlotSet, number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.report++
	if s.lagging() {
		return nil, cloneOrNil(s.missed()), s.mu.report
	}
	for slot := range s.mu.caughtUp.All() {
		s.slots.at(slot).claim = s.mu.report
	}
	s.mu.claimed.AddAll(&s.mu.caughtUp)
	return cloneOrNil(&s.mu.caughtUp), s.behind(), s.mu.report
}

// behind returns the slots in which a responsive replica must leave the in-sync set: diverged slots, and slots that
// cannot be attached because its map stays outdated. A partition from the leader would otherwise block their clients.
func (s *Sender) behind() *ring.SlotSet {
	if !s.lacksMap() || s.mu.now-s.mu.awaitedAt < s.replicaTimeout() {
		return cloneOrNil(&s.mu.diverged)
	}
	set := s.mu.diverged
	for slot, c := range s.slots.all() {
		if c.inSync && c.state == slotDetached {
			set.Set(slot, true)
		}
	}
	return cloneOrNil(&set)
}

// lacksMap reports whether the replica is connected, but has not caught up with this node's cluster map.
func (s *Sender) lacksMap() bool {
	return s.mu.conn == connStream && s.mu.peerEpoch != 0 && s.mu.peerEpoch < s.mu.awaited
}

func cloneOrNil(set *ring.SlotSet) *ring.SlotSet {
	if set.Empty() {
		return nil
	}
	c := *set
	return &c
}

// reportInterval batches the reports of newly synced slots, of which there may be hundreds a second. The intervals of
// all streams are aligned, so that one report covers them all.
const reportInterval = 100 * time.Millisecond

// NeedsReport reports whether Report has new information for the leader. It is cheap if nothing has changed.
func (s *Sender) NeedsReport() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := s.confirmationChanged()
	return s.slotsNeedReport() || changed
}

func (s *Sender) slotsNeedReport() bool {
	lagging := s.lagging()
	if !s.mu.reportDirty && !lagging { // the result of missed changes without notice
		return false
	}
	wait := s.mu.now/reportInterval == s.mu.reportedAt/reportInterval
	if wait && !lagging && s.mu.counts[tallyUnverified] == 0 {
		return false // nothing is urgent; reportDirty stays set
	}
	urgent := !s.mu.diverged.Empty() || lagging && !s.missed().Empty()
	later := !urgent && (!lagging && !s.mu.caughtUp.Empty() || s.retractsClaim())
	if urgent || later && !wait {
		s.mu.reportedAt = s.mu.now
		return true
	}
	s.mu.reportDirty = later
	return false
}

// retractsClaim reports whether a slot reported as synced no longer is. Its replies wait until the leader knows.
func (s *Sender) retractsClaim() bool {
	for slot := range s.mu.claimed.All() {
		if c := s.slots.at(slot); !c.inSync && c.state != slotLive {
			return true
		}
	}
	return false
}

// ReportAcked records that the leader has processed a report. The Sender's map must already include all decisions based
// on older reports, so call SetMap first.
func (s *Sender) ReportAcked(report uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for slot := range s.mu.claimed.All() {
		if c := s.slots.at(slot); c.claim < report {
			c.claim = 0
			s.changed(slot, c)
		}
	}
	s.publish()
}

// SenderState is the status of an outgoing stream.
type SenderState struct {
	Connected   bool
	Since       time.Duration // when the connection last opened or closed
	LastContact time.Duration // when the replica last responded
	Incarnation uint64        // the replica's incarnation, or 0 if unknown
	End, Acked  uint64        // offsets: appended, and applied by the replica
	LagBytes    int           // End - Acked
	Lag         time.Duration // approximate acknowledgement latency

	CatchUpBytes int // the part of LagBytes that a replica must acknowledge before it has caught up

	Slots    int // slots in the stream
	Live     int // slots in which the replica is up to date, except for effects in flight
	Syncing  int // slots in a full sync
	Waiting  int // slots that wait for a full sync
	Required int // slots whose replies wait for the replica
	Behind   bool
}

// PeerIncarnation returns the incarnation that the replica last reported, or 0.
func (s *Sender) PeerIncarnation() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.incarnation
}

// State returns the stream's status.
func (s *Sender) State() SenderState {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := SenderState{
		Connected: s.mu.conn == connStream, Since: s.mu.since, LastContact: s.mu.lastContact, Incarnation: s.mu.incarnation,
		End: s.mu.buf.end, Acked: s.acked(), LagBytes: s.mu.buf.len(), Lag: s.mu.lag,
		Live: s.mu.counts[tallyLive], Waiting: s.mu.counts[tallyDiverged], Required: s.mu.counts[tallyWaits],
		Slots: s.mu.counts[tallyAssigned], Syncing: s.mu.counts[tallySyncing] + s.mu.counts[tallyEnding], Behind: s.lagging(),
	}
	st.CatchUpBytes = int(max(s.mu.backlogEnd, st.Acked) - st.Acked)
	if s.mu.sampleAt != 0 {
		st.Lag = max(st.Lag, s.mu.now-s.mu.sample)
	}
	if s.expectsNothing() {
		st.LastContact = s.mu.now // no response is due while idle
	}
	return st
}
