package backup

import (
	"io"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/progress"
)

// Step is a part of a backup. The steps run at different rates, so each has its own progress.
type Step int

// The steps, in order. Nodes report their numbers to each other.
const (
	Copying    Step = iota + 1 // the nodes' streams into the spool
	Converting                 // the spool into RDB records
	Writing                    // those into the file
)

// String names the step for people.
func (s Step) String() string {
	switch s {
	case Copying:
		return "copying (1/3)"
	case Converting:
		return "converting (2/3)"
	case Writing:
		return "writing (3/3)"
	}
	return "working"
}

// Progress is the state of a running backup.
type Progress struct {
	Step        Step
	Done, Total int64 // bytes of that step; Total is 0 if unknown, and an estimate while copying
	Received    int64 // bytes of streams
}

// counters are what Progress reads while the backup runs.
type counters struct {
	copied, toCopy   atomic.Int64 // slots of the snapshots
	received         atomic.Int64 // bytes
	converting       atomic.Bool
	replayed         atomic.Int64 // partitions
	written, toWrite atomic.Int64 // bytes
}

// Progress may be called during Capture and WriteTo.
func (b *Backup) Progress() Progress {
	received := b.received.Load()
	switch toWrite := b.toWrite.Load(); {
	case toWrite > 0:
		return Progress{Writing, b.written.Load(), toWrite, received}
	case b.converting.Load():
		return Progress{Converting, received * b.replayed.Load() / partitions, received, received}
	}
	return Progress{Copying, received, progress.Extrapolate(received, b.copied.Load(), b.toCopy.Load()), received}
}

type countingWriter struct {
	w     io.Writer
	bytes *atomic.Int64
}

func (c countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.bytes.Add(int64(n))
	return n, err
}
