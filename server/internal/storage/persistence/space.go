package persistence

import (
	"errors"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

var errNoSpace = errors.New("no space left on the disk to compact the journal: delete keys, or free up space")

// idleMeasureInterval is how often the disk of an idle journal is measured, unless it is short of space.
const idleMeasureInterval = 5 * time.Second

// regulate calls use with the current usage, and then applies the budget's decision to the journal.
func (s *supervisor) regulate(use func(*budget, *usage)) {
	config := s.Config()
	s.space.Lock()
	defer s.space.Unlock()
	b := &s.space.budget
	u := usage{Config: config, Status: s.journal.Status(), now: clock.Mono(), memory: s.Keyspace.PlainKeyBytes()}
	wasFull, wasCompressed := b.full, b.compress
	u.primary = wasFull && !s.Replicator.PrimarySlots().Empty()
	use(b, &u)
	s.journal.SetPressure(b.decide(&u))
	if b.compress != wasCompressed {
		s.setCompression(b.compress, &u)
	}
	switch {
	case b.full == wasFull:
		return
	case b.full:
		s.fullSince.Store(int64(u.now))
		s.opt.Logger.Error("the disk is too full to compact the journal: slots with replicas fail over, and the others accept only deletions",
			"free", u.Free, "needed", b.needed(&u, u.memory)+writeReserves*u.Reserve, "journal", u.Bytes, "set_aside", u.Aside)
		if u.KeepPlain && !b.compress {
			s.opt.Logger.Warn("preserve-downgrade keeps the journal plain; without it, the node would compress the journal to save space")
		}
	default:
		s.fullSince.Store(0)
		s.opt.Logger.Info("the disk has enough space again", "free", u.Free)
	}
	s.Kick()
}

func (s *supervisor) setCompression(on bool, u *usage) {
	if s.journal.SetCompression(on); on {
		s.opt.Logger.Warn("compressing the journal, because the disk is too small for a plain one; releases up to 0.4.0 cannot read it",
			"free", u.Free, "journal", u.Bytes)
	} else {
		s.opt.Logger.Info("the disk has space for a plain journal again; the next compaction removes the compressed blocks", "free", u.Free)
	}
}

// checkSpace renews the journal's quota, and notices what other programs do to the disk.
func (s *supervisor) checkSpace() {
	s.regulate(func(b *budget, u *usage) {
		if u.State != journal.Off && (b.short || b.loan != nil || u.now >= s.measureAt) {
			s.measureAt = u.now + idleMeasureInterval
			s.journal.Remeasure()
		}
	})
}

// Status is like the journal's, but counts a full journal as failed, so that the leader moves its slots if it can.
func (m *Manager) Status() journal.Status {
	status := m.journal.Status()
	if since := time.Duration(m.fullSince.Load()); since != 0 && status.State != journal.Off {
		if status.State != journal.Failed {
			status.State, status.Problem = journal.Failed, errNoSpace
		}
		status.FailedFor = max(status.FailedFor, clock.Mono()-since)
	}
	return status
}

// shouldCompact reports whether a compaction is due and possible.
func (s *supervisor) shouldCompact() (due bool) {
	s.regulate(func(b *budget, u *usage) { due = b.compactionDue(u) && !b.waitsForSave(u) })
	if !due {
		return false
	}
	_, fits := s.planSnapshot()
	return fits || s.Replicator.HoldsNoSlot()
}

// snapshotPlan says where a snapshot starts.
type snapshotPlan struct {
	from    uint16 // if not 0, it continues an interrupted compaction at this slot
	skipped int64  // memory of the slots before that
}

// planSnapshot prefers a whole snapshot, which frees more.
func (s *supervisor) planSnapshot() (plan snapshotPlan, fits bool) {
	s.regulate(func(b *budget, u *usage) {
		if fits = b.fits(u, u.memory); !fits && u.State == journal.OK && u.Checkpoint < ring.Slots {
			plan.from = u.Checkpoint
		}
	})
	if plan.from == 0 {
		return plan, fits
	}
	for slot := range plan.from {
		plan.skipped += s.slotMemory(slot)
	}
	s.regulate(func(b *budget, u *usage) { fits = b.fits(u, max(0, u.memory-plan.skipped)) })
	return plan, fits
}

// makeSpace handles a snapshot that does not seem to fit, and reports whether to write it from the start anyway. One
// that replaces the journal is worth a try, because it is deleted if it fails.
func (s *supervisor) makeSpace() bool {
	if s.journal.State() == journal.OK && s.Replicator.HoldsNoSlot() {
		s.journal.Fail(errNoSpace)
	}
	// Read the map after the failure, since which no write can have come to depend on this journal.
	status := s.journal.Status()
	if status.Incomplete && s.Replicator.HoldsNoSlot() {
		s.journal.DiscardSuperseded()
	}
	return status.Incomplete || status.State == journal.Off || status.State == journal.Starting
}

func (s *supervisor) slotMemory(slot uint16) int64 {
	s.Keyspace.LockSlot(slot)
	defer s.Keyspace.UnlockSlot(slot)
	return s.Keyspace.PlainSlotBytes(slot)
}

// progress returns the snapshot's bytes so far, without the writes that it repeats. appended is the journal's counter.
func (p *pacer) progress(appended uint64) int64 {
	writes := int64(appended-p.before.Appended) - p.bytes
	if p.large {
		p.repeated += min(writes-p.writes, (p.bytes-p.checked)/2)
	}
	p.writes = writes
	return p.bytes - p.repeated
}

// account passes a snapshot's progress to the budget. It stops a compaction before that fills the disk.
func (p *pacer) account() (err error) {
	p.regulate(func(b *budget, u *usage) {
		b.run.written, b.run.stalled = p.progress(u.Appended), p.stalled
		if u.State != journal.OK {
			return
		}
		if u.spareFor(b.needed(u, max(0, u.memory-b.run.skipped))) < -u.Reserve/2 || b.overruns(u) {
			err = errNoSpace
		}
		couldStartOver := u.freeAbove(writeReserves) >= b.plainSize(u.memory)
		if err != nil || !couldStartOver && p.bytes-p.checkpointed >= u.Reserve/2 {
			p.checkpointed = p.bytes
			p.journal.Checkpoint(uint16(p.slot))
		}
	})
	return err
}
