package journal

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
)

// files is the journal on disk. One goroutine at a time uses it: the one that replays it, and later the writer.
type files struct {
	dir          FS
	node         string
	incarnation  uint64
	segmentBytes int64
	onSetAside   func(path string, why Reason)

	stored   []segment // the segments in the manifest, as far as its last write is known to have succeeded
	segments []segment // those that the records in memory continue; the last one is being written
	attached bool      // segments are in the manifest; otherwise they wait for their snapshot to be committed
	snapshot int       // index in segments at which the latest snapshot begins
	last     uint64    // the highest segment number in use
	preserve Reason    // why the stored journal has yet to be set aside, or ""
	former   []uint64  // the incarnations of the stored journal, if it is that of Options.FormerNode
	// bypassed is set from PreserveRunning until the journal has been set aside.
	bypassed atomic.Bool
	// obsolete is set until the stored journal is deleted. It is foreign or superseded, or was turned off.
	obsolete atomic.Bool

	current    File
	written    int64 // bytes of blocks in current
	zeros      int64 // preallocated bytes that follow them
	shortSyncs int   // consecutive syncs of less than shortSyncBytes
	total      atomic.Int64
	space      spaceGauge
	compressor compressor
	compressed atomic.Bool // a stored segment may have compressed blocks

	checkpoint checkpoint
	progress   atomic.Uint32 // that of checkpoint, for other goroutines
	finished   atomic.Int64  // bytes of the segments before that of checkpoint
}

func (f *files) head() *segment { return &f.segments[len(f.segments)-1] }

func (f *files) setStored(segments []segment) {
	f.stored = segments
	f.compressed.Store(anyCompressed(segments))
}

// write appends a block, whose header it fills in.
func (f *files) write(block []byte) error {
	block, compressed := f.compressor.compress(block)
	if err := f.takeSpace(int64(len(block))); err != nil {
		return err
	}
	if f.written >= f.segmentBytes {
		if err := f.nextSegment(); err != nil {
			return err
		}
	}
	if compressed && !f.head().Compressed {
		// An older release must refuse the journal, before it can take the block for a torn end.
		if f.head().Compressed = true; f.attached {
			if err := f.writeManifest(); err != nil {
				return err
			}
		}
	}
	sealBlock(block, compressed, f.head().Salt, f.written, f.head().Bytes)
	_, err := f.current.Write(block)
	f.written, f.zeros = f.written+int64(len(block)), max(0, f.zeros-int64(len(block)))
	f.total.Add(int64(len(block)))
	return err
}

// unsynced returns the number of bytes that were written, but not synced.
func (f *files) unsynced() int64 {
	if f.current == nil {
		return 0
	}
	return f.written - f.head().Bytes
}

func (f *files) sync() error {
	if f.unsynced() == 0 {
		return nil
	}
	f.preallocate()
	if err := f.current.Sync(); err != nil {
		return err
	}
	f.head().Bytes = f.written
	return nil
}

const (
	shortSyncBytes = 16 << 10
	// After preallocateAfter short syncs in a row, a segment grows in steps of preallocateBytes.
	preallocateAfter, preallocateBytes = 8, 256 << 10
)

// preallocate speeds up a series of short syncs, as with the policy Always: a sync that does not grow the file writes
// no metadata. Long syncs would lose more than that by writing each byte twice.
func (f *files) preallocate() {
	if f.shortSyncs++; f.unsynced() >= shortSyncBytes {
		f.shortSyncs = 0
	}
	if n := min(preallocateBytes, f.segmentBytes-f.written); f.zeros == 0 && f.shortSyncs >= preallocateAfter && n > 0 {
		_ = f.current.Preallocate(int(n)) // on a full disk, only a block that does not fit is a failure
		f.zeros = n
	}
}

// nextSegment ends the current segment, if any, and starts another.
func (f *files) nextSegment() error {
	if err := f.sync(); err != nil {
		return err
	}
	f.closeSegment()
	f.last++
	next := segment{Number: f.last, Salt: rand.Uint32()}
	file, err := f.dir.Create(next.name())
	if err != nil {
		return err
	}
	f.current, f.segments = file, append(f.segments, next)
	if !f.attached {
		return nil
	}
	return f.writeManifest()
}

func (f *files) closeSegment() {
	if f.current != nil {
		_ = f.current.Close() // whatever counts has been synced
	}
	f.current, f.written, f.zeros, f.shortSyncs = nil, 0, 0, 0
}

// writeManifest makes f.segments the journal. If it fails, either manifest may be the one that survives a crash.
func (f *files) writeManifest() error {
	m := manifest{Node: f.node, Incarnations: []uint64{f.incarnation}, Segments: f.segments, Checkpoint: f.checkpoint}
	if err := m.write(f.dir); err != nil {
		f.setStored(append(f.stored, f.segments...))
		return err
	}
	f.setStored(slices.Clone(f.segments))
	f.unmarkGarbage()
	return nil
}

// detach stops writing, and deletes the segments that are not stored.
func (f *files) detach() error {
	f.closeSegment()
	f.segments, f.attached = nil, false
	return f.removeGarbage()
}

// beginSnapshot starts a segment for a snapshot. If gap is set, records are missing before it, so the files keep their
// old content until the snapshot is committed.
func (f *files) beginSnapshot(gap bool) error {
	if f.obsolete.Load() {
		if err := f.remove(); err != nil {
			return err
		}
	}
	if gap {
		if err := f.detach(); err != nil {
			return err
		}
	}
	if len(f.stored) == 0 {
		if err := f.markGarbage(); err != nil {
			return err
		}
	}
	f.snapshot = len(f.segments)
	f.setCheckpoint(checkpoint{}, nil)
	return f.nextSegment()
}

// commitSnapshot makes the journal start at the latest snapshot.
func (f *files) commitSnapshot() error {
	if err := f.sync(); err != nil {
		return err
	}
	f.segments, f.snapshot, f.attached = f.segments[f.snapshot:], 0, true
	f.setCheckpoint(checkpoint{}, nil)
	return f.writeManifest()
}
