package stats

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/ring"
)

func chargeGet(s *CommandStats, key string, out int, took time.Duration) {
	s.ChargeKeys(testTable.LookupName("get"), [][]byte{[]byte("GET"), []byte(key)}, out, took)
}

func TestProfileFindsHeavyKeysAmongMany(t *testing.T) {
	g := NewStatsGroup(testTable)
	loops, long := []*CommandStats{g.NewLoop(), g.NewLoop()}, strings.Repeat("k", maxProfiledKey)
	g.Profiler.Start(ProfileOptions{CPU: true, Net: true})
	for i := range 20000 {
		s := loops[i%2]
		if chargeGet(s, fmt.Sprint("cold", i), 10, 100); i%25 == 0 {
			chargeGet(s, "slow", 0, 1000)
			chargeGet(s, long+"xy", 1000, 1)
		}
	}
	p := g.Profiler.Result()
	if k := p.ByNanos[0]; string(k.Key) != "slow" || k.Load != 800*1000 || len(p.ByNanos) > hotEntries {
		t.Errorf("%q leads %d keys with %v ns", k.Key, len(p.ByNanos), k.Load)
	}
	if k := p.ByBytes[0]; string(k.Key) != long+"... (2 more bytes)" {
		t.Errorf("%q leads with %v bytes", k.Key, k.Load)
	}
}

func TestProfileSelectsAndSamples(t *testing.T) {
	g, selected := NewStatsGroup(testTable), new(slots.Set)
	s := g.NewLoop()
	selected.Add(ring.SlotOf([]byte("in")))
	g.Profiler.Start(ProfileOptions{CPU: true, Sample: 10, Slots: selected})
	for range 20000 {
		chargeGet(s, "in", 0, 1)
		chargeGet(s, "out", 0, 1)
	}
	p := g.Profiler.Result() // the bounds are over ten standard deviations away
	if p.All.Nanos != 40000 || p.Selected.Nanos != 20000 || p.Sampled.Nanos < 1500 || p.Sampled.Nanos > 2500 ||
		len(p.ByNanos) != 1 || p.ByNanos[0].Load != p.Sampled.Nanos || len(p.ByBytes) != 0 {
		t.Errorf("%+v", p)
	}
}

func TestProfileDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewStatsGroup(testTable)
		s, p := g.NewLoop(), &g.Profiler
		if !p.Start(ProfileOptions{ID: 1, Duration: time.Second}) || p.Start(ProfileOptions{ID: 2}) || !p.Stop() {
			t.Fatal("want exactly one session")
		}
		p.Start(ProfileOptions{ID: 3, Duration: time.Minute})
		<-time.After(time.Hour)
		chargeGet(s, "late", 1, 1)
		if got := p.Result(); got.Active || got.Elapsed != time.Minute || got.All.Bytes != 0 || s.WantsCost(100) || p.Stop() {
			t.Errorf("%+v", got)
		}
	})
}
