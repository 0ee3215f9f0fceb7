package journal_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

// writingThrough is like started, with one long segment. It counts the calls of OnChange.
func writingThrough(t *testing.T, disk *faultfs.Disk, policy journal.Policy) (*counter, *atomic.Int64) {
	t.Helper()
	opt, changes := options(disk), new(atomic.Int64)
	opt.SegmentBytes, opt.OnChange = 0, func() { changes.Add(1) }
	c := open(t, opt, policy)
	t.Cleanup(func() { disk.PowerCut(); c.close() })
	c.SetWriteThrough(true)
	if err := c.snapshot(func() {}); err != nil {
		t.Fatal(err)
	}
	pause(time.Second)
	return c, changes
}

// afterKill returns the counter that a process would load if this one were killed now.
func afterKill(t *testing.T, disk *faultfs.Disk) uint64 {
	t.Helper()
	image := faultfs.New(1)
	image.SetFiles(disk.Files())
	n, _, err := stored(t, image)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// A reply waits for the write, and not for the syncs that run meanwhile.
func TestWriteThrough(t *testing.T) {
	for name, test := range map[string]struct {
		policy     journal.Policy
		background bool
	}{
		"everysec": {journal.EverySecond, false}, "everysec, in the background": {journal.EverySecond, true},
		"no": {journal.Never, false}, "no, in the background": {journal.Never, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := faultfs.New(1)
				c, changes := writingThrough(t, disk, test.policy)
				disk.SetSyncTime(330 * time.Millisecond)
				c.Require()
				for range 40 {
					c.Flush()
					pause(70 * time.Millisecond)
					before := changes.Load()
					if c.increment(); c.mayReply() || !c.RepliesAwaitWrite() {
						t.Fatalf("reply %d does not wait for the write", c.n)
					}
					synctest.Wait()
					if !test.background {
						c.WriteForReplies()
					} else if c.RequestWrite(); c.RepliesAwaitWrite() {
						synctest.Wait()
					}
					if told := changes.Load() > before; !c.mayReply() || told != test.background || afterKill(t, disk) != c.n {
						t.Fatalf("after write %d: may reply %v, told %v, %d stored", c.n, c.mayReply(), told, afterKill(t, disk))
					}
				}
				if !c.Sync(t.Context()) {
					t.Error("Sync fails")
				}
				if n, _, err := stored(t, disk); n != c.n || err != nil {
					t.Errorf("loaded %d of %d increments: %v", n, c.n, err)
				}
			})
		})
	}
}

// A block that is written during a sync is not covered by it, so its loss is no damage.
func TestWriteDuringSyncIsUnsynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c, _ := writingThrough(t, disk, journal.Never)
		disk.SetSyncTime(time.Second)
		c.increment()
		c.Require()
		c.Flush()
		pause(time.Second / 2)
		c.increment()
		c.WriteForReplies()
		if pause(time.Second); c.Released() < c.Needed() || c.Status().Unsynced == 0 {
			t.Errorf("after the sync: %+v", c.Status())
		}
	})
}

func TestSlowWritesLeaveTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c, _ := writingThrough(t, disk, journal.Never)
		for i, step := range []struct {
			rate   int
			inline bool
		}{{5000, true}, {5000, false}, {1e9, false}, {1e9, true}} {
			disk.SetWriteRate(step.rate)
			c.increment()
			if c.WriteForReplies(); step.inline && !c.mayReply() || !step.inline && c.mayReply() {
				t.Errorf("step %d: written by the caller: %v", i, c.mayReply())
			}
			if pause(time.Second); !c.mayReply() {
				t.Errorf("step %d: the reply still waits", i)
			}
		}
	})
}

func TestWritesDoNotHideHangingSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c, _ := writingThrough(t, disk, journal.Never)
		disk.SetSyncTime(2 * hangAfter)
		c.Require()
		c.increment()
		for c.Require(); c.n < uint64(hangAfter/time.Second)+2; pause(time.Second) {
			c.increment()
			c.WriteForReplies()
		}
		if c.State() != journal.Failed {
			t.Errorf("while the sync hangs: %+v", c.Status())
		}
	})
}

func TestLoopLeavesTheManifestToTheWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c, _ := writingThrough(t, disk, journal.EverySecond)
		disk.SetSyncTime(300 * time.Millisecond)
		c.SetCompression(true)
		c.increment()
		began := time.Now()
		c.WriteForReplies()
		if took := time.Since(began); took > 0 {
			t.Errorf("the event loop spent %v in syncs", took)
		}
		if pause(5 * time.Second); !c.mayReply() || !hasVersion(disk, 2) || afterKill(t, disk) != c.n {
			t.Error("not written")
		}
	})
}
