package overhead

import (
	"math"
	"testing"
)

const mb = 1 << 20

type fixedKeys int64

func (k fixedKeys) ApproxKeyBytes() int64 { return int64(k) }
func (k fixedKeys) Footprint() int64      { return int64(k) }

func TestTotalIncludesGarbage(t *testing.T) {
	m := New(nil)
	m.Account(Tracking).Add(400)
	m.Account(Subscriptions).Add(40)
	m.Account(Scripts).Add(4)
	if u := m.Usage(); u != (Usage{500, 50, 5}) || u.Total() != 555 || m.Total() != 555 {
		t.Errorf("usage %+v, total %d", u, m.Total())
	}
}

func TestBudget(t *testing.T) {
	for name, test := range map[string]struct{ limit, keys, scripts, want int64 }{
		"an empty node":       {320 * mb, 0, 0, 80 * mb},
		"a full node":         {320 * mb, 320 * mb, 0, 20 * mb},
		"after evictions":     {320 * mb, 300 * mb, 0, 40 * mb},
		"with other overhead": {320 * mb, 300 * mb, 10 * mb, 30 * mb},
		"far above the limit": {320 * mb, 500 * mb, 0, 10 * mb},
		"a tiny limit":        {1, 0, 0, mb},
		"the highest limit":   {math.MaxInt64, 0, 0, maxLimit / 4},
		"an unknown limit":    {0, 0, 0, defaultLimit / 4},
	} {
		m := New(fixedKeys(test.keys))
		m.SetLimits(test.limit, 0)
		m.Account(Scripts).Add(int(liveOf(test.scripts)))
		m.Account(Tracking).Add(4 * mb) // its own use does not lower a budget
		if got := m.Account(Tracking).Budget(); got != liveOf(test.want) {
			t.Errorf("%s: %d, want %d", name, got, liveOf(test.want))
		}
	}
}

func TestAdmits(t *testing.T) {
	for name, test := range map[string]struct {
		limit, maxFootprint, keys, cost int64
		want                            bool
	}{
		"a full node with spare memory":    {320 * mb, 400 * mb, 320 * mb, 75 * mb, true},
		"a full node without":              {320 * mb, 400 * mb, 320 * mb, 85 * mb, false},
		"a little, however full":           {320 * mb, 400 * mb, 450 * mb, 5 * mb, true},
		"under half of the limit":          {320 * mb, 400 * mb, 0, 155 * mb, true},
		"over half of the limit":           {320 * mb, 400 * mb, 0, 165 * mb, false},
		"a small limit on a large machine": {mb, 0, 0, 90 * mb, true},
	} {
		m := New(fixedKeys(test.keys))
		m.SetLimits(test.limit, test.maxFootprint)
		half := int(liveOf(test.cost) / 2)
		if m.Account(Scripts).Add(half); m.Account(Scripts).Admits(half) != test.want {
			t.Errorf("%s: want %t", name, test.want)
		}
	}
}
