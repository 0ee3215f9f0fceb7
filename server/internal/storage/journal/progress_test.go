package journal_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

// longRecord takes longer than hangAfter at slowRate, in bytes per second.
const longRecord, slowRate = 24 << 20, 2 << 20

func TestSlowDiskDoesNotHang(t *testing.T) {
	for name, slow := range map[string]func(*faultfs.Disk){
		"write rate":   func(d *faultfs.Disk) { d.SetWriteRate(slowRate) },
		"sync rate":    func(d *faultfs.Disk) { d.SetSyncRate(slowRate) },
		"sync latency": func(d *faultfs.Disk) { d.SetSyncTime(hangAfter / 2) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := faultfs.New(1)
				c := started(t, disk, journal.Never)
				slow(disk)
				c.Reserve(longRecord)
				c.Commit(longRecord)
				c.increment() // starts a segment, which takes four syncs
				if !c.Sync(t.Context()) {
					t.Error(c.Status().Problem)
				}
			})
		})
	}
}

func TestPartlySyncedBlockIsTornEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c := started(t, disk, journal.Always)
		c.increment()
		disk.SetWriteRate(slowRate)
		c.Reserve(longRecord)
		c.Commit(longRecord)
		pause((longRecord/slowRate - 1) * time.Second)
		disk.LoseUnsynced()
		if n, torn, err := stored(t, disk); n != 1 || torn == 0 || err != nil {
			t.Errorf("loaded %d increments, and left out %d bytes: %v", n, torn, err)
		}
	})
}
