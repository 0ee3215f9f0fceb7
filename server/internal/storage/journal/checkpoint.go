package journal

import (
	"context"
	"slices"
)

// checkpoint says how far an uncommitted snapshot has got. Its records share their segments with acknowledged writes,
// so they cannot be deleted, and may take the space that a new snapshot would need.
type checkpoint struct {
	Segment  uint64 `json:"segment"` // where the snapshot begins
	Progress uint16 `json:"progress"`
}

// index returns the position of the snapshot's first segment, or -1.
func (c checkpoint) index(segments []segment) int {
	return slices.IndexFunc(segments, func(s segment) bool { return c.Progress > 0 && s.Number == c.Segment })
}

// setCheckpoint notes a checkpoint in one of the segments, or none.
func (f *files) setCheckpoint(c checkpoint, segments []segment) {
	var finished int64
	for _, s := range segments[:max(0, c.index(segments))] {
		finished += s.Bytes
	}
	f.checkpoint = c
	f.finished.Store(finished)
	f.progress.Store(uint32(c.Progress))
}

// unfinished returns Status.Unfinished.
func (f *files) unfinished() int64 {
	if finished := f.finished.Load(); finished > 0 {
		return max(0, f.total.Load()-finished)
	}
	return 0
}

// Checkpoint durably notes the progress of a compaction, in the caller's unit, once the records so far are synced. If
// the compaction is interrupted, even by a crash, Status.Checkpoint returns that. Checkpoint does not block.
func (j *Journal) Checkpoint(progress uint16) {
	defer j.wakeWriter()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.mode != OK {
		return
	}
	f := &j.files
	j.mu.enqueue(operation{run: func() error {
		if err := f.sync(); err != nil {
			return err
		}
		f.setCheckpoint(checkpoint{f.segments[f.snapshot].Number, progress}, f.segments)
		return f.writeManifest()
	}})
}

// ResumeSnapshot is like BeginSnapshot, but continues an interrupted compaction from Status.Checkpoint.
func (j *Journal) ResumeSnapshot(ctx context.Context) error {
	return j.do(ctx, func() (func() error, error) {
		if j.mu.mode != OK {
			return nil, errInterrupted
		}
		return func() error {
			f := &j.files
			if f.snapshot = f.checkpoint.index(f.segments); f.snapshot < 0 {
				return errInterrupted
			}
			return nil
		}, nil
	})
}
