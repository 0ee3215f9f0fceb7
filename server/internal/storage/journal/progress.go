package journal

import (
	"slices"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/clock"
)

// The most bytes that one system call writes or syncs, with any policy.
const maxWriteBytes, maxSyncBytes = 1 << 20, 16 << 20

// progressFS tells a slow disk from one that hangs. It limits the work of each call, and notes when the last one ended.
type progressFS struct {
	FS
	at atomic.Int64 // monotonic time
}

func (d *progressFS) advance() { d.at.Store(int64(clock.Mono())) }

func (d *progressFS) Create(name string) (File, error) {
	defer d.advance()
	f, err := d.FS.Create(name)
	return &progressFile{File: f, dir: d}, err
}

func (d *progressFS) Remove(name string) error {
	defer d.advance()
	return d.FS.Remove(name)
}

func (d *progressFS) Sync() error {
	defer d.advance()
	return d.FS.Sync()
}

type progressFile struct {
	File
	dir      *progressFS
	unsynced int // bytes
}

func (f *progressFile) Write(p []byte) (written int, err error) {
	for piece := range slices.Chunk(p, maxWriteBytes) {
		if f.unsynced+len(piece) > maxSyncBytes {
			if err := f.Sync(); err != nil {
				return written, err
			}
		}
		n, err := f.File.Write(piece)
		if written, f.unsynced = written+n, f.unsynced+n; err != nil {
			return written, err
		}
		f.dir.advance()
	}
	return written, nil
}

func (f *progressFile) Sync() error {
	defer f.dir.advance()
	f.unsynced = 0
	return f.File.Sync()
}
