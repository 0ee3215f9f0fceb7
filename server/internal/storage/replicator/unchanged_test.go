package replicator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

// Only a write to its own keys invalidates an offloaded command's result. No key stays watched.
func TestUnrelatedWritesKeepOffloadedResult(t *testing.T) {
	w := newSyncPair(t)
	var members strings.Builder
	for i := range 20_000 {
		fmt.Fprint(&members, " m", i)
	}
	w.mustRun("SADD from%s", &members)
	scratch := command.NewWorkBudget(func() int64 { return 1 << 40 }, func() time.Duration { return time.Minute })
	c := &w.ctx
	c.StampOf, c.Watcher = w.from.StampOf, w.from
	c.ReserveOffload = func(bytes int64) command.Admission {
		scratch.TryAcquire(bytes)
		return command.AdmitJob
	}
	work := func() *command.Prepared {
		worker := command.Ctx{Env: command.Env{KS: c.KS, SlotOf: c.SlotOf, StampOf: c.StampOf, WorkBudget: scratch}}
		worker.RunJob(c.TakeJob())
		return worker.Prepared
	}
	for change, void := range map[string]bool{"SET neighbour v": false, "SADD from more": true} {
		args := [][]byte{[]byte("SUNIONSTORE"), []byte("to"), []byte("from")}
		w.do(args...)
		p := work()
		w.mustRun("%s", change)
		c.Prepared = p
		w.do(args...)
		c.Prepared = nil
		c.Discard(p)
		if c.HasJob() != void {
			t.Errorf("after %s the work begins again: %v", change, c.HasJob())
		}
		if c.HasJob() {
			c.Discard(work())
		}
	}
	if w.from.watched[w.slot] != nil {
		t.Error("keys are still watched")
	}
}
