package advice

import (
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// forecasting gives every node 1,000 reads per second, and these misses at each size.
func forecasting(misses [4]float64) change {
	return everywhere(func(n *Node) {
		n.PrimarySlots, n.Forecast = 5000, &store.Forecast{Status: store.ForecastReady, Window: time.Minute, Reads: 1000, Misses: misses}
	})
}

func TestHitRateAdvice(t *testing.T) {
	thrashing := forecasting([4]float64{700, 440, 20, 10})
	withStatus := func(s store.ForecastStatus, reads float64) change {
		return both(thrashing, func(_ *Cluster, _, b *Node) { b.Forecast = &store.Forecast{Status: s, Reads: reads} })
	}
	for name, test := range map[string]struct {
		change change
		status store.ForecastStatus
		says   string // expected substrings of the only advice, separated by |; "" = no advice
	}{
		"thrashing":         {thrashing, "ready", "warning|from 56.0% to 98.0%|1320 per second|6GB instead of 3GB|95% of them|be 99.0%|Double `maxmemory`"},
		"a fifth":           {forecasting([4]float64{150, 100, 79, 70}), "ready", "info|from 90.0% to 92.1%"},
		"under a fifth":     {forecasting([4]float64{600, 500, 401, 0}), "ready", ""},
		"hardly any misses": {forecasting([4]float64{1, 0.5, 0, 0}), "ready", ""},
		"no misses":         {forecasting([4]float64{}), "ready", ""},
		"still filling":     {both(thrashing, func(_ *Cluster, _, b *Node) { b.Forecast.Filling[2] = true }), "ready", "to at least 98.0%"},
		"small host":        {both(thrashing, func(_ *Cluster, _, b *Node) { b.MemoryMachine = 2 * gb }), "ready", "Add nodes|that of b has too little"},
		"old node":          {both(thrashing, func(_ *Cluster, _, b *Node) { b.Forecast = nil }), "incomplete", ""},
		"old and warming":   {both(withStatus(store.ForecastWarming, 0), func(c *Cluster, _, _ *Node) { c.Nodes[2].Forecast = nil }), "incomplete", ""},
		"old standby":       {both(thrashing, func(_ *Cluster, _, b *Node) { b.Forecast, b.PrimarySlots = nil, 0 }), "ready", "4GB instead of 2GB"},
		"silent node":       {both(thrashing, func(c *Cluster, _, _ *Node) { c.Partial = true }), "incomplete", ""},
		"unknown status":    {withStatus("new", 0), "incomplete", ""},
		"warming up":        {withStatus(store.ForecastWarming, 0), "warming-up", ""},
		"no limit":          {withStatus(store.ForecastNoLimit, 0), "no-maxmemory", ""},
		"too few keys":      {withStatus(store.ForecastLittleData, 1000), "too-little-data", ""},
		"one idle node":     {withStatus(store.ForecastLittleData, 1), "ready", "from 56.0% to 98.0%"},
	} {
		c := healthy()
		test.change(c, &c.Nodes[0], &c.Nodes[1])
		f, advice := HitRateForecast(c), Evaluate(c)
		if ready := f.Status == store.ForecastReady; f.Status != test.status || ready != (len(f.Points) == 4) || ready != (f.Text == "") {
			t.Errorf("%s: %+v", name, f)
		}
		text, _ := json.Marshal(advice)
		if len(advice) != min(1, len(test.says)) {
			t.Errorf("%s: %s", name, text)
		}
		for want := range strings.SplitSeq(test.says, "|") {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s: no %q in %s", name, want, text)
			}
		}
	}
}

func TestForecastIsWeightedByReads(t *testing.T) {
	c := healthy()
	forecasting([4]float64{})(c, nil, nil)
	c.Nodes[1].Forecast.Reads, c.Nodes[1].Forecast.Misses = 8000, [4]float64{8000, 4000, 2000, 1000}
	for i, want := range []float64{0.2, 0.6, 0.8, 0.9} {
		if got := HitRateForecast(c).Points[i]; math.Abs(got.HitRate-want) > 1e-9 {
			t.Errorf("%+v, want a hit rate of %g", got, want)
		}
	}
}

func TestOOMAdviceNamesThePolicy(t *testing.T) {
	for policy, remedy := range map[string]string{
		"noeviction":   "If this is a cache, run `CONFIG SET maxmemory-policy allkeys-density`",
		"volatile-lru": "If this is a cache, give more keys a TTL, or run `CONFIG SET maxmemory-policy allkeys-density`",
		"allkeys-lru":  "Raise `maxmemory`",
	} {
		c := healthy()
		n := &c.Nodes[1]
		n.Now.MemoryUsed, n.Recent.Refused, n.MemoryPolicy, n.Volatile = gb, 12, policy, strings.HasPrefix(policy, "volatile")
		got := Evaluate(c)
		if len(got) != 1 || !strings.Contains(strings.Join(got[0].Figures, " "), policy) || !strings.HasPrefix(got[0].Action, remedy) {
			t.Errorf("%s: %+v", policy, got)
		}
	}
}
