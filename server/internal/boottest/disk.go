package boottest

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// Gate stalls operations. The zero value is open.
type Gate struct{ mu sync.RWMutex }

// Pass waits until the gate is open.
func (g *Gate) Pass() {
	g.mu.RLock()
	defer g.mu.RUnlock()
}

// Shut stalls operations until open is called, or the test ends.
func (g *Gate) Shut(t *testing.T) (open func()) {
	g.mu.Lock()
	open = sync.OnceFunc(g.mu.Unlock)
	context.AfterFunc(t.Context(), open)
	return open
}

// StallingDisk is a journal's real directory, whose segments can stall or be full.
type StallingDisk struct {
	journal.Dir
	Syncs, Reads Gate
	Full         atomic.Bool
}

// Open implements journal.FS.
func (d *StallingDisk) Open(name string) (journal.File, error) {
	f, err := d.Dir.Open(name)
	if err != nil || !strings.HasSuffix(name, ".segment") {
		return f, err
	}
	return stallingFile{f, d}, nil
}

// Create implements journal.FS.
func (d *StallingDisk) Create(name string) (journal.File, error) {
	f, err := d.Dir.Create(name)
	return stallingFile{f, d}, err
}

type stallingFile struct {
	journal.File
	disk *StallingDisk
}

func (f stallingFile) Sync() error {
	f.disk.Syncs.Pass()
	return f.File.Sync()
}

func (f stallingFile) ReadAt(p []byte, at int64) (int, error) {
	f.disk.Reads.Pass()
	return f.File.ReadAt(p, at)
}

func (f stallingFile) Write(p []byte) (int, error) {
	if f.disk.Full.Load() {
		return 0, errors.New("no space left on device")
	}
	return f.File.Write(p)
}
