package journal_test

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

func TestQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, faultfs.New(1), journal.EverySecond)
		c.SetPressure(0, c.Status().Appended+4*recordBytes)
		for i := 1; i <= 5; i++ {
			if c.increment(); (c.Pressure() == journal.HoldWrites) != (i >= 4) || !c.mayReply() {
				t.Fatalf("after %d records, the pressure is %b, and a reply may be sent: %v", i, c.Pressure(), c.mayReply())
			}
		}
		pause(time.Second)
		c.SetPressure(0, journal.NoQuota)
		if pause(time.Second); c.Pressure() != 0 || c.Status().Throttled != time.Second {
			t.Errorf("%+v", c.Status())
		}
	})
}

// A journal leaves the reserve free. One that has reached it is still set aside before it is discarded.
func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		disk.SetCapacity(32_000)
		opt := options(disk)
		opt.SegmentBytes = 0
		c := open(t, opt, journal.Always)
		defer c.close()
		for err := c.snapshot(func() {}); err == nil && c.Sync(t.Context()); {
			c.increment()
		}
		if free, _ := opt.FS.Space(); free < 1000 || free > 1100 || !errors.Is(c.Status().Problem, syscall.ENOSPC) {
			t.Fatalf("%d bytes are free: %v", free, c.Status().Problem)
		}
		disk.SetCapacity(30_000)
		pause(time.Minute)
		c.PreserveRunning()
		c.DiscardSuperseded()
		if err := c.snapshot(func() {}); err != nil {
			t.Fatal(err)
		}
		pause(time.Minute)
		c.Remeasure()
		if pause(time.Second); c.Status().Aside < 30_000 {
			t.Errorf("%d bytes are set aside", c.Status().Aside)
		}
	})
}
