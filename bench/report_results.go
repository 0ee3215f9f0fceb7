package main

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Files of the report, relative to the repository's root.
const (
	readmeFile  = "README.md"
	pageFile    = "docs/benchmarks.md"
	resultsDir  = "docs/benchmarks/"
	resultsFile = resultsDir + "results.csv"
	runFile     = resultsDir + "run.json"
)

// Values of the metric column of results.csv.
const (
	metricOps       = "ops_per_sec"
	metricOffered   = "offered_per_sec"
	metricP50       = "p50_ms"
	metricP99       = "p99_ms"
	metricP999      = "p999_ms"
	metricCPU       = "server_cpu_us_per_op"
	metricClientCPU = "client_cores"
	metricOverhead  = "overhead_bytes_per_key"
	metricPause     = "pause_ms"
	metricErrors    = "errors"
)

// runInfo records where and how the results were measured.
type runInfo struct {
	Draft      bool     `json:"draft,omitempty"`
	Commit     string   `json:"commit"`
	Date       string   `json:"date"`
	Cores      int      `json:"cores"`
	CPU        string   `json:"cpu"`
	MemoryGB   int64    `json:"memory_gb"`
	Kernel     string   `json:"kernel"`
	Go         string   `json:"go"`
	Versions   []string `json:"versions"`
	Rounds     int      `json:"rounds"`
	Span       string   `json:"span"`
	Keys       int      `json:"keys"`
	MemoryKeys int      `json:"memory_keys"`
	// LoadPercent is the load at which latency was measured; see defaultLoadPercent. 0 means at saturation.
	LoadPercent int `json:"load_percent,omitempty"`
}

// results is everything that the report is rendered from.
type results struct {
	runInfo
	order  []series
	rounds map[series][]float64
}

// series identifies a row of results.csv.
type series struct {
	cell
	metric string
}

func (r *results) add(k cell, metric string, v float64) {
	s := series{k, metric}
	if r.rounds == nil {
		r.rounds = make(map[series][]float64)
	}
	if r.rounds[s] == nil {
		r.order = append(r.order, s)
	}
	r.rounds[s] = append(r.rounds[s], v)
}

func (r *results) addMeasurement(k cell, m *measurement) {
	r.add(k, metricOps, math.Round(m.rps))
	r.add(k, metricP50, m.p50Milli)
	r.add(k, metricP99, m.p99Milli)
	r.add(k, metricP999, m.p999Milli)
	r.add(k, metricCPU, m.cpuMicro)
	r.add(k, metricClientCPU, m.clientCores)
}

func (r *results) addLatency(k cell, l *latencyResult) {
	r.add(k, metricOffered, l.offered)
	r.add(k, metricP50, l.p50Milli)
	r.add(k, metricP99, l.p99Milli)
	r.add(k, metricP999, l.p999Milli)
}

func (r *results) values(k cell, metric string) []float64 { return r.rounds[series{k, metric}] }

func (r *results) median(k cell, metric string) float64 { return median(r.values(k, metric)) }

var resultColumns = []string{"subject", "driver", "test", "pipeline", "value_bytes", "clients", "metric", "median", "min", "max", "rounds"}

func (r *results) save(root string) error {
	number := func(v float64) string { return strconv.FormatFloat(math.Round(v*1000)/1000, 'f', -1, 64) }
	rows := [][]string{resultColumns}
	for _, s := range r.order {
		v := r.rounds[s]
		var each []string
		for _, n := range v {
			each = append(each, number(n))
		}
		rows = append(rows, []string{
			s.subject, s.driver, s.test, strconv.Itoa(s.depth), strconv.Itoa(s.size), strconv.Itoa(s.clients), s.metric,
			number(median(v)), number(slices.Min(v)), number(slices.Max(v)), strings.Join(each, " "),
		})
	}
	var text bytes.Buffer
	if err := csv.NewWriter(&text).WriteAll(rows); err != nil {
		return err
	}
	info, err := json.MarshalIndent(r.runInfo, "", "  ")
	if err != nil {
		return err
	}
	return writeFiles(root, map[string][]byte{resultsFile: text.Bytes(), runFile: append(info, '\n')})
}

// loadResults reads what save wrote. It fails unless the results cover the whole suite.
func loadResults(root string) (*results, error) {
	info, infoErr := os.ReadFile(filepath.Join(root, runFile))
	text, err := os.ReadFile(filepath.Join(root, resultsFile))
	if err := errors.Join(infoErr, err); err != nil {
		return nil, err
	}
	var r results
	if err := json.Unmarshal(info, &r.runInfo); err != nil {
		return nil, fmt.Errorf("%s: %w", runFile, err)
	}
	rows, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", resultsFile, err)
	}
	if len(rows) == 0 || !slices.Equal(rows[0], resultColumns) {
		return nil, fmt.Errorf("%s: the header must be %s", resultsFile, strings.Join(resultColumns, ","))
	}
	for i, row := range rows[1:] {
		if err := r.addRow(row); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", resultsFile, i+2, err)
		}
	}
	for _, s := range r.requiredSeries() {
		if len(r.rounds[s]) == 0 {
			return nil, fmt.Errorf("%s lacks %s of %s for %s", resultsFile, s.metric, s.subject, s.label())
		}
	}
	return &r, nil
}

func (r *results) addRow(row []string) error {
	k := cell{row[0], point{driver: row[1], test: row[2]}}
	if _, err := fmt.Sscan(strings.Join(row[3:6], " "), &k.depth, &k.size, &k.clients); err != nil {
		return err
	}
	for text := range strings.FieldsSeq(row[len(row)-1]) {
		v, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Errorf("%q is not a finite number", text)
		}
		r.add(k, row[6], v)
	}
	return nil
}

// requiredSeries lists the results that the page shows.
func (r *results) requiredSeries() (all []series) {
	for _, subject := range reportSubjects {
		for _, p := range suitePoints(subject) {
			k := cell{subject, p}
			all = append(all, series{k, metricOps}, series{k, metricCPU})
			if p.test != testPublish {
				all = append(all, series{k, metricClientCPU})
			}
		}
	}
	for _, c := range suite {
		for _, p := range c.latencyPoints() {
			for _, subject := range c.subjects() {
				if s := (series{r.p99Cell(&c, subject, p), metricP99}); !slices.Contains(all, s) {
					all = append(all, s)
				}
			}
		}
	}
	for _, subject := range memorySubjects {
		all = append(all, series{cell{subject, memoryPoint}, metricOverhead})
	}
	failover := cell{subjectCluster, failoverPoint}
	return append(all, series{failover, metricPause}, series{failover, metricErrors})
}

func writeFiles(root string, files map[string][]byte) error {
	for name, content := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return err
		}
	}
	return nil
}
