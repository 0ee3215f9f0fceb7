package stats

import (
	"math"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
)

// A slot's rate converges within a few rateTau, and decays when the load stops.
func TestSlotRates(t *testing.T) {
	s, now := newSlotStats(0), time.Duration(0)
	mine := func(int) bool { return true }
	run := func(seconds int, perSecond uint32, every time.Duration) float64 {
		for range int(time.Duration(seconds) * time.Second / every) {
			now += every
			for range int(float64(perSecond) * every.Seconds()) {
				s.charge(slotCharge{slot: 7, in: 1, out: 2, weight: 3})
			}
			s.fold(now, mine)
		}
		return s.totals[7].rate
	}
	if got := run(60, 1000, time.Second); math.Abs(got-1000) > 5 {
		t.Errorf("after a minute of 1000/s: %v", got)
	}
	if got := run(10, 2000, 100*time.Millisecond); math.Abs(got-(2000-1000/math.E)) > 5 {
		t.Errorf("after ten seconds of 2000/s: %v", got)
	}
	if got := run(10, 0, 5*time.Second); math.Abs(got-(2000-1000/math.E)/math.E) > 5 {
		t.Errorf("after ten seconds of rest: %v", got)
	}
	if got := run(200, 0, time.Second); got != 0 {
		t.Errorf("in the end: %v", got)
	}
	if sum := s.totals[7]; sum.ops != 80000 || sum.in != 80000 || sum.out != 160000 || sum.nanos != 240000 {
		t.Errorf("%+v", sum)
	}
}

func TestSlotCountsDoNotOverflow(t *testing.T) {
	s := newSlotStats(0)
	for range 9 {
		s.charge(slotCharge{slot: 3, in: clip(math.MaxInt), out: maxCharge, weight: maxCharge})
	}
	s.fold(time.Second, func(int) bool { return true })
	if got, want := s.totals[3], (slotTotal{ops: 9, in: 9 * maxCharge, out: 9 * maxCharge, nanos: 9 * maxCharge}); got.in != want.in || got.out != want.out ||
		got.nanos != want.nanos || got.ops != want.ops {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// Each distinct slot gets one share, and the shares add up to the total.
func TestDivide(t *testing.T) {
	rng := testenv.Rand(t)
	s := newSlotStats(0)
	for round := range 600 {
		slots := make([]uint16, 1+rng.IntN(50))
		distinct := map[uint16]bool{}
		for i := range slots {
			slots[i] = uint16(rng.IntN([]int{1, 2, 60}[round%3]))
			distinct[slots[i]] = true
		}
		in, out, nanos := rng.IntN(10000), rng.IntN(10000), uint32(rng.IntN(10000))
		gotIn, gotOut, gotNanos := 0, 0, uint32(0)
		s.divide(slots, in, out, nanos, func(e slotCharge) {
			if !distinct[e.slot] {
				t.Fatalf("%v: slot %d twice, or never named", slots, e.slot)
			}
			delete(distinct, e.slot)
			gotIn, gotOut, gotNanos = gotIn+int(e.in), gotOut+int(e.out), gotNanos+e.weight
		})
		if len(distinct) > 0 || gotIn != in || gotOut != out || gotNanos != nanos {
			t.Fatalf("%v: %d, %d, %d of %d, %d, %d; without a part: %v", slots, gotIn, gotOut, gotNanos, in, out, nanos, distinct)
		}
	}
}

// BenchmarkRan measures the accounting cost per request, clock reads included, in pipelines of 16 random slots.
func BenchmarkRan(b *testing.B) {
	rng := testenv.Rand(b)
	const pipeline = 16
	table := all.NewTable(nil)
	row, u := table.LookupName("get"), new(Counters)
	NewTotals(table).Register(u)
	slots := make([]uint16, 1<<14)
	for i := range slots {
		slots[i] = uint16(rng.IntN(ring.Slots))
	}
	c := command.Ctx{Call: command.Call{Args: [][]byte{[]byte("GET"), []byte("key:12345")}}}
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		c.Slot = slots[i%len(slots)]
		u.RecordCommand(&c, row, 30, 40, 120)
		if i%pipeline == pipeline-1 {
			u.ChargeTime()
		}
	}
}
