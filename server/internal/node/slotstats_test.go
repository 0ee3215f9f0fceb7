package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestSlotStats checks that a command is counted only on its slot's primary, whichever node received it.
func TestSlotStats(t *testing.T) {
	nodetest.Raced(t)
	const nodes = 3
	list := nodetest.Start(t, nodes, 2)
	c := list[0].Client(t)
	type want struct{ keys, ops, in, out int }
	wants := map[uint16]want{}
	for i := range nodes {
		key := nodetest.KeyOn(i, nodes, "one")
		slot := nodetest.SlotOf(key)
		w := wants[slot]
		for _, do := range [][2]string{{"SET " + key + " value", "+OK|"}, {"GET " + key, "$5|value|"}, {"STRLEN " + key, ":5|"}} {
			c.Want(do[0], do[1])
			w.ops++
			w.in += len(nodetest.Cmd(do[0]))
			w.out += len(strings.ReplaceAll(do[1], "|", "\r\n"))
		}
		w.keys = 1
		wants[slot] = w
	}
	c.Want("PING", "+PONG|") // belongs to no slot
	for i, n := range list {
		self := n.Map().IndexOf(n.ID)
		for slot, st := range n.SlotStats() {
			w := wants[uint16(slot)]
			if n.Map().Slots[slot].Primary != self {
				w = want{}
			}
			if got := (want{int(st.Keys), int(st.Ops), int(st.NetIn), int(st.NetOut)}); got != w {
				t.Errorf("node %d, slot %d: %+v, want %+v", i, slot, got, w)
			}
			if (st.Bytes > 0) != (w.keys > 0) || (st.OpsPerSec > 0) != (w.ops > 0) || st.CPUMicros > uint64(time.Minute/time.Microsecond) {
				t.Errorf("node %d, slot %d: %+v", i, slot, st)
			}
		}
	}
	c.Want("CONFIG RESETSTAT", "+OK|")
	nodetest.WaitFor(t, "the counts to be forgotten", func() bool {
		for _, st := range list[0].SlotStats() {
			if st.Ops != 0 || st.NetIn != 0 || st.NetOut != 0 || st.CPUMicros != 0 {
				return false
			}
		}
		return true
	})
}

// TestSlotStatsOfSeveralSlots checks that a multi-slot command counts once per slot and splits its bytes. Offloaded
// ones count too.
func TestSlotStatsOfSeveralSlots(t *testing.T) {
	n := nodetest.Start(t, 1, 1)[0]
	c := n.Client(t)
	mset := "MSET {a}1 x {a}2 x {b}1 x {c}1 x"
	c.Want(mset, "+OK|")
	lcs := "LCS {a}1 {a}2"
	c.Want(lcs, "$1|x|")
	st := n.SlotStats()
	a, b, d := st[nodetest.SlotOf("a")], st[nodetest.SlotOf("b")], st[nodetest.SlotOf("c")]
	if a.Ops != 2 || b.Ops != 1 || d.Ops != 1 || a.Keys != 2 {
		t.Errorf("%+v %+v %+v", a, b, d)
	}
	if in, want := a.NetIn+b.NetIn+d.NetIn, len(nodetest.Cmd(mset))+len(nodetest.Cmd(lcs)); in != uint64(want) {
		t.Errorf("%d bytes in, want %d", in, want)
	}
	if out := a.NetOut + b.NetOut + d.NetOut; out != uint64(len("+OK\r\n")+len("$1\r\nx\r\n")) {
		t.Errorf("%d bytes out", out)
	}
}

// TestSlotStatsTime checks that CPU time goes to the right slot when expensive and cheap commands arrive together.
// Preemption adds time to a sample, so it compares each slot's lowest figure from ten nodes.
func TestSlotStatsTime(t *testing.T) {
	nodetest.SkipHeavy(t)
	const nodes, elements, rounds, least = 10, 2000, 50, 5
	var costlyTimes, cheapTimes []uint64
	for range nodes {
		n := nodetest.Start(t, 1, 1)[0]
		c := n.Client(t)
		c.Want("RPUSH costly"+strings.Repeat(" 0123456789", elements), fmt.Sprintf(":%d|", elements))
		c.Want("SET cheap x", "+OK|")
		c.Want("CONFIG RESETSTAT", "+OK|")
		began := time.Now()
		for range rounds {
			c.Send(nodetest.Cmd("GET cheap"), nodetest.Cmd("LRANGE costly 0 -1"), nodetest.Cmd("GET cheap"), nodetest.Cmd("GET cheap"))
			for range 4 {
				c.Reply()
			}
		}
		took := time.Since(began)
		st := n.SlotStats()
		expensive, cheap := st[nodetest.SlotOf("costly")].CPUMicros, st[nodetest.SlotOf("cheap")].CPUMicros
		if cheap == 0 || expensive+cheap > uint64(took.Microseconds()) {
			t.Errorf("costly %d us, cheap %d us in %v", expensive, cheap, took)
		}
		costlyTimes, cheapTimes = append(costlyTimes, expensive), append(cheapTimes, cheap)
	}
	if slices.Min(costlyTimes) < least*slices.Min(cheapTimes) {
		t.Errorf("costly commands took %v us and cheap ones %v, want %d times as long", costlyTimes, cheapTimes, least)
	}
}

// TestSlotStatsGone checks that a slot's statistics are cleared when it moves away, and restart when it returns.
func TestSlotStatsGone(t *testing.T) {
	list := nodetest.Start(t, 2, 1)
	key := nodetest.KeyOn(0, 2, "k")
	slot := nodetest.SlotOf(key)
	c := list[0].Client(t)
	c.Want("SET "+key+" v", "+OK|")
	if st := list[0].SlotStats()[slot]; st.Ops != 1 {
		t.Fatalf("%+v", st)
	}
	to := func(i int) {
		nodetest.ChangeMap(list, func(m *ring.Map) { m.Slots[slot].Primary = m.IndexOf(list[i].ID) })
	}
	to(1)
	if st := list[0].SlotStats()[slot]; st != (stats.SlotStat{}) {
		t.Errorf("of another's slot: %+v", st)
	}
	nodetest.WaitFor(t, "what it held to be dropped", func() bool { return list[0].Options.Keyspace.SlotKeys(slot) == 0 })
	returned := time.Now()
	to(0)
	c.Want("EXISTS "+key, ":0|")
	if st := list[0].SlotStats()[slot]; st.Ops != 1 || st.Keys != 0 || st.Bytes != 0 {
		t.Errorf("of a slot that came back: %+v", st)
	}
	// The rate covers only the time since the slot returned.
	const (
		more   = 50
		minAge = time.Second / 4 // the shortest averaging window
	)
	for range more {
		c.Want("EXISTS "+key, ":0|")
	}
	st := list[0].SlotStats()[slot]
	if least := more / 2 / max(minAge, time.Since(returned)).Seconds(); st.OpsPerSec < least {
		t.Errorf("%d operations at once are %.1f a second, at least %.1f", more, st.OpsPerSec, least)
	}
}

// BenchmarkSlotStats asks a node of two loops, most of whose slots hold keys and have been used.
func BenchmarkSlotStats(b *testing.B) {
	n := nodetest.Start(b, 1, 2)[0]
	c := n.Client(b)
	for i := range ring.Slots {
		key := fmt.Sprint("key:", i)
		c.Send(nodetest.Cmd("SET " + key + " x"))
		if i%128 == 127 {
			for range 128 {
				c.Reply()
			}
		}
	}
	b.ResetTimer()
	for range b.N {
		n.SlotStats()
	}
}
