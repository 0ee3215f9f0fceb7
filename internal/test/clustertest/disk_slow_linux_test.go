package clustertest

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// slowSync is the time that an fsync takes on a slow disk.
const slowSync = 250 * time.Millisecond

// newSyncDelay returns a value for Node.syncDelay, or an error if this kernel cannot delay syncs.
func newSyncDelay() (*atomic.Int64, error) {
	delay, trial := new(atomic.Int64), testenv.Command("true")
	if err := startWithSyncDelay(trial, delay); err != nil {
		return nil, err
	}
	return delay, trial.Wait()
}

// TestFaultSlowDisks checks that the status names slow disks, and that clients of healthy nodes get no error while the
// leader is killed, paused and restarted on them.
func TestFaultSlowDisks(t *testing.T) {
	testenv.SoakOnly(t, "each failover takes seconds, and ring/control simulates them")
	delay, err := newSyncDelay()
	if errors.Is(err, errNoSyncDelay) {
		testenv.SkipUnprivileged(t, err.Error())
	} else if err != nil {
		t.Fatal(err)
	}
	f := newHarness(t, testenv.Seed(t))
	f.c, f.busy = &Cluster{t: t, args: faultOptions(Options{}).Args, syncDelay: delay}, true
	f.c.args = append(f.c.args, "--hold", hold)
	for range 3 {
		f.c.Add()
	}
	f.c.waitFormed()
	f.c.patience = rehearsalPatience
	f.startLoad()
	delay.Store(int64(slowSync))
	f.c.WaitStatus(f.c.Nodes[0], "the slow disks to show", func(st *Status) bool {
		return len(st.Problems) > 0 && st.Problems[0].Kind == "disk-slow" && len(st.Problems[0].Nodes) == len(f.c.Nodes)
	})
	f.c.Nodes[0].waitLog("the disk is slow")
	for _, what := range []*fault{&kill, &stop, &restart} {
		f.inject(what, f.victim(true), 10*time.Second)
	}
	delay.Store(0)
	f.checkLoad()
	f.finish()
	f.c.waitHealed()
}
