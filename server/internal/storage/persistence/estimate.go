package persistence

import "github.com/ringcache/ringcache/server/internal/storage/journal"

// This file has the budget's estimates of the disk space that the next snapshot takes, and of what it would free.
//
// A journal is compressed only while its disk is too small for two plain snapshots, because that costs CPU time, and
// releases up to 0.4.0 cannot read it. The keys' memory then says little about the next snapshot. Neither does the last
// one, because overwrites may have replaced text with random bytes. But the journal has every key, so its own size is a
// bound, except for memory that short commands such as SETRANGE have added. Each write thus counts twice until the next
// compaction. Rejected: compressing a sample of the keys, whose errors are large if a few keys have most of the data.

// Compression starts when two plain snapshots would leave less than one part in compressBelow of a snapshot for writes.
// It ends above one part in plainAbove.
const compressBelow, plainAbove = 8, 4

// expected returns the likely size of a plain snapshot of that much memory.
func (b *budget) expected(memory int64) int64 { return b.sizes.estimate(memory) + snapshotOverhead }

// plainSize is like expected, but errs on the high side, because the kind of data may have changed.
func (b *budget) plainSize(memory int64) int64 {
	return max(b.expected(memory), memory+snapshotOverhead)
}

// withMargin allows for keys that compress less in another order, or in shorter blocks.
func withMargin(compressed int64) int64 { return compressed + compressed/marginDivisor }

// shrinkage returns the most bytes of disk space that a snapshot takes for each byte of plainSize.
func (b *budget) shrinkage(u *usage) float64 {
	hasAllKeys := u.State != journal.Off && u.State != journal.Starting && !u.Incomplete
	if !b.compress || !hasAllKeys {
		return 1
	}
	size := u.size() - u.Unfinished
	if r := b.run; r != nil { // its own records add no keys
		size = r.startSize + max(0, int64(u.Appended-r.startAppended)-r.written)
	}
	bound := withMargin(size) + max(0, u.memory-b.covered)
	return min(1, max(b.minShrinkage, float64(bound)/float64(b.plainSize(u.memory))))
}

// overruns reports whether the running snapshot must stop, to leave space for deletions. It then raises the estimates.
// Equal values that were written together compress in the journal, but not in the order of slots.
func (b *budget) overruns(u *usage) bool {
	r := b.run
	records := int64(u.Appended-r.startAppended) - int64(u.Buffered)
	if !b.compress || records < minCalibration || u.freeAbove(deleteReserves+1) >= 0 {
		return false
	}
	seen := float64(u.Bytes-r.startBytes) / float64(records) * float64(b.expected(u.memory)) / float64(b.plainSize(u.memory))
	if seen <= r.shrinkage {
		return false
	}
	b.minShrinkage = seen + seen/marginDivisor
	return true
}

// needed returns the disk space to keep for a snapshot of that much of the memory.
func (b *budget) needed(u *usage, memory int64) int64 {
	return int64(b.shrinkage(u) * float64(b.plainSize(memory)))
}

// neededByRun returns the disk space to keep for the rest of the running snapshot, if there is one.
func (b *budget) neededByRun(u *usage) int64 {
	r := b.run
	if r == nil {
		return 0
	}
	return max(0, b.needed(u, max(0, u.memory-r.skipped))-int64(r.shrinkage*float64(r.written)))
}

// compactedSize returns the likely size of the journal after a compaction. It counts only what has changed since the
// last one, so that a wrong estimate cannot cause compactions without end.
func (b *budget) compactedSize(u *usage) int64 {
	deleted := max(0, b.expected(b.sizes.memory)-b.expected(u.memory))
	return b.sizes.onDisk(max(b.expected(u.memory), b.sizes.keys+snapshotOverhead-deleted))
}

// garbage returns how many bytes of headroom a compaction would make on the disk.
func (b *budget) garbage(u *usage) int64 {
	compacted := b.compactedSize(u)
	if !b.compress {
		return u.size() - compacted
	}
	return u.size() - compacted + max(0, b.needed(u, u.memory)-withMargin(compacted))
}

// worthwhile reports whether a compaction would free enough for its cost, or is the first one with compression.
func (b *budget) worthwhile(u *usage) bool {
	return b.awaitsCompression() || b.garbage(u) >= b.sizes.onDisk(b.expected(u.memory))/maxAmplification+minGrant
}

// awaitsCompression reports whether the journal may have plain blocks that it cannot afford.
func (b *budget) awaitsCompression() bool { return b.compress && b.sizes.compression == 0 }

// chooseFormat turns compression on or off. other is the bytes by which other files are about to grow.
//
// Config.KeepPlain does not stop a compression that has begun. That would fill the disk, and allow no downgrade either.
func (b *budget) chooseFormat(u *usage, other int64) {
	plain := b.plainSize(u.memory)
	switch forWrites := u.freeAbove(writeReserves) + u.size() - other - 2*plain; {
	case forWrites < plain/compressBelow:
		b.compress = b.compress || u.Compressed || !u.KeepPlain
	case forWrites > plain/plainAbove:
		b.compress = false
	}
}
