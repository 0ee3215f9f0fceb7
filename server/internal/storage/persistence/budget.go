package persistence

import (
	"math"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// A journal shrinks only after a snapshot has been added to it. So the journal and the rest of its next snapshot must
// always fit, both within the size limit and on the disk. What is left is the headroom, and writes wait when they have
// used it up. If no compaction can make headroom on the disk, the journal is full: it goes on recording, but only
// deletions, until a snapshot fits. This file has these decisions, without a clock or I/O.

// Levels of free space, in multiples of journal.Space.Reserve. Each leaves the space for the way out of the one before.
const (
	writeReserves  = 5 // writes leave this much, in addition to a snapshot's space; it absorbs effects in flight
	deleteReserves = 3 // deletions of keys and large snapshots leave this much, for FLUSHALL
	streamReserves = 2 // incoming streams leave this much, for the snapshot after a FLUSHALL
)

const (
	// snapshotOverhead is about the most bytes that a snapshot's record headers take.
	snapshotOverhead = 32 * ring.Slots
	// minLimitBase is the least data size, in bytes, from which the size limit is computed.
	minLimitBase = 4 << 20
	// The data size divided by marginDivisor is kept below the size limit, for writes in flight and the node's other
	// files. Writes get as much during a compaction that begins above the limit, as after mass deletions.
	marginDivisor = 8
	// maxAmplification limits the bytes that a compaction for lack of space writes, for each byte that it frees.
	maxAmplification = 16
	// minGrant is the least quota in bytes. Held writes resume with up to resumeGrant, because each retry visits all.
	minGrant, resumeGrant = 64 << 10, 1 << 20
	// compressedWriteCost is about the most headroom that a written byte takes from a compressed journal.
	compressedWriteCost = 3
	// syncSlack is by how many bytes incoming full syncs may grow the data of a full journal.
	syncSlack = 256 << 10

	// A journal that fills repeatedly stays full for minProbation node timeouts, doubling up to maxProbation, while the
	// node is no primary. Otherwise a disk that is too small would get slots and lose them all the time.
	minProbation, maxProbation = 10, 640

	unlimited = math.MaxInt64 / 4
)

// usage is what the decisions are based on.
type usage struct {
	Config
	journal.Status
	now     time.Duration
	memory  int64 // bytes that the keys would use without value-compression, which the journal does not have
	primary bool  // the node is the primary of a slot; set only while the journal is full
}

func (u *usage) size() int64 { return u.Bytes + int64(u.Buffered) }

// freeAbove returns the free bytes beyond that many reserves.
func (u *usage) freeAbove(reserves int64) int64 {
	if u.Reserve == 0 {
		return unlimited
	}
	return u.Free - int64(u.Buffered) - reserves*u.Reserve
}

// spareFor returns the free bytes that a compaction of that size may use. A small one may go deeper into the reserves.
func (u *usage) spareFor(bytes int64) int64 {
	return max(u.freeAbove(deleteReserves), u.freeAbove(1)-u.Reserve/2-bytes)
}

// budget is the state of the decisions.
type budget struct {
	timeout time.Duration // the node timeout
	sizes   sizes
	run     *snapshotRun // nil unless a snapshot is running
	loan    *loan        // nil unless a save is running

	compress bool  // see estimate.go
	covered  int64 // memory of the keys in the last snapshot, or in the journal that was loaded
	// minShrinkage is what a snapshot has taken before it ran out of space, until one is complete. See overruns.
	minShrinkage float64

	short      bool // the disk has no headroom, and no compaction is making any
	shortSince time.Duration
	full       bool  // it has been short for a node timeout
	lowMemory  int64 // the least usage.memory since then
	probation  time.Duration
	fullUntil  time.Duration // when the journal was last full
}

// snapshotRun describes a running snapshot, in bytes.
type snapshotRun struct {
	sizeOffset int64 // the journal's size minus Appended; Status.Bytes drops before the old segments are gone
	minLimit   int64
	headroom   int64 // at the start
	skipped    int64 // memory of the slots that an interrupted compaction has copied
	written    int64
	stalled    bool // it has waited for one slot for a node timeout, as for a script

	// At the start: the journal's size without an interrupted compaction, its counter, and budget.shrinkage.
	startSize     int64
	startBytes    int64 // on disk, with such a compaction
	startAppended uint64
	shrinkage     float64
}

// fits reports whether the disk has space for a compaction of that much memory.
func (b *budget) fits(u *usage, memory int64) bool {
	needed := b.needed(u, memory)
	return u.spareFor(needed) >= needed
}

// sizeLimit returns the size at which writes wait.
func (b *budget) sizeLimit(u *usage) int64 {
	if u.RewritePercent == 0 {
		return unlimited
	}
	base := max(b.sizes.estimate(u.memory), u.memory, u.MaxMemory, u.RewriteMinSize, minLimitBase)
	return int64(min(float64(base)*(2+max(1, float64(u.RewritePercent)/100)-1.0/marginDivisor), unlimited))
}

// headroom returns how many bytes writes may add within the size limit, and on the disk.
func (b *budget) headroom(u *usage) (limit, disk int64) {
	r := b.run
	if disk = u.freeAbove(writeReserves) - b.keptFree(u); r == nil {
		return b.sizeLimit(u) - u.size() - b.expected(u.memory), disk
	}
	memory, size := max(0, u.memory-r.skipped), r.sizeOffset+int64(u.Appended)
	limit = max(b.sizeLimit(u), r.minLimit) - size - max(0, b.expected(memory)-r.written)
	return limit, disk
}

// compactionDue reports whether the settings, or a lack of headroom, call for a compaction.
func (b *budget) compactionDue(u *usage) bool {
	limit, disk := b.headroom(u)
	halfUsed := u.RewritePercent > 0 && disk < b.garbage(u) // the other half is for the writes during the compaction
	tight := b.full || halfUsed || min(limit, disk) <= 0 || b.awaitsCompression()
	awaitsPlain := !b.compress && b.sizes.compression != 0
	return tight && b.worthwhile(u) || awaitsPlain || b.sizes.compactionDue(u.Config, u.Bytes, u.memory)
}

// beginRun notes the start of a snapshot.
func (b *budget) beginRun(u *usage, skipped int64) {
	b.run = nil
	b.updateFormat(u)
	bytes := b.expected(u.memory)
	b.run = &snapshotRun{
		sizeOffset: u.size() - int64(u.Appended), skipped: skipped,
		startSize: u.size() - u.Unfinished, startBytes: u.Bytes, startAppended: u.Appended, shrinkage: b.shrinkage(u),
	}
	b.run.minLimit = max(b.sizeLimit(u), u.size()+bytes+bytes/marginDivisor)
	limit, disk := b.headroom(u)
	b.run.headroom = max(0, min(limit, disk))
}

// endRun notes that the snapshot is committed, with the bytes of its records, and the memory of the keys in them.
func (b *budget) endRun(u *usage, keys, memory int64) {
	r := b.run
	b.sizes, b.covered, b.run = sizes{keys: keys, base: u.Bytes, memory: memory}, r.skipped+memory, nil
	b.minShrinkage = 0
	if b.compress && r.skipped == 0 {
		b.sizes.compression = min(1, float64(u.size())/float64(u.Appended-r.startAppended))
	}
}

// updateFormat decides on compression, unless a snapshot or a save distorts the free space.
func (b *budget) updateFormat(u *usage) {
	switch {
	case b.run != nil || b.lends():
	case b.loan != nil && !b.loan.guessed:
		b.chooseFormat(u, b.loan.growth)
	default:
		b.chooseFormat(u, 0)
	}
}

func (b *budget) progressing() bool { return b.run != nil && !b.run.stalled }

// decide updates the state, and returns the arguments of journal.Journal.SetPressure.
func (b *budget) decide(u *usage) (p journal.Pressure, quota uint64) {
	if u.State == journal.Off {
		b.short, b.full = false, false
		return 0, journal.NoQuota
	}
	b.updateFormat(u)
	b.watchLoan(u)
	b.updateShortage(u)
	// For one node timeout, space may turn up: some file systems free it late. In a second one, the slots fail over.
	refusing := b.full && u.now-b.shortSince >= 2*b.timeout
	if refusing {
		p |= journal.RefuseGrowth
	}
	if refusing && u.freeAbove(deleteReserves) < b.needed(u, u.memory)/2 { // the rest is kept for deletions
		p |= journal.RefuseUpdates
	}
	if refusing && u.freeAbove(deleteReserves) < 0 {
		p |= journal.RefuseKeys
	}
	if b.short && u.freeAbove(streamReserves) < 0 {
		p |= journal.IgnoreStreams
	}
	if b.full && u.memory > b.lowMemory+syncSlack { // a sync that replaces a stale copy may shrink the data
		p |= journal.HoldSyncs
	}
	if u.State == journal.Failed || refusing && !b.progressing() {
		return p, journal.NoQuota
	}
	if grant := b.grant(u); grant > 0 {
		if b.compress {
			grant /= compressedWriteCost
		}
		return p, u.Appended + uint64(max(grant, minGrant))
	}
	return p, 0
}

// grant returns how many bytes may be appended before the next decision.
func (b *budget) grant(u *usage) int64 {
	limit, disk := b.headroom(u)
	if !b.progressing() {
		if futile := b.run != nil || limit <= 0 && !b.compactionDue(u); futile {
			limit = unlimited // waiting would not shrink the journal
		}
		return (min(limit, disk) + 1) / 2 // a new key also grows the snapshot
	}
	// Most of the headroom is released in step with the snapshot, so that writes wait often and briefly.
	r := b.run
	left := max(0, 1-float64(r.written)/float64(b.expected(max(0, u.memory-r.skipped))))
	grant := min(limit, disk) - int64(0.75*left*float64(r.headroom))
	if grant <= 0 || u.Pressure&journal.HoldWrites != 0 && grant < min(resumeGrant, r.headroom/8) {
		return 0
	}
	return grant + paceBytes // the snapshot's own records count too
}

func (b *budget) updateShortage(u *usage) {
	_, disk := b.headroom(u)
	switch {
	case b.full:
		b.lowMemory, b.fullUntil = min(b.lowMemory, u.memory), u.now
		onProbation := !u.primary && u.now-b.shortSince < b.probation
		if b.run == nil && disk > b.needed(u, u.memory)/maxAmplification && !onProbation {
			b.short, b.full = false, false
		}
	case disk > 0 || b.progressing() || b.lends():
		b.short = false
	case !b.short:
		b.short, b.shortSince = true, u.now
	case u.now-b.shortSince >= b.timeout:
		b.probation = min(max(2*b.probation, minProbation*b.timeout), maxProbation*b.timeout)
		if b.fullUntil == 0 || u.now-b.fullUntil > maxProbation*b.timeout {
			b.probation = 0
		}
		b.full, b.lowMemory = true, u.memory
	}
}
