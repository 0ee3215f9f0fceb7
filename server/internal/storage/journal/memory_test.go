package journal_test

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

// forgetfulFS discards long writes, so that the heap has only the journal's buffers.
type forgetfulFS struct{ journal.FS }

type forgetfulFile struct{ journal.File }

func (fs forgetfulFS) Create(name string) (journal.File, error) {
	f, err := fs.FS.Create(name)
	return forgetfulFile{f}, err
}

func (f forgetfulFile) Write(p []byte) (int, error) {
	if len(p) > 64<<10 {
		return len(p), nil
	}
	return f.File.Write(p)
}

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// TestBufferedIsTheJournalsMemory checks what the ledger is charged while a slow disk syncs.
func TestBufferedIsTheJournalsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const record, burst, spare = 130 << 10, 15 << 20, 3 << 20
		disk := faultfs.New(1)
		opt := options(disk)
		opt.FS, opt.MaxBuffered, opt.SegmentBytes = forgetfulFS{opt.FS}, 64<<20, 1<<30
		c := open(t, opt, journal.EverySecond)
		t.Cleanup(func() { disk.PowerCut(); c.close() })
		if err := c.snapshot(func() {}); err != nil {
			t.Fatal(err)
		}
		disk.SetSyncTime(250 * time.Millisecond)
		before := liveHeap()
		check := func(when string) {
			if held := liveHeap() - before; held > c.Buffered()+spare {
				t.Errorf("%s, the journal holds %d MB, and reports %d MB", when, held>>20, c.Buffered()>>20)
			}
		}
		c.increment()
		c.Require()
		c.Flush()
		pause(10 * time.Millisecond)
		for range burst / record {
			c.Reserve(record)
			c.Commit(record)
		}
		check("before the records are written")
		pause(300 * time.Millisecond)
		check("while they are synced")
	})
}
