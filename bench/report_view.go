package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/bench/chart"
)

const (
	tolerance   = 0.05 // throughput ratios this close to 1 count as equal
	clientBound = 0.9  // cores at which the load generator may be the bottleneck
)

// reportView is the input of report.tmpl. Every verdict is computed here, so the template's own text has none.
type reportView struct {
	runInfo
	Tables         []tableView // one per comparison of the suite
	Slower, Faster extremes
	Total          int // rows of all tables
	HigherP99      int // rows in which ringcache's p99 exceeds the peer's
	Weakest        rowView
	Memory         map[string]float64 // overhead in bytes per key, by product name

	// The README shows GET and SET of fixed workloads on three nodes, so that it does not pick the best results.
	Forwarded, Unpipelined, Aware []rowView

	PauseMilli, MaxPauseMilli, FailoverErrors float64
}

// extremes summarizes the rows on one side of the tolerance.
type extremes struct {
	Count int
	Rows  []rowView // the two most extreme rows of each table, most extreme first
}

type tableView struct {
	Products []string
	Rows     []rowView
}

// rowView compares ringcache with the peer that has the highest throughput under one workload.
type rowView struct {
	Setup, Workload, Peer string
	Prose                 string    // Workload without abbreviations
	Ops                   []float64 // in the order of Products
	Ratio                 float64   // of the medians, rounded as printed
	P99, CPU              string    // ringcache's and the peer's
	Overlap, ClientBound  bool
	higherP99             bool
}

// Slower reports whether ringcache's throughput is below the tolerance.
func (v rowView) Slower() bool { return v.Ratio < 1-tolerance }

func (v rowView) faster() bool { return v.Ratio > 1+tolerance }

func byRatio(a, b rowView) int { return cmp.Compare(a.Ratio, b.Ratio) }

func (r *results) view() *reportView {
	v := &reportView{runInfo: r.runInfo, Memory: map[string]float64{}}
	forwarding, aware := &suite[2], &suite[3]
	v.Forwarded, v.Unpipelined, v.Aware = r.rows(forwarding, pipelined), r.rows(forwarding, unpipelined), r.rows(aware, pipelined)
	var all []rowView
	for _, c := range suite {
		t := tableView{Rows: r.rows(&c, c.points)}
		for _, s := range c.subjects() {
			t.Products = append(t.Products, productName(s))
		}
		v.Tables, all = append(v.Tables, t), append(all, t.Rows...)
		v.Slower.add(t.Rows, rowView.Slower, byRatio)
		v.Faster.add(t.Rows, rowView.faster, func(a, b rowView) int { return byRatio(b, a) })
	}
	v.Total, v.Weakest = len(all), slices.MinFunc(all, byRatio)
	v.HigherP99 = count(all, func(row rowView) bool { return row.higherP99 })
	for _, s := range memorySubjects {
		v.Memory[productName(s)] = math.Round(r.median(cell{s, memoryPoint}, metricOverhead))
	}
	failover := cell{subjectCluster, failoverPoint}
	v.PauseMilli, v.MaxPauseMilli = math.Round(r.median(failover, metricPause)), math.Round(slices.Max(r.values(failover, metricPause)))
	for _, n := range r.values(failover, metricErrors) {
		v.FailoverErrors += n
	}
	return v
}

func (e *extremes) add(rows []rowView, matches func(rowView) bool, order func(a, b rowView) int) {
	if n := count(rows, matches); n > 0 {
		e.Count += n
		e.Rows = append(e.Rows, slices.SortedStableFunc(slices.Values(rows), order)[:min(n, 2)]...)
		slices.SortStableFunc(e.Rows, order)
	}
}

func count(rows []rowView, matches func(rowView) bool) (n int) {
	for _, row := range rows {
		if matches(row) {
			n++
		}
	}
	return n
}

func (r *results) rows(c *comparison, points []point) (rows []rowView) {
	for _, p := range points {
		rows = append(rows, r.row(c, p))
	}
	return rows
}

// fastestPeer returns the peer with the highest throughput under a workload.
func (r *results) fastestPeer(c *comparison, p point) string {
	return slices.MaxFunc(c.peers, func(a, b string) int {
		return cmp.Compare(r.median(cell{a, p}, metricOps), r.median(cell{b, p}, metricOps))
	})
}

func (r *results) row(c *comparison, p point) rowView {
	ops := func(subject string) float64 { return r.median(cell{subject, p}, metricOps) }
	fastest := r.fastestPeer(c, p)
	ours, peer := cell{c.ours, p}, cell{fastest, p}
	ourLatency, peerLatency := r.p99Cell(c, c.ours, p), r.p99Cell(c, fastest, p)
	pair := func(ours, peer cell, metric string) string {
		if len(r.values(ours, metric)) == 0 {
			return "-"
		}
		return chart.Number(r.median(ours, metric)) + "/" + chart.Number(r.median(peer, metric))
	}
	a, b := r.values(ours, metricOps), r.values(peer, metricOps)
	v := rowView{
		Setup: c.setup, Workload: p.label(), Peer: productName(fastest),
		Prose: strings.Replace(p.label(), fmt.Sprintf(" P%d", p.depth), fmt.Sprintf(" (pipeline %d)", p.depth), 1),
		Ratio: math.Round(100*ops(c.ours)/ops(fastest)) / 100, P99: pair(ourLatency, peerLatency, metricP99), CPU: pair(ours, peer, metricCPU),
		Overlap:     slices.Min(a) <= slices.Max(b) && slices.Min(b) <= slices.Max(a),
		ClientBound: max(r.median(ours, metricClientCPU), r.median(peer, metricClientCPU)) >= clientBound,
		higherP99:   r.median(ourLatency, metricP99) > r.median(peerLatency, metricP99),
	}
	for _, s := range c.subjects() {
		v.Ops = append(v.Ops, ops(s))
	}
	return v
}
