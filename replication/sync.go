package replication

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
)

// Bounds of full syncs.
const (
	// syncStep is about how many bytes are scanned before the slot's latch is released: tens of microseconds of work.
	syncStep = 16 << 10
	// syncWindow and syncWindowMin bound the pacing window in bytes. The maximum fills a fast network, yet leaves most
	// of the buffer to live effects.
	syncWindow, syncWindowMin = 4 << 20, 32 << 10
	// syncWindowUrgent is the least window of urgent syncs. Busy clients keep the pacing window at its minimum.
	syncWindowUrgent = 1 << 20
	// The target queueing delay is syncDelay, or the base latency divided by syncDelayDivisor if that is more. Client
	// writes share the queue.
	syncDelay, syncDelayDivisor = 250 * time.Microsecond, 4
	// attachCost divides the budget cost of Attach frames, because they are cheap and replies wait for them.
	attachCost = 8
	// syncRetry pauses new syncs after the replica refused one, usually because its map is briefly newer.
	syncRetry = 100 * time.Millisecond
	// keepScratch is the capacity in bytes up to which the scan buffer is reused.
	keepScratch = 256 << 10
)

// NeedsSync reports whether Sync has work. It takes no lock.
func (s *Sender) NeedsSync() bool { return s.needsSync.Load() }

// SyncBytes returns the bytes of keys that full syncs have put into the stream, at most a window ahead of the replica's
// acknowledgements. An abandoned scan no longer counts, and a new stream starts at 0, so wasted work does not add up.
func (s *Sender) SyncBytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.syncedBytes + s.mu.scannedBytes
}

func (s *Sender) updateNeedsSync() {
	waiting := s.mu.counts[tallyReady] > 0 && s.mu.now >= s.mu.holdOff
	if s.mu.syncing >= 0 {
		waiting = !s.mu.deferred.slots.Has(uint16(s.mu.syncing))
	}
	s.needsSync.Store(s.mu.conn == connStream && s.mu.broken == nil &&
		(s.canAttach() || waiting && s.windowOpen()))
}

// canAttach reports whether there are detached slots, and the replica's map is recent enough to attach them.
func (s *Sender) canAttach() bool {
	return s.mu.counts[tallyDetached] > 0 && (s.mu.peerEpoch == 0 || s.mu.peerEpoch >= s.mu.epoch)
}

// windowOpen reports whether a sync may send more. One step may always be in flight, so writes cannot starve it.
func (s *Sender) windowOpen() bool {
	if s.Backpressure() != NoBackpressure {
		return false
	}
	n, window := s.mu.buf.len(), s.mu.pace.window
	if n >= window && s.opt.Urgent != nil && s.opt.Urgent() {
		window = max(window, syncWindowUrgent)
	}
	diskLags := s.mu.durable < s.mu.pace.end && s.diskLags()
	return n < s.opt.Buffer/2 && (n < window || s.mu.pace.measure == 0) && !diskLags
}

// pacing is delay-based congestion control for full syncs, like LEDBAT (RFC 6817). The window grows while the
// acknowledgement latency is near its minimum, and shrinks when queueing raises it.
type pacing struct {
	window  int           // unacknowledged bytes at which full syncs pause
	base    time.Duration // lowest latency on this connection, or 0
	sentAt  time.Duration // when the measured bytes were appended
	measure uint64        // offset whose acknowledgement ends the measurement; 0 = none is under way
	end     uint64        // offset that follows the last step
}

func newPacing() pacing { return pacing{window: syncWindowMin} }

// sent starts a latency measurement for the offset end, unless one is running.
func (p *pacing) sent(end uint64, now time.Duration) {
	if p.end = end; p.measure == 0 {
		p.measure, p.sentAt = end, now
	}
}

// acked completes the measurement once its offset is acknowledged, and adjusts the window.
func (p *pacing) acked(offset uint64, now time.Duration) {
	if p.measure == 0 || offset < p.measure {
		return
	}
	took := max(now-p.sentAt, time.Microsecond)
	if p.measure = 0; p.base == 0 || took < p.base {
		p.base = took
	}
	delay := max(syncDelay, p.base/syncDelayDivisor)
	if queue := took - p.base; queue > delay {
		p.window = max(p.window-p.window/4, syncWindowMin)
	} else {
		p.window = min(p.window+syncStep*int(delay-queue)/int(delay), syncWindow)
	}
}

// Sync attaches slots and advances full syncs by about budget bytes. It syncs one slot at a time, those with the fewest
// in-sync replicas first. Only one goroutine may call it at a time, holding no lock.
func (s *Sender) Sync(now time.Duration, budget int) (sent int, more bool) {
	for sent < budget {
		n := s.step(now, min(syncStep, budget-sent))
		if n == 0 {
			break
		}
		sent += n
	}
	return sent, s.NeedsSync()
}

// Attach is like Sync, but sends only the positions of up to that many slots, and no keys. Clients wait for this.
func (s *Sender) Attach(now time.Duration, slots int) (more bool) {
	for ; slots > 0; slots-- {
		if s.step(now, 0) == 0 {
			return false
		}
	}
	return true
}

// step works on one slot, and returns its cost in bytes, or 0 if there is no work. With budget 0 it only attaches.
func (s *Sender) step(now time.Duration, budget int) (sent int) {
	slot, state := s.next(now, budget > 0)
	if state == slotNone {
		return 0
	}
	s.opt.Source.Lock(slot)
	defer s.opt.Source.Unlock(slot)
	if state != slotDetached && s.deferSync(slot) {
		return 1
	}
	if state == slotSyncing {
		return s.scan(slot, budget)
	}
	records := s.scratch[:0]
	if state == slotDiverged {
		// The latch keeps these records complete. Later records travel with their effects.
		records = s.opt.Positions.appendTxnState(s.opt.Dedup.appendRecords(records, slot), slot, s.sendsTransactions())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before, cost := s.mu.buf.end, 1
	if state == slotDetached {
		cost = attachCost
	}
	if c := s.slots.at(slot); c.state == state && s.mu.conn == connStream && s.mu.broken == nil {
		if state == slotDetached {
			s.attach(slot, c)
		} else if c.tallyBits.Load()>>tallyReady&1 == 1 {
			s.beginSync(slot, c)
			s.put(records)
			s.mu.lastTxn = txn.ID{}
		}
		s.publish()
	}
	s.recycle(records)
	return int(s.mu.buf.end-before)/cost + 1 // never 0, because other slots may still have work
}

func (s *Sender) recycle(scratch []byte) {
	if s.scratch = scratch[:0]; cap(scratch) > keepScratch {
		s.scratch = nil
	}
}

// next picks a slot to attach (slotDetached) or, if keys is set, a sync to start (slotDiverged) or continue.
func (s *Sender) next(now time.Duration, keys bool) (slot uint16, state slotState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.now = max(s.mu.now, now)
	s.updateNeedsSync()
	switch {
	case !s.needsSync.Load():
		return 0, slotNone
	case s.canAttach():
		return s.nextDetached(), slotDetached
	case !keys:
		return 0, slotNone
	case s.mu.syncing >= 0:
		return uint16(s.mu.syncing), slotSyncing
	}
	return s.nextReady(), slotDiverged
}

func (s *Sender) nextDetached() uint16 {
	for ; ; s.mu.hint++ {
		if c := s.slots.at(uint16(s.mu.hint)); c == nil {
			s.mu.hint |= pageSlots - 1 // skip the unallocated page
		} else if c.state == slotDetached {
			return uint16(s.mu.hint)
		}
	}
}

// nextReady returns the next slot to sync. It caches a sorted list, because a search per slot would be quadratic.
func (s *Sender) nextReady() uint16 {
	ready := func(c *senderSlot) bool { return c.tallyBits.Load()>>tallyReady&1 == 1 }
	for {
		for len(s.mu.ready) > 0 {
			slot := s.mu.ready[0]
			s.mu.ready = s.mu.ready[1:]
			if ready(s.slots.at(slot)) {
				return slot
			}
		}
		s.mu.ready = s.mu.ready[:0]
		for slot, c := range s.slots.all() {
			if ready(c) {
				s.mu.ready = append(s.mu.ready, slot)
			}
		}
		stride := max(1, s.opt.Stride)
		slices.SortStableFunc(s.mu.ready, func(a, b uint16) int {
			return cmp.Or(int(s.slots.at(a).inSyncCount)-int(s.slots.at(b).inSyncCount), int(a)%stride-int(b)%stride)
		})
	}
}

// attach sends the slot's position. From now on, its effects are sent too.
func (s *Sender) attach(slot uint16, c *senderSlot) {
	at := s.position(slot, c)
	s.control(frameAttach, slot, s.mu.epoch, c.term, at.Term, at.Seq)
	c.sentTerm, c.since = c.term, s.mu.buf.end
	s.liveWhenAcked(slot, c, slotAttaching)
}

// position returns the slot's position. It first replaces a partial one, as after a forced promotion, by a unique new
// one, since the primary's data is authoritative. The caller must hold the slot's latch.
func (s *Sender) position(slot uint16, c *senderSlot) Position {
	if s.opt.Positions.Get(slot).Partial() {
		s.opt.Positions.advance(slot, c.term)
	}
	return s.opt.Positions.Get(slot)
}

// liveWhenAcked sets a transitional state, which becomes live once the current end of the stream is acknowledged.
func (s *Sender) liveWhenAcked(slot uint16, c *senderSlot, state slotState) {
	c.state, c.liveAt = state, s.mu.buf.end
	s.mu.marks.push(mark{c.liveAt, slot, false})
	s.changed(slot, c)
}

// beginSync makes the replica clear the slot. It must not be called while the slot waits for the replica.
func (s *Sender) beginSync(slot uint16, c *senderSlot) {
	if c.sentTerm != c.term {
		s.sendTerm(slot, c, c.term)
	}
	s.control(frameSyncBegin, slot, uint64(s.opt.Source.BeginScan(slot)))
	s.full.Add(1)
	c.state, c.since, c.cursor = slotSyncing, s.mu.buf.end, 0
	s.mu.syncing = int(slot)
	s.changed(slot, c)
}

// scan sends the slot's next keys. The caller must hold the slot's latch.
func (s *Sender) scan(slot uint16, budget int) (sent int) {
	c := s.slots.at(slot)
	s.mu.Lock()
	cursor := c.cursor // stays valid, because it changes only under the latch
	s.mu.Unlock()
	out, next, done := s.opt.Source.Scan(slot, cursor, s.scratch[:0], budget)
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.mu.buf.end
	switch {
	case c.state != slotSyncing: // a reset or a new map has cancelled the sync
	case !s.admit(len(out)):
		s.overflow()
	default:
		s.mu.deferred.since = 0
		s.appendZeroCopy(out) // safe: recycle never reuses a buffer long enough to be borrowed
		s.markEnd()
		s.mu.buf.markGroup(len(out))
		s.mu.pace.sent(s.mu.buf.end, s.mu.now)
		s.mu.scannedBytes += int64(len(out))
		c.cursor = next
		if done {
			s.mu.syncedBytes += s.mu.scannedBytes
			at := s.position(slot, c)
			s.control(frameSyncEnd, slot, at.Term, at.Seq)
			s.stopScan(slot)
			s.liveWhenAcked(slot, c, slotEnding)
		}
	}
	s.recycle(out)
	s.publish()
	return int(s.mu.buf.end-before) + 1
}

// Restart restarts the slot's full sync, if any. Call it, under the slot's latch, after an effect such as SWAPDB that
// may move keys across the cursor.
func (s *Sender) Restart(slot uint16) {
	c := s.slots.at(slot)
	if c == nil || !s.Syncing(slot) {
		return
	}
	records := s.opt.Dedup.appendRecords(nil, slot) // SyncBegin clears the replica's records
	records = s.opt.Positions.appendTxnState(records, slot, s.sendsTransactions())
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.state == slotSyncing {
		s.control(frameSyncBegin, slot, uint64(s.opt.Source.BeginScan(slot)))
		c.since, c.cursor, s.mu.scannedBytes = s.mu.buf.end, 0, 0
		s.put(records)
		s.mu.lastTxn = txn.ID{}
	}
}
