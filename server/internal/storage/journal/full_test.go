package journal_test

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

// The segments of a compaction that fills the disk must stay, because they have acknowledged writes. Those of failed
// repairs must not.
func TestCompactionFillsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c := started(t, disk, journal.Always)
		disk.SetCapacity(2000)
		var acked uint64
		err := c.snapshot(func() {
			for c.increment(); c.Sync(t.Context()); c.increment() {
				acked = c.n
			}
		})
		files := len(disk.Files())
		for range 3 {
			if !errors.Is(err, syscall.ENOSPC) || len(disk.Files()) != files {
				t.Fatalf("%d files have become %d: %v", files, len(disk.Files()), err)
			}
			err = c.snapshot(func() {
				for range 10 {
					c.increment()
				}
				pause(hangAfter)
			})
		}
		disk.SetCapacity(0)
		if n, _, err := stored(t, disk); acked == 0 || n < acked || err != nil {
			t.Errorf("loaded %d of %d acknowledged increments: %v", n, acked, err)
		}
	})
}
