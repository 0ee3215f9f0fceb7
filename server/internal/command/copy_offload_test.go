package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// A slot can be emptied without a version change during an offloaded COPY. The worker must then give up cleanly.
func TestOffloadedCopyOfFlushedKey(t *testing.T) {
	cl := newCluster(1)
	var members strings.Builder
	for i := range 2 * OffloadThreshold {
		fmt.Fprint(&members, " m", i)
	}
	for _, holds := range []int{0, 3} { // latch acquisitions before the slot is emptied
		cl.text("SADD {s}s" + members.String())
		c := cl.nodes[0]
		c.ReserveOffload, c.StampOf = admitJob, func(uint16) Stamp { return Stamp{} }
		if reply := cl.text("COPY {s}s {s}out"); reply != "" || !c.HasJob() {
			t.Fatalf("not offloaded, and the reply is %q", reply)
		}
		c.ReserveOffload, c.StampOf = nil, nil
		looks := 0
		worker := Ctx{Env: Env{KS: c.KS, Table: c.Table, SlotOf: c.SlotOf, WorkBudget: testBudget(1<<40, testTimeout), StampOf: func(slot uint16) Stamp {
			if looks++; looks > holds {
				c.KS.FlushSlot(slot)
			}
			return Stamp{}
		}}}
		job := c.TakeJob()
		worker.WorkBudget.TryAcquire(job.budget)
		worker.RunJob(job)
		if worker.Prepared.value != nil {
			t.Errorf("after %d steps: there is a copy of what is gone", holds)
		}
	}
}

// A worker's finished copy must not count twice against shard capacity. If the destination expires and so invalidates
// the copy, capacity must be checked again.
func TestOffloadedCopyCapacity(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	for _, expires := range []bool{false, true} {
		sink := new(recorder)
		cl := newCluster(1)
		c := cl.nodes[0]
		c.KS = store.New(store.Options{Hash: testHash, Sink: sink, Arena: 64 << 20})
		t.Cleanup(c.KS.Close)
		val := strings.Repeat("v", 700)
		for i := range 24_000 {
			cl.text(fmt.Sprintf("HSET {s}h f%d %s", i, val))
		}
		if expires {
			cl.text("SET {s}out v PX 10")
		}
		sink.effects = nil
		stamp := func(uint16) Stamp { return Stamp{Seq: uint64(len(sink.effects))} }
		c.ReserveOffload, c.StampOf = admitJob, stamp
		cl.text("COPY {s}h {s}out REPLACE")
		if !c.HasJob() {
			t.Fatal("not offloaded")
		}
		worker := Ctx{Env: Env{KS: c.KS, Table: c.Table, SlotOf: c.SlotOf, StampOf: stamp, WorkBudget: testBudget(1<<40, testTimeout)}}
		job := c.TakeJob()
		worker.WorkBudget.TryAcquire(job.budget)
		worker.RunJob(job)
		c.ReserveOffload, c.Prepared = admitInline, worker.Prepared
		want := ":1\r\n"
		if expires {
			cl.now += 20
			want = "-" + resp.ErrOOM + "\r\n"
		}
		if reply := cl.text("COPY {s}h {s}out REPLACE"); reply != want {
			t.Errorf("the destination expires: %v; the reply is %q", expires, reply)
		}
		c.Discard(worker.Prepared)
	}
}
