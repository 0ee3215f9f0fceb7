package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

// table gathers the measurements of all rounds.
type table struct {
	subjects []string // in insertion order
	points   []point  // in insertion order
	runs     map[cell][]measurement
}

type cell struct {
	subject string
	point
}

func newTable() *table { return &table{runs: make(map[cell][]measurement)} }

func (t *table) addSubject(subject string) {
	if !slices.Contains(t.subjects, subject) {
		t.subjects = append(t.subjects, subject)
	}
}

func (t *table) add(subject string, p point, m measurement) {
	if !slices.Contains(t.points, p) {
		t.points = append(t.points, p)
	}
	k := cell{subject, p}
	t.runs[k] = append(t.runs[k], m)
}

type metric func(*measurement) float64

func rps(m *measurement) float64  { return m.rps }
func cpu(m *measurement) float64  { return m.cpuMicro }
func p50(m *measurement) float64  { return m.p50Milli }
func p99(m *measurement) float64  { return m.p99Milli }
func p999(m *measurement) float64 { return m.p999Milli }

// median returns a metric's median over all rounds, or NaN if it was not measured.
func (t *table) median(k cell, f metric) float64 {
	var v []float64
	for i := range t.runs[k] {
		v = append(v, f(&t.runs[k][i]))
	}
	return median(v)
}

// spread formats the median of the per-round ratios of k to base, with the lowest and highest.
func (t *table) spread(k, base cell, f metric) string {
	v := t.ratios(k, base, f)
	if k == base {
		return formatCell(median(v), 2)
	}
	return formatSpread(v)
}

// formatSpread formats the median of v, with the lowest and highest value.
func formatSpread(v []float64) string {
	if len(v) < 2 || math.IsNaN(median(v)) {
		return formatCell(median(v), 2)
	}
	return fmt.Sprintf("%.2f (%.2f–%.2f)", median(v), slices.Min(v), slices.Max(v))
}

func (t *table) ratios(k, base cell, f metric) (v []float64) {
	for i := range t.runs[k] {
		if i < len(t.runs[base]) {
			v = append(v, f(&t.runs[k][i])/f(&t.runs[base][i]))
		}
	}
	return v
}

// median returns the median of v, or NaN if v is empty or contains NaN.
func median(v []float64) float64 {
	if len(v) == 0 || slices.ContainsFunc(v, math.IsNaN) {
		return math.NaN()
	}
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// formatCell formats v with the given number of decimals, or as "-" if it is not finite.
func formatCell(v float64, places int) string {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return "-"
	}
	return strconv.FormatFloat(v, 'f', places, 64)
}

// roundsOf describes how many rounds a table covers. After an interrupted run, some rows have one more than others.
func roundsOf[K comparable, V any](runs map[K][]V) string {
	fewest, most := math.MaxInt, 0
	for _, r := range runs {
		fewest, most = min(fewest, len(r)), max(most, len(r))
	}
	switch {
	case most <= 1:
		return "figures of one round"
	case fewest < most:
		return fmt.Sprintf("medians of %d to %d rounds", fewest, most)
	}
	return fmt.Sprintf("medians of %d rounds", most)
}

// oneProcess reports a subject's class: one process, or several nodes. Only subjects of one class are compared.
func oneProcess(name string) bool {
	name = new(security).cutSuffixes(name)
	return single(name) || name == subjectValkey || name == subjectMemcached
}

// baseline returns the fastest competitor in the subject's class at p, or the first subject of the class if all are
// builds of ringcache.
func (t *table) baseline(subject string, p point) string {
	best, most := "", 0.0
	for _, name := range t.subjects {
		n := t.median(cell{name, p}, rps)
		if oneProcess(name) != oneProcess(subject) || math.IsNaN(n) {
			continue
		}
		if best == "" || !isRingcache(name) && (isRingcache(best) || n > most) {
			best, most = name, n
		}
	}
	return best
}
