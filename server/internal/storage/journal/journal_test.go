package journal_test

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

// lifetime takes a journal through all its states, and notes what a power cut must leave.
type lifetime struct {
	*counter
	disk    *faultfs.Disk
	policy  journal.Policy
	durable uint64 // the journal must exist, and have this many increments, unless it is 0
	deleted uint64 // a journal with fewer must not come back
}

// write increments, and has every other increment synced, as a transaction would. With Always, all are.
func (l *lifetime) write() {
	for range 3 {
		l.increment()
		needed := l.ReplyNeeded()
		if l.policy != journal.Always {
			if needed = 0; l.n%2 == 0 {
				needed = l.Require()
			}
		}
		on := l.State() == journal.OK || l.State() == journal.Failed
		l.Flush()
		if pause(10 * time.Millisecond); on && needed != 0 && l.Released() >= needed {
			l.durable = l.n
		}
	}
}

func (l *lifetime) compact() {
	if l.snapshot(l.write) == nil {
		l.durable = l.n
	}
}

func (l *lifetime) run(t *testing.T) {
	ctx := context.Background()
	steps := []func(){
		l.compact, l.write, l.write, l.write, l.compact, l.write,
		l.disk.FailNextSync, l.write, l.compact, l.write,
		func() { l.disk.SetFull(true) }, l.write, l.compact, func() { l.disk.SetFull(false) }, l.compact, l.write,
		func() {
			fail := sync.OnceFunc(l.disk.FailNextSync)
			_ = l.snapshot(func() { l.write(); fail() })
		},
		l.write, l.compact, l.write,
		func() { pause(2 * time.Second) },
		func() { // a restart
			opt := options(l.disk)
			l.close()
			j, err := journal.Open(opt)
			if err != nil {
				l.Journal = nil
				return
			}
			l.Journal = j
			l.SetPolicy(l.policy)
			if _, err := (&counter{Journal: j, t: t}).load(); err == nil {
				_ = l.Resume(ctx)
			}
		},
		l.write, l.compact,
		func() {
			if l.durable = 0; l.TurnOff(ctx) == nil {
				l.deleted = l.n + 1
			}
		},
		l.write, l.compact, l.write,
	}
	for _, step := range steps {
		if l.disk.Cuts() == 0 {
			step()
		}
	}
	if l.Journal != nil {
		l.close()
	}
}

// Power fails at every disk operation in turn. The journal then has a prefix with all that was released, and goes on.
func TestPowerCutAtEveryOperation(t *testing.T) {
	testenv.SkipUnderRace(t, "shorter tests run the same goroutines")
	testenv.CheckOnly(t, "it computes for seconds")
	rng := testenv.Rand(t)
	for _, policy := range []journal.Policy{journal.Always, journal.EverySecond, journal.Never} {
		for at, ended := 1, false; !ended && !t.Failed(); at++ {
			for range testenv.Iterations(50, 1) {
				synctest.Test(t, func(t *testing.T) {
					disk := faultfs.New(rng.Uint64())
					l := &lifetime{counter: open(t, options(disk), policy), disk: disk, policy: policy}
					disk.PowerCutAt(at)
					if l.run(t); disk.Cuts() == 0 && l.durable == 0 {
						t.Error("the journal is not on at the end")
					}
					ended = disk.Cuts() == 0
					if checkPowerCut(t, l); t.Failed() {
						t.Logf("policy %d, operation %d", policy, at)
					}
				})
			}
		}
	}
}

func checkPowerCut(t *testing.T, l *lifetime) {
	l.disk.PowerCut()
	l.disk.SetFull(false)
	c := open(t, options(l.disk), journal.Always)
	defer c.close()
	_, err := c.load()
	if err != nil || c.n < l.durable || c.n > l.n || c.Stored() != nil && c.n < l.deleted {
		t.Errorf("loaded %d of %d increments, of which %d were durable and %d deleted: %v", c.n, l.n, l.durable, l.deleted, err)
	}
	if c.Stored() == nil || t.Failed() {
		return
	}
	if err := c.Resume(t.Context()); err != nil {
		t.Error(err)
	}
	if c.increment(); !c.Sync(t.Context()) {
		t.Error("the resumed journal does not sync")
	}
	if n, _, err := stored(t, l.disk); n != c.n || err != nil {
		t.Errorf("after a second power cut, loaded %d of %d increments: %v", n, c.n, err)
	}
}

func TestPolicies(t *testing.T) {
	for name, want := range map[string]struct {
		policy                  journal.Policy
		replyWaits              bool
		syncsAtOnce, syncsLater bool
		wantSyncs               bool
	}{
		"always":   {journal.Always, true, true, true, true},
		"everysec": {journal.EverySecond, false, false, true, true},
		"no":       {journal.Never, false, false, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := faultfs.New(1)
				c := started(t, disk, want.policy)
				disk.SetSyncTime(time.Millisecond)
				synced := func(after time.Duration) bool { pause(after); return c.Status().Unsynced == 0 }
				if c.increment(); c.mayReply() == want.replyWaits {
					t.Errorf("the reply waits: %v", !want.replyWaits)
				}
				if synced(10*time.Millisecond) != want.syncsAtOnce || !c.mayReply() || synced(1200*time.Millisecond) != want.syncsLater {
					t.Errorf("synced at the wrong time: %+v", c.Status())
				}
				c.increment()
				c.Want()
				if c.Flush(); synced(2*time.Millisecond) != want.wantSyncs || c.Released() < c.Needed() {
					t.Errorf("after Want: %+v", c.Status())
				}
				if c.increment(); !c.Sync(t.Context()) {
					t.Error("Sync fails")
				}
				if n, _, err := stored(t, disk); n != c.n || err != nil {
					t.Errorf("loaded %d of %d increments: %v", n, c.n, err)
				}
			})
		})
	}
}

// However slow the disk is, everysec loses at most two seconds of acknowledged writes.
func TestSlowDiskDelaysReplies(t *testing.T) {
	rng := testenv.Rand(t)
	for range testenv.Iterations(1000, 20) {
		synctest.Test(t, func(t *testing.T) {
			disk := faultfs.New(rng.Uint64())
			opt := options(disk)
			opt.SegmentBytes = 0
			c := open(t, opt, journal.EverySecond)
			defer c.close()
			if err := c.snapshot(func() {}); err != nil {
				t.Fatal(err)
			}
			syncTime := time.Duration(rng.Int64N(int64(5 * time.Second)))
			disk.SetSyncTime(syncTime)
			var acked []time.Time // by increment, from 1
			for range 100 + rng.IntN(200) {
				if uint64(len(acked)) == c.n {
					c.increment()
				}
				if c.mayReply() {
					acked = append(acked, time.Now())
				}
				pause(50 * time.Millisecond)
			}
			disk.PowerCut()
			disk.SetSyncTime(0)
			n, _, err := stored(t, disk)
			if lost := acked[min(int(n), len(acked)):]; err != nil || len(lost) > 0 && lost[len(lost)-1].Sub(lost[0]) > 2*time.Second {
				t.Errorf("with syncs of %v, the writes acknowledged at %v are lost: %v", syncTime, lost, err)
			}
			if delays := c.Status().Delays; syncTime < 500*time.Millisecond && delays > 0 {
				t.Errorf("with syncs of %v, replies were delayed %d times", syncTime, delays)
			}
		})
	}
}

func TestHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(1)
		c := started(t, disk, journal.Always)
		disk.Hang()
		c.increment()
		if pause(hangAfter - time.Second); c.State() != journal.OK {
			t.Errorf("too early: %+v", c.Status())
		}
		if pause(2 * time.Second); c.State() != journal.Failed || c.Status().Incomplete || c.mayReply() || c.Sync(t.Context()) {
			t.Errorf("while the disk hangs: %+v", c.Status())
		}
		disk.Resume()
		if pause(time.Second); c.State() != journal.OK || !c.mayReply() {
			t.Errorf("a hang needs no snapshot: %+v", c.Status())
		}
		disk.Hang()
		c.increment()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if c.Close(ctx) == nil {
			t.Error("Close hides the hang")
		}
	})
}

// Records are dropped after an error or an overflow. Nothing is released until a snapshot has replaced them.
func TestSnapshotRepairs(t *testing.T) {
	for name, test := range map[string]struct {
		fault func(*faultfs.Disk)
		want  error
	}{
		"full":        {func(d *faultfs.Disk) { d.SetFull(true) }, syscall.ENOSPC},
		"failed sync": {(*faultfs.Disk).FailNextSync, syscall.EIO},
		"overflow":    {(*faultfs.Disk).Hang, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := faultfs.New(1)
				c := started(t, disk, journal.Always)
				test.fault(disk)
				for range options(disk).MaxBuffered/recordBytes + 10 {
					if c.increment(); c.n == 1 {
						pause(0)
					}
				}
				disk.SetFull(false)
				disk.Resume()
				pause(time.Minute)
				s := c.Status()
				if s.State != journal.Failed || !s.Incomplete || s.Buffered != 0 || c.mayReply() || test.want != nil && !errors.Is(s.Problem, test.want) {
					t.Errorf("after the fault: %+v", s)
				}
				err := c.snapshot(func() {
					c.increment()
					if pause(time.Second); c.mayReply() {
						t.Error("a reply is released before the snapshot is committed")
					}
				})
				if pause(time.Second); err != nil || c.State() != journal.OK || !c.mayReply() {
					t.Errorf("after the snapshot: %v, %+v", err, c.Status())
				}
				if n, _, err := stored(t, disk); n != c.n || err != nil {
					t.Errorf("loaded %d of %d increments: %v", n, c.n, err)
				}
			})
		})
	}
}
