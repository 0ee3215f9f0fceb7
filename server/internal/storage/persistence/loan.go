package persistence

import (
	"context"
	"errors"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// A save borrows the disk space that is kept for the next compaction, so that a disk needs that space only once. If the
// disk is too small for both, compactions wait for the save. Writes go on within their headroom. Once they have waited
// for a node timeout, the save is canceled.

var errRevoked = errors.New("no space left on the disk for both the save and the writes during it")

// loan describes the disk space of a save, in bytes.
type loan struct {
	size   int64 // of its file, and of its temporary files before that
	growth int64 // by how much the file exceeds the one that it replaces
	revoke context.CancelCauseFunc
	// guessed means that the sizes are only bounds. They must not cost the journal the format that all releases read.
	guessed bool

	granted   bool          // the other fields are set; until then, it may wait for a compaction
	extra     int64         // what writes leave for it, in addition to a compaction's space
	capacity  int64         // usage.capacity at that time
	heldSince time.Duration // when writes were last seen to go on
}

// capacity returns the disk space that other files leave to the journal.
func (u *usage) capacity() int64 { return u.Free + u.Bytes }

// used returns the disk space that the save has taken so far.
func (l *loan) used(u *usage) int64 { return max(0, l.capacity-u.capacity()) }

// keptFree returns the disk space that writes must leave for snapshots and a save.
func (b *budget) keptFree(u *usage) int64 {
	switch l := b.loan; {
	case b.run != nil && b.lends():
		return b.neededByRun(u) + max(0, l.size-l.used(u))
	case b.run != nil:
		return b.neededByRun(u)
	case b.lends():
		return max(0, b.needed(u, u.memory)+l.extra-l.used(u))
	}
	return b.needed(u, u.memory)
}

func (b *budget) lends() bool { return b.loan != nil && b.loan.granted }

// waitsForSave reports whether the disk lacks the space for both a compaction and the rest of a save.
func (b *budget) waitsForSave(u *usage) bool {
	l := b.loan
	if l == nil {
		return false
	}
	rest := l.size
	if l.granted {
		rest = max(0, rest-l.used(u))
	}
	return u.freeAbove(writeReserves+1) < b.needed(u, u.memory)+rest
}

// request notes a save, and reports whether a compaction must precede it. See Manager.Borrow for the sizes.
func (b *budget) request(u *usage, l *loan, size, replaced int64) (compact bool) {
	if l.guessed = size == 0; l.guessed {
		size = b.needed(u, u.memory)
	}
	l.size, l.growth, b.loan = size, max(0, size-replaced), l
	b.updateFormat(u)
	return b.waitsForSave(u) && (b.run != nil || b.worthwhile(u))
}

// lend grants the requested loan.
func (b *budget) lend(u *usage) {
	l := b.loan
	l.extra = max(l.growth, l.size-b.needed(u, u.memory))
	if headroom := u.freeAbove(writeReserves) - b.needed(u, u.memory); l.extra >= headroom {
		l.extra = max(0, headroom/2) // the new file may be far smaller than expected
	}
	l.granted, l.capacity, l.heldSince = true, u.capacity(), u.now
}

// watchLoan cancels a save for which writes have waited too long.
func (b *budget) watchLoan(u *usage) {
	switch l := b.loan; {
	case !b.lends():
	case b.run != nil || u.Pressure&journal.HoldWrites == 0:
		l.heldSince = u.now
	case u.now-l.heldSince >= b.timeout:
		l.revoke(errRevoked)
		b.loan = nil
	}
}

// Borrow lets one save at a time use the disk space of the next compaction, until it calls release, after it has
// deleted its temporary files. It may wait for a compaction first. size is the likely size of the new file, or 0 if
// that is unknown, and replaced is that of a file which the save deletes. The save must end with the returned context.
func (m *Manager) Borrow(ctx context.Context, size, replaced int64) (_ context.Context, release func()) {
	s := m.supervisor.Load()
	if s == nil || m.Status().State != journal.OK {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	l, compact := &loan{revoke: cancel}, false
	s.measure()
	if s.regulate(func(b *budget, u *usage) { compact = b.request(u, l, size, replaced) }); compact {
		if number, err := m.RequestSnapshot(); err == nil {
			_ = m.AwaitSnapshot(ctx, number) // the save may fit anyway
		}
	}
	s.regulate((*budget).lend)
	return ctx, func() {
		cancel(nil)
		s.measure()
		s.regulate(func(b *budget, _ *usage) { b.loan = nil })
		m.Check()
	}
}

// measure updates the free space, unless the disk hangs.
func (s *supervisor) measure() {
	ctx, cancel := context.WithTimeout(s.Context, s.opt.NodeTimeout)
	defer cancel()
	_ = s.journal.Measure(ctx)
}

// KeptFree returns the bytes that other files must leave free on the journal's disk. borrowed says that these are the
// temporary files of the caller of Borrow.
func (m *Manager) KeptFree(borrowed bool) (bytes int64) {
	if s := m.supervisor.Load(); s != nil && m.journal.State() != journal.Off {
		s.regulate(func(b *budget, u *usage) { bytes = b.keptFromOthers(u, borrowed) })
	}
	return bytes
}

func (b *budget) keptFromOthers(u *usage, borrowed bool) int64 {
	if borrowed && b.lends() { // writes stop a reserve earlier, so they cannot take all of the save's space
		return (writeReserves-1)*u.Reserve + b.neededByRun(u)
	}
	if b.run != nil && b.lends() { // the save's last step: the compaction has taken a part of its space already
		return deleteReserves*u.Reserve + b.neededByRun(u)
	}
	// Writes may have used up their headroom, but a compaction must fit, and then make some.
	reclaimed := min(max(0, b.garbage(u)), (writeReserves-deleteReserves)*u.Reserve)
	return (writeReserves+1)*u.Reserve + b.needed(u, u.memory) - reclaimed
}
