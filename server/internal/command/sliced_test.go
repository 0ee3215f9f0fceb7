package command

import (
	"fmt"
	"strings"
	"testing"
)

// A long write leaves the event loop untouched. In a transaction it releases the latch between slices, and can be
// rolled back at any of them.
func TestSlicedWrites(t *testing.T) {
	const size = OffloadThreshold + 3000
	cl := newCluster(1)
	c, slot := cl.nodes[0], testSlot([]byte("{s}"))
	var members, pairs strings.Builder
	for i := range size {
		fmt.Fprint(&members, " m", i)
		fmt.Fprint(&pairs, " ", i, " m", i)
	}
	cl.text("SADD {s}s" + members.String())
	cl.text("RPUSH {s}l" + members.String())
	cl.text("ZADD {s}z" + pairs.String())
	cl.text("RPUSH {s}l" + strings.Repeat(" x a b c d e", OffloadThreshold)) // long enough for LREM to work in slices
	c.SkipHints = func() bool { return true }
	state := func() string {
		return cl.text("SORT_RO {s}s ALPHA") + cl.text("LRANGE {s}l 0 -1") + cl.text("ZRANGE {s}z 0 -1 WITHSCORES")
	}
	before := state()
	for _, line := range []string{
		"SPOP {s}s 17000", "SPOP {s}s 99999", "LPOP {s}l 17000", "RPOP {s}l 99999", "LMPOP 1 {s}l RIGHT COUNT 17000",
		"ZPOPMIN {s}z 17000", "ZPOPMAX {s}z 99999", "ZMPOP 1 {s}z MAX COUNT 17000",
		"ZREMRANGEBYSCORE {s}z 5 17000", "ZREMRANGEBYRANK {s}z 5 -5", "LREM {s}l 0 x", "LREM {s}l -9000 x",
	} {
		args, loop := words(line), NewCtx(c.Env)
		row := testTable.Lookup(args)
		loop.MayRestart = func() bool { return true }
		if loop.Load(Caller{Proto: 2}, nil, args, slot, nil); loop.Execute(row) != NeedsTransaction || len(loop.Out.B) > 0 {
			t.Fatalf("%s ran on the event loop", line)
		}
		step := append(append(words(internalNames[execWrites]), args...), []byte{0, byte(len(args))})
		for _, most := range []int{3, size} {
			txn, pauses := NewCtx(c.Env), 0
			txn.OwnsSlotLocks, txn.UndoLog, txn.Dedup = true, new(UndoLog), nil
			txn.Pause = func() bool {
				if !c.KS.TryLock(allLatches) {
					t.Fatalf("%s pauses under a latch", line)
				}
				c.KS.Unlock(allLatches)
				pauses++
				return pauses < most
			}
			c.KS.TxnLock(slot)
			txn.Load(Caller{Proto: 2}, nil, step, slot, nil)
			txn.Execute(testTable.LookupInternal(step))
			txn.UndoLog.Rollback(&txn, slot)
			c.KS.TxnUnlock(slot)
			if !testTable.MayPause(step) || pauses < min(most, 10) || pauses > most+1 {
				t.Errorf("%s paused %d times, with a limit of %d", line, pauses, most)
			}
		}
	}
	if state() != before {
		t.Error("the rollbacks did not restore the keys")
	}
}

func TestLongJSONPathRestartsItsScript(t *testing.T) {
	cl := newCluster(1)
	cl.text("JSON.SET k $ [7" + strings.Repeat(",7", 500) + "]")
	cl.sinks[0].effects = nil
	args := words(`EVAL redis.pcall('JSON.DEL',KEYS[1],'$[?($.*)]') 1 k`)
	cl.on(0, args, func(c *Ctx) {
		if c.Execute(testTable.Lookup(args)) != NeedsTransaction || len(cl.sinks[0].effects) > 0 {
			t.Errorf("the write ran on the event loop: %q, with the effects %v", c.Out.B, cl.sinks[0].effects)
		}
	})
}
