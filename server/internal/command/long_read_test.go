package command

import (
	"testing"

	"github.com/ringcache/ringcache/server/resp"
)

// A LongRead replies with the values as of its validation, and reports the keys of slots that are lost by then.
func TestLongReadValidates(t *testing.T) {
	cl := newCluster(1)
	cl.text("MSET a 1 b 2")
	cl.text("SADD set m")
	stamps, a := map[uint16]Stamp{}, testSlot([]byte("a"))
	c := NewCtx(cl.nodes[0].Env)
	c.StampOf, c.Owned = func(slot uint16) Stamp { return stamps[slot] }, func(uint16) bool { return true }
	c.Load(Caller{Proto: 2}, nil, words("MGET a b set none a"), 0, nil)
	c.Row = testTable.Lookup(c.Args)
	l, raw := new(LongRead), resp.AppendCommand(nil, c.Args)
	for n := range raw {
		if testTable.LongReadRow(raw[:n]) != nil || new(LongRead).Work(&c, raw[:n]) {
			t.Errorf("%q is accepted", raw[:n])
		}
	}
	if !l.Work(&c, raw) {
		t.Fatal("the work failed")
	}
	lost, atomic := new(LongRead), new(LongRead)
	if !lost.Work(&c, raw) || !atomic.Work(&c, raw) {
		t.Fatal("the work failed")
	}
	cl.text("MSET a new b unnoticed") // b's slot keeps its stamp, which shows that it is not read again
	stamps[a] = Stamp{Seq: 1}
	if c.KS.TxnLock(a); !l.Validate(&c, false) || l.Missing != 0 {
		t.Error("a locked slot has lost its copy")
	}
	if !atomic.Validate(&c, true) || atomic.Missing != 2 {
		t.Error("a locked slot is valid for an atomic read")
	}
	if c.KS.TxnUnlock(a); !l.Validate(&c, true) || l.Missing != 0 {
		t.Fatal("the validation failed")
	}
	if l.Finish(&c); string(c.Out.B) != "*5\r\n$3\r\nnew\r\n$1\r\n2\r\n$-1\r\n$-1\r\n$3\r\nnew\r\n" {
		t.Errorf("reply %q", c.Out.B)
	}
	if c.Owned = func(slot uint16) bool { return slot != a }; !lost.Validate(&c, false) || lost.Missing != 2 {
		t.Fatal("a lost slot is valid")
	}
	if got := lost.AppendMissing(nil, 2); string(got) != string(resp.AppendCommand(nil, words("MGET a a"))) {
		t.Errorf("the request for the missing keys is %q", got)
	}
	lost.Rest = []byte("*2\r\n$1\r\nx\r\n$1\r\ny\r\n")
	if lost.Finish(&c); string(c.Out.B) != "*5\r\n$1\r\nx\r\n$1\r\n2\r\n$-1\r\n$-1\r\n$1\r\ny\r\n" {
		t.Errorf("reply %q", c.Out.B)
	}
}

// A LongRead that runs out of budget says with how much to try again, and then needs no more.
func TestLongReadAsksForBudget(t *testing.T) {
	cl := newCluster(1)
	cl.text("SET a 1")
	c := NewCtx(cl.nodes[0].Env)
	c.StampOf, c.Owned = func(uint16) Stamp { return Stamp{} }, func(uint16) bool { return true }
	c.WorkBudget = testBudget(1<<10, testTimeout)
	c.WorkBudget.TryAcquire(1) // another user
	c.Load(Caller{Proto: 2}, nil, words("MGET a a"), 0, nil)
	c.Row = testTable.Lookup(c.Args)
	first, raw := new(LongRead), resp.AppendCommand(nil, c.Args)
	if first.Work(&c, raw) || first.Needs == 0 {
		t.Fatalf("without a budget, the read needs %d bytes", first.Needs)
	}
	for needs := first.Needs; needs > 0; {
		if !c.WorkBudget.TryAcquire(needs) {
			t.Fatalf("it needs %d bytes", needs)
		}
		c.HoldBudget(needs)
		again := new(LongRead)
		if ok := again.Work(&c, raw); ok != (again.Needs == 0) {
			t.Fatalf("the work returned %t, and needs %d bytes", ok, again.Needs)
		}
		c.ReleaseBudget()
		needs = again.Needs
	}
}
