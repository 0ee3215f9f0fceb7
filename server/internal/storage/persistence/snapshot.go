package persistence

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// ErrOff means that a snapshot was requested without a journal.
var ErrOff = errors.New("appendonly is off")

// Snapshots describes the snapshots of a process.
type Snapshots struct {
	Begun, Ended uint64 // they are numbered from 1, so one is running if these differ
	Completed    uint64
	Scheduled    bool // another one is about to begin

	Began  time.Time // of the running or last one
	Copied int64     // memory of the keys that it has copied, in bytes

	LastErr       error
	LastTook      time.Duration
	LastCompleted time.Time // zero if there was none
	BaseBytes     int64     // size of the journal at that time
}

// Snapshots returns the state of the snapshots.
func (m *Manager) Snapshots() Snapshots {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.mu.snapshots
	s.Scheduled = m.mu.requested
	return s
}

// RequestSnapshot has the journal compacted, after a snapshot that is running. It returns a number for AwaitSnapshot.
func (m *Manager) RequestSnapshot() (number uint64, err error) {
	if !m.on() {
		return 0, ErrOff
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.requested = true
	m.Check()
	return m.mu.snapshots.Begun + 1, nil
}

// AwaitSnapshot waits until a snapshot has ended, and returns the error of that one or a later one.
func (m *Manager) AwaitSnapshot(ctx context.Context, number uint64) error {
	for {
		m.mu.Lock()
		s, requested, changed := m.mu.snapshots, m.mu.requested, m.mu.changed
		m.mu.Unlock()
		switch {
		case s.Ended >= number:
			return s.LastErr
		case s.Begun < number && !requested:
			return ErrOff
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *Manager) isRequested() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.requested
}

// edit changes the state of the snapshots, and wakes AwaitSnapshot.
func (m *Manager) edit(change func(*Snapshots)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.mu.snapshots)
	close(m.mu.changed)
	m.mu.changed = make(chan struct{})
}

// snapshot rewrites the journal from memory.
func (s *supervisor) snapshot(ctx context.Context) error {
	began := time.Now()
	s.edit(func(st *Snapshots) { st.Begun, st.Began, st.Copied, s.mu.requested = st.Begun+1, began, 0, false })
	err := s.writeSnapshot(ctx)
	if err != nil && ctx.Err() == nil {
		err = cmp.Or(s.journal.Status().Problem, err)
		_ = s.journal.AbandonSnapshot(ctx) // the next snapshot tries again
	}
	bytes := s.journal.Status().Bytes
	s.edit(func(st *Snapshots) {
		if st.Ended, st.LastErr, st.LastTook = st.Begun, err, time.Since(began); err == nil {
			st.Completed, st.LastCompleted, st.BaseBytes = st.Completed+1, time.Now(), bytes
		}
	})
	return err
}

func (s *supervisor) writeSnapshot(ctx context.Context) error {
	plan, fits := s.planSnapshot()
	if !fits {
		if plan = (snapshotPlan{}); !s.makeSpace() {
			return errNoSpace
		}
	}
	begin := s.journal.BeginSnapshot
	if plan.from > 0 {
		begin = s.journal.ResumeSnapshot
	}
	// The first call covers the wait for the disk, and the second sees what begin has deleted and measured.
	beginRun := func(b *budget, u *usage) { b.beginRun(u, plan.skipped) }
	s.regulate(beginRun)
	defer s.regulate(func(b *budget, _ *usage) { b.run = nil })
	if err := begin(ctx); err != nil {
		return err
	}
	s.regulate(beginRun)
	s.startRecording()
	p := pacer{supervisor: s, ctx: ctx, before: s.journal.Status().Counters, since: time.Now(), slot: -1, skipped: plan.skipped}
	if err := s.Replicator.SnapshotFrom(ctx, s.recorder, plan.from, p.pace); err != nil {
		return err
	}
	if err := s.journal.CommitSnapshot(ctx); err != nil {
		return err
	}
	keys := max(min(p.bytes, p.memory), p.bytes-p.repeated)
	s.regulate(func(b *budget, u *usage) { b.endRun(u, keys, p.memory) })
	return nil
}

const (
	// paceBytes is how many bytes of keys a snapshot copies between two checks of its pace.
	paceBytes = 128 << 10
	// maxQueued is how many bytes may wait for the disk before a snapshot pauses. Clients' writes queue behind them.
	maxQueued = 1 << 20
	// A snapshot rests as long as it has worked, unless new writes exceed its own bytes divided by writesDivisor.
	writesDivisor = 4
	// maxRest limits a rest, since the time of a step may include a wait for a transaction.
	maxRest = 5 * time.Millisecond
	// largeSlot is the memory, in bytes, from which a slot may have a collection that is copied in chunks. Such a copy
	// repeats the writes to it, which must count neither as progress nor as data.
	largeSlot = 4 << 20
)

// pacer keeps a snapshot from taking the processor and the disk away from clients.
type pacer struct {
	*supervisor
	ctx context.Context

	before         journal.Counters // at the start
	bytes, checked int64            // of keys: so far, and at the last check
	since          time.Time        // the last check
	checkpointed   int64            // bytes at the last checkpoint
	writes         int64            // other bytes appended, at the last check
	repeated       int64            // those of writes that bytes may include too; see largeSlot

	slot         int       // being copied
	large        bool      // it has more than largeSlot
	memory       int64     // of the slots so far, when each was reached
	blockedSince time.Time // zero if the last step made progress
	stalled      bool      // see snapshotRun

	skipped   int64                         // see snapshotPlan
	slotBegan struct{ memory, bytes int64 } // those fields before the slot that is being copied
}

// advance notes a step, and reports whether a stall has begun or ended.
func (p *pacer) advance(slot uint16, bytes int) (changed bool) {
	blocked := bytes == 0 && p.slot == int(slot)
	if p.bytes += int64(bytes); p.slot != int(slot) {
		p.slotBegan.memory, p.slotBegan.bytes = p.memory, p.bytes-int64(bytes)
		memory := p.slotMemory(slot)
		p.slot, p.large, p.memory = int(slot), memory > largeSlot, p.memory+memory
	}
	if !blocked {
		p.blockedSince = time.Time{}
	} else if p.blockedSince.IsZero() {
		p.blockedSince = time.Now()
	}
	was := p.stalled
	p.stalled = blocked && time.Since(p.blockedSince) >= p.opt.NodeTimeout
	return p.stalled != was
}

var errAborted = errors.New("the journal has failed during the snapshot")

func (p *pacer) pace(slot uint16, bytes int) error {
	if changed := p.advance(slot, bytes); !changed && p.bytes-p.checked < paceBytes {
		return nil
	}
	if err := p.account(); err != nil {
		return err
	}
	p.mu.Lock()
	p.mu.snapshots.Copied = p.skipped + min(p.memory, p.slotBegan.memory+p.bytes-p.slotBegan.bytes)
	p.mu.Unlock()
	status := p.journal.Status()
	throttles := status.Throttled > p.before.Throttled
	if writes := int64(status.Appended-p.before.Appended) - p.bytes; writes < p.bytes/writesDivisor && !throttles {
		time.Sleep(min(time.Since(p.since), maxRest))
	}
	limit := min(maxQueued, p.opt.MaxBuffered/4)
	for status.Buffered > limit && status.Failures == p.before.Failures && p.ctx.Err() == nil && !p.mustHurry(&status) {
		time.Sleep(time.Millisecond)
		status = p.journal.Status()
	}
	if status.Failures != p.before.Failures {
		return errAborted
	}
	p.checked, p.since = p.bytes, time.Now()
	return nil
}

// mustHurry reports whether clients have written so much that a longer wait could starve the snapshot.
func (p *pacer) mustHurry(status *journal.Status) bool {
	return int64(status.Appended-p.before.Appended)-p.bytes > p.bytes && status.Buffered < p.opt.MaxBuffered/4
}

// sizes describes the last snapshot of this process, in bytes.
type sizes struct {
	keys   int64 // its own records
	base   int64 // the journal at its end, which also has the writes during it
	memory int64 // used by the keys that it copied

	// compression is its size on disk for each byte of records. It is 0 unless all of it was written with compression.
	compression float64
}

// onDisk returns the likely disk space of that many bytes of records.
func (z *sizes) onDisk(bytes int64) int64 { return int64(float64(bytes) * cmp.Or(z.compression, 1)) }

// minCalibration is the memory from which the ratio of a snapshot's size to it counts.
const minCalibration = 1 << 20

// estimate returns the bytes of keys in a snapshot of that much memory.
func (z *sizes) estimate(memory int64) int64 {
	if z.memory < minCalibration {
		return memory
	}
	// A snapshot may be large for other reasons than its keys, so a high ratio does not count for new ones.
	ratio, added := float64(z.keys)/float64(z.memory), max(0, memory-z.memory)
	return int64(float64(memory-added)*ratio + float64(added)*min(ratio, 1))
}

// compactionDue reports whether a journal of that size must be compacted. It has the old records until the next
// snapshot is complete. So compaction starts early enough to keep both within 2 + RewritePercent/100 times the keys.
func (z *sizes) compactionDue(config Config, size, memory int64) bool {
	if config.RewritePercent == 0 || size < config.RewriteMinSize {
		return false
	}
	keys, growth := float64(z.estimate(memory)), float64(config.RewritePercent)/100
	const early = 0.45 // leaves space for the writes during the snapshot
	grown := float64(size-z.base) >= growth*float64(z.base)/8 || memory < z.memory/2
	return grown && float64(size) >= keys*(1+early*growth)
}
