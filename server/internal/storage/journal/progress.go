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
	unsynced atomic.Int64 // bytes; a write may run during a sync
}

func (f *progressFile) mustSyncBefore(n int) bool { return f.unsynced.Load()+int64(n) > maxSyncBytes }

// appendsWithoutSync reports whether blocks of n bytes in all need no new segment, manifest or sync. Of two concurrent
// syncs, only one might get the error.
func (f *files) appendsWithoutSync(n int) bool {
	segment, ok := f.current.(*progressFile)
	mayNeedManifest := ok && f.compressor.on.Load() && !f.head().Compressed
	return ok && !mayNeedManifest && f.written+int64(n) <= f.segmentBytes && !segment.mustSyncBefore(n)
}

func (f *progressFile) Write(p []byte) (written int, err error) {
	for piece := range slices.Chunk(p, maxWriteBytes) {
		if f.mustSyncBefore(len(piece)) {
			if err := f.Sync(); err != nil {
				return written, err
			}
		}
		n, err := f.File.Write(piece)
		f.unsynced.Add(int64(n))
		if written += n; err != nil {
			return written, err
		}
		f.dir.advance()
	}
	return written, nil
}

func (f *progressFile) Sync() error {
	defer f.dir.advance()
	f.unsynced.Store(0)
	return f.File.Sync()
}
