package replication

import (
	"testing"
	"time"
)

// The first synced slot is reported at once, and later ones in batches. A diverged slot is always urgent.
func TestNeedsReport(t *testing.T) {
	s := NewSender(SenderOptions{Buffer: 1 << 20, NodeTimeout: time.Second})
	at := func(now time.Duration) {
		s.mu.Lock()
		s.mu.now = now
		s.mu.Unlock()
	}
	equal := func(slot uint16) *senderSlot {
		c := s.slots.make(slot)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.conn, s.mu.healthy = connStream, true
		c.state = slotLive
		s.changed(slot, c)
		c.settled = true
		s.updateReportSets(slot, c)
		return c
	}
	decided := func(c *senderSlot, slot uint16) {
		s.mu.Lock()
		defer s.mu.Unlock()
		c.inSync = true
		s.changed(slot, c)
	}
	at(time.Second)
	c := equal(1)
	if !s.NeedsReport() {
		t.Fatal("the first slot needs no report")
	}
	decided(c, 1)
	equal(2)
	at(time.Second + reportInterval/2)
	if s.NeedsReport() {
		t.Error("the second one is told at once")
	}
	s.mu.Lock()
	c.state = slotDiverged
	s.changed(1, c)
	s.mu.Unlock()
	if !s.NeedsReport() {
		t.Error("a slot that is behind needs no report")
	}
	s.mu.Lock()
	c.state, c.inSync = slotLive, false
	s.changed(1, c)
	c.inSync = true
	s.changed(1, c)
	s.mu.Unlock()
	if s.ReportUnconfirmed() || s.NeedsReport() {
		t.Error("told again at once")
	}
	at(time.Second + 2*reportInterval)
	if !s.NeedsReport() {
		t.Error("what had to wait is never told")
	}
	decided(s.slots.at(2), 2)
	if s.NeedsReport() {
		t.Error("a report is needed without a change")
	}
	// A claimed slot that is no longer live blocks replies until a report retracts the claim.
	at(time.Second + 4*reportInterval)
	equal(3)
	s.Report()
	s.mu.Lock()
	c = s.slots.at(3)
	c.state = slotDetached
	s.changed(3, c)
	s.mu.Unlock()
	if !s.NeedsReport() {
		t.Error("a claim to retract needs no report")
	}
	_, _, number := s.Report()
	s.ReportAcked(number)
	at(time.Second + 6*reportInterval)
	if s.ReportUnconfirmed() || s.NeedsReport() {
		t.Error("a retracted claim needs a report")
	}
}
