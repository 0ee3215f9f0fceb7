package advice

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	worthwhileSaving = 0.2   // fraction of the misses that twice the memory must save
	minHitRateGain   = 0.001 // smaller gains are within the forecast's error
	largeHitRateGain = 0.05  // gain from which the advice is a warning
	// maxUnsampledReads is the fraction of the reads that may be on nodes with too little data, which are left out.
	maxUnsampledReads = 0.1
)

// forecastIncomplete is the status if a primary did not report a forecast.
const forecastIncomplete store.ForecastStatus = "incomplete"

// Forecast is the cluster's hit rate at several amounts of memory. Its JSON names are a public interface.
type Forecast struct {
	Status store.ForecastStatus `json:"status"`
	Text   string               `json:"text,omitempty"`     // why there are no points
	Window int64                `json:"window_s,omitempty"` // the shortest period that a node's figures cover
	Reads  float64              `json:"reads_per_sec,omitempty"`
	Points []ForecastPoint      `json:"points"` // indexed like store.ForecastFactors; empty unless Status is "ready"
}

// ForecastPoint is the hit rate if every node had Factor times its maxmemory.
type ForecastPoint struct {
	Factor  float64 `json:"factor"`
	Memory  int64   `json:"memory_bytes"` // of all nodes that hold slots, including replica data
	HitRate float64 `json:"hit_rate"`     // from 0 to 1
	AtLeast bool    `json:"at_least"`     // a cache of this size would still be filling up
}

// noForecast explains why a node has no forecast.
func noForecast(status store.ForecastStatus, addr string) Forecast {
	f := Forecast{Status: status, Points: []ForecastPoint{}}
	switch status {
	case store.ForecastNoLimit:
		f.Text = addr + " has no `maxmemory`."
	case store.ForecastNoEviction:
		f.Text = addr + " evicts no keys, because of `maxmemory-policy` or an import."
	case store.ForecastWarming:
		f.Text = "Too little data yet: the simulation on " + addr + " is warming up."
	case store.ForecastLittleData:
		f.Text = "Too little data: " + addr + " has sampled too few reads or keys."
	default:
		f.Status, f.Text = forecastIncomplete, "A node does not respond, or runs a version without forecasts."
	}
	return f
}

// HitRateForecast combines the forecasts of all primaries, weighted by their reads.
func HitRateForecast(c *Cluster) Forecast {
	tooOld := func(n Node) bool { return n.PrimarySlots > 0 && n.Forecast == nil }
	if c.Partial || c.Slots.Unserved > 0 || slices.ContainsFunc(c.Nodes, tooOld) {
		return noForecast(forecastIncomplete, "")
	}
	var (
		sum       = store.Forecast{Window: math.MaxInt64}
		memory    int64
		unsampled float64 // reads per second
		sparse    = "the cluster"
	)
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.PrimarySlots+n.ReplicaSlots > 0 {
			memory += n.MemoryLimit
		}
		switch f := n.Forecast; {
		case n.PrimarySlots == 0:
		case f.Status == store.ForecastLittleData:
			unsampled, sparse = unsampled+f.Reads, n.Addr
		case f.Status != store.ForecastReady:
			return noForecast(f.Status, n.Addr)
		default:
			sum.Reads, sum.Window = sum.Reads+f.Reads, min(sum.Window, f.Window)
			for j := range sum.Misses {
				sum.Misses[j] += f.Misses[j]
				sum.Filling[j] = sum.Filling[j] || f.Filling[j]
			}
		}
	}
	if sum.Reads <= 0 || unsampled > maxUnsampledReads*(sum.Reads+unsampled) {
		return noForecast(store.ForecastLittleData, sparse)
	}
	f := Forecast{Status: store.ForecastReady, Window: int64(sum.Window.Seconds()), Reads: sum.Reads}
	for i, factor := range store.ForecastFactors() {
		f.Points = append(f.Points, ForecastPoint{factor, int64(factor * float64(memory)), sum.HitRate(i), sum.Filling[i]})
	}
	return f
}

func (p *ForecastPoint) text() string {
	text := fmt.Sprintf("%.1f%%", 100*p.HitRate)
	if p.AtLeast {
		return "at least " + text
	}
	return text
}

// hitRate reports a cache that is too small for its workload.
func hitRate(c *Cluster) []Advice {
	f := HitRateForecast(c)
	if f.Status != store.ForecastReady {
		return nil
	}
	now, double, quadruple := &f.Points[store.ForecastCurrent], &f.Points[store.ForecastDouble], &f.Points[store.ForecastQuadruple]
	gain := double.HitRate - now.HitRate
	if gain < minHitRateGain || gain < worthwhileSaving*(1-now.HitRate) {
		return nil
	}
	a := Advice{
		Severity: Info, Kind: "hit-rate",
		Title: fmt.Sprintf("Twice the memory would raise the hit rate from %s to %s", now.text(), double.text()),
		Figures: []string{
			fmt.Sprintf("Misses: %.0f per second over the last %s. %s instead of %s would save %s of them.", f.Reads*(1-now.HitRate),
				humanize.Duration(time.Duration(f.Window)*time.Second), humanize.Bytes(double.Memory), humanize.Bytes(now.Memory), humanize.Percent(gain/(1-now.HitRate))),
			fmt.Sprintf("With four times the memory, the hit rate would be %s.", quadruple.text()),
		},
		Action: "Double `maxmemory` on every node, or add nodes and run `cachectl rebalance`.",
	}
	if gain >= largeHitRateGain {
		a.Severity = Warning
	}
	cramped := func(n Node) bool { return n.MemoryMachine > 0 && c.memoryBudget(&n) < 2*n.MemoryLimit }
	if at := slices.IndexFunc(c.Nodes, cramped); at >= 0 {
		a.Action = fmt.Sprintf("Add nodes and run `cachectl rebalance`, or use larger hosts: that of %s has too little memory for twice its `maxmemory`.", c.Nodes[at].Addr)
	}
	return []Advice{a}
}
