package journal_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

func TestPreallocatedFilesLoadWhole(t *testing.T) {
	dir := journal.Dir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		const restarts, increments = 3, 12
		opt := options(faultfs.New(1))
		opt.FS, opt.SegmentBytes = dir, 10_000
		c := open(t, opt, journal.Always)
		err := c.snapshot(func() {})
		for run := int64(1); run <= restarts && err == nil; run++ {
			for range increments {
				c.increment()
				pause(time.Millisecond)
			}
			if err := c.close(); err != nil {
				t.Error(err)
			}
			c = open(t, opt, journal.Always)
			if torn, err := c.load(); err != nil || torn != 0 || int64(c.n) != run*increments || c.Stored().Bytes != run*opt.SegmentBytes {
				t.Errorf("run %d: %d increments in %d bytes, of which %d are torn: %v", run, c.n, c.Stored().Bytes, torn, err)
			}
			err = c.Resume(t.Context())
		}
		if c.close(); err != nil {
			t.Error(err)
		}
	})
}

func TestPowerCutInPreallocatedSegment(t *testing.T) {
	for operation := 1; operation < 100; operation++ {
		synctest.Test(t, func(t *testing.T) {
			disk := faultfs.New(uint64(operation))
			opt := options(disk)
			opt.SegmentBytes = 1500
			c := open(t, opt, journal.Always)
			if err := c.snapshot(func() {}); err != nil {
				t.Error(err)
			}
			var acknowledged uint64
			for disk.PowerCutAt(operation); disk.Cuts() == 0; {
				c.increment()
				if pause(time.Millisecond); c.mayReply() {
					acknowledged = c.n
				}
			}
			c.close()
			if n, _, err := stored(t, disk); err != nil || n < acknowledged {
				t.Errorf("a cut at operation %d left %d of %d increments: %v", operation, n, acknowledged, err)
			}
		})
	}
}
