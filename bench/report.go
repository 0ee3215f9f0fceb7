package main

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/chart"
)

// report holds the results of a throughput and memory run.
type report struct {
	date    time.Time
	args    []string // command line
	options *options
	env     environment
	missing []string // skipped subjects, with reasons
	table   *table
	bytes   map[string]float64 // memory overhead in bytes per key, by subject name
}

// reportPage is the generated page. The hand-written README.md in the same directory links to it.
const reportPage = "peers.md"

type chartFile struct {
	file string
	chart.Chart
}

// save writes the page and its charts to a directory.
func (r *report) save(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	pictures := r.charts()
	for i := range pictures {
		if err := os.WriteFile(filepath.Join(dir, pictures[i].file), pictures[i].SVG(), 0o644); err != nil {
			return err
		}
	}
	var page bytes.Buffer
	r.write(&page, pictures)
	return os.WriteFile(filepath.Join(dir, reportPage), page.Bytes(), 0o644)
}

var subjectDescriptions = map[string]string{
	subjectRedis:        "one redis-server",
	subjectNode:         "one node",
	subjectMemcached:    "one memcached",
	subjectProxy:        "three redis-servers without replicas behind twemproxy; plain clients",
	subjectCluster:      "three nodes, a replica of each slot; plain clients, all of them at one node",
	subjectRedisCluster: "Redis Cluster of three primaries with a replica each; clients know the slots",
	subjectAware:        "three nodes, a replica of each slot; clients know the slots",
}

func (r *report) write(w io.Writer, pictures []chartFile) {
	f := &r.env
	fmt.Fprintf(w, "# ringcache compared with others\n\nThese figures were measured in turn on one machine: %s. [Benchmarks](README.md) has them in short. This page is generated:\n\n    go run ./bench %s\n\n",
		r.date.UTC().Format("2006-01-02 15:04 UTC"), strings.Join(r.args, " "))
	fmt.Fprintf(w, "The machine has %d processors (%s), %d MB of memory and %s. All servers and the client share the processors: figures are to be\n"+
		"compared with each other, not with those of other machines. CPU time is that of all processes of a subject.\n\n",
		f.processors, f.processor, f.memoryMB, f.kernel)
	for _, v := range f.versions {
		fmt.Fprintf(w, "- %s\n", v)
	}
	fmt.Fprintln(w, "\n| subject | what it is |\n|---|---|")
	for _, s := range r.table.subjects {
		of, cached := cutBuild(s)
		kind, _, _ := strings.Cut(of, "@")
		text := subjectDescriptions[kind]
		if cached != "" {
			text += "; another build"
		}
		fmt.Fprintf(w, "| %s | %s |\n", s, text)
	}
	for _, m := range r.missing {
		fmt.Fprintf(w, "\nLeft out: %s.\n", m)
	}
	fmt.Fprintln(w)
	r.writeTargets(w)
	for i := range pictures {
		fmt.Fprintf(w, "![%s](%s)\n\n", pictures[i].Title, pictures[i].file)
	}
	r.writeFigures(w, driverRedis, "## Driven by redis-benchmark")
	r.writeFigures(w, driverOwn, "## Driven by bench/load\n\nredis-benchmark does not speak memcached's protocol, so this is another client, which takes more "+
		"CPU time: compare these figures only\nwith each other.")
	r.writeBytes(w)
}

func (r *report) writeFigures(w io.Writer, driver, head string) {
	if !slices.ContainsFunc(r.table.points, func(p point) bool { return p.driver == driver }) {
		return
	}
	fmt.Fprintf(w, "%s\n\nThese are %s, with up to %d keys. The ratios are to the peer of the same class (one process, or several nodes) that\n"+
		"answered the most requests.\n\n", head, roundsOf(r.table.runs), r.options.keys)
	fmt.Fprintln(w, "| test | P | bytes | clients | subject | requests/s | p50 ms | p99 ms | p99.9 ms | CPU us/request | requests/s ratio | CPU ratio | to |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|---|---|---|---|")
	for _, p := range r.table.points {
		if p.driver != driver {
			continue
		}
		for _, s := range r.table.subjects {
			k := cell{s, p}
			if len(r.table.runs[k]) == 0 {
				continue
			}
			rival := r.table.baseline(s, p)
			base := cell{rival, p}
			fmt.Fprintf(w, "| %s | %d | %d | %d | %s | %s | %s | %s | %s | %s | %s | %s | %s |\n", p.test, p.depth, p.size, p.clients, s,
				formatCell(r.table.median(k, rps), 0), formatCell(r.table.median(k, p50), 2), formatCell(r.table.median(k, p99), 2), formatCell(r.table.median(k, p999), 2),
				formatCell(r.table.median(k, cpu), 2), formatCell(r.table.ratio(k, base, rps), 2), formatCell(r.table.ratio(k, base, cpu), 2), rival)
		}
	}
	fmt.Fprintln(w)
}

func (r *report) writeBytes(w io.Writer) {
	if len(r.bytes) == 0 {
		return
	}
	fmt.Fprintf(w, "## Memory\n\nGrowth of resident memory over key and value, in bytes a key and copy, with %d keys of %d bytes and values of %d bytes.\n\n",
		r.options.memoryKeys, benchKeyLen, overheadValueLen)
	fmt.Fprintln(w, "| subject | bytes a key |\n|---|---|")
	for _, s := range r.table.subjects {
		if n, ok := r.bytes[s]; ok {
			fmt.Fprintf(w, "| %s | %.1f |\n", s, n)
		}
	}
}

func (r *report) charts() (all []chartFile) {
	o := r.options
	var depths, sizes, clients []point
	for _, n := range o.pipelines {
		depths = append(depths, point{depth: n, size: o.sizes[0], clients: o.clients[0]})
	}
	// Use the second pipeline depth (16 by default), at which neither system calls nor long batches dominate.
	depth := o.pipelines[min(1, len(o.pipelines)-1)]
	for _, n := range o.sizes {
		sizes = append(sizes, point{depth: depth, size: n, clients: o.clients[0]})
	}
	for _, n := range o.clients {
		clients = append(clients, point{depth: depth, size: o.sizes[0], clients: n})
	}
	byDepth := func(p point) string { return fmt.Sprintf("pipeline %d", p.depth) }
	base := fmt.Sprintf("%d clients, values of %d bytes; more is better", o.clients[0], o.sizes[0])
	less := strings.Replace(base, "more", "less", 1)
	add := func(file, title, note, unit, driver string, points []point, name func(point) string, f metric) {
		if c, ok := r.figures(driver, points, name, f); ok {
			c.Title, c.Note, c.Unit = title, note, unit
			all = append(all, chartFile{file, c})
		}
	}
	add("requests.svg", "Requests per second", base, "requests/s", driverRedis, depths, byDepth, rps)
	add("cpu.svg", "Processor time of the servers for a request", less, "microseconds", driverRedis, depths, byDepth, cpu)
	add("p99.svg", "Latency that 99% of requests keep", less, "milliseconds", driverRedis, depths, byDepth, p99)
	if len(sizes) > 1 {
		add("sizes.svg", "Requests per second by size of values", fmt.Sprintf("%d clients, pipeline %d; more is better", o.clients[0], depth), "requests/s",
			driverRedis, sizes, func(p point) string { return fmt.Sprintf("%d bytes", p.size) }, rps)
	}
	if len(clients) > 1 {
		add("clients.svg", "Requests per second by number of clients", fmt.Sprintf("values of %d bytes, pipeline %d; more is better", o.sizes[0], depth),
			"requests/s", driverRedis, clients, func(p point) string { return fmt.Sprintf("%d clients", p.clients) }, rps)
	}
	add("memcached.svg", "Requests per second compared with memcached", base+"; driven by bench/load", "requests/s", driverOwn, depths, byDepth, rps)
	if len(r.bytes) > 0 {
		c := chart.Chart{Title: "Memory over key and value", Note: "a key and copy, by resident memory; less is better", Unit: "bytes"}
		var p chart.Panel
		for _, s := range r.table.subjects {
			if n, ok := r.bytes[s]; ok {
				c.Bars = append(c.Bars, chart.Bar{Name: s, Ours: isRingcache(s)})
				p.Values = append(p.Values, n)
			}
		}
		c.Lines = [][]chart.Panel{{p}}
		all = append(all, chartFile{"memory.svg", c})
	}
	return all
}

// figures builds a chart with one row of panels for each of the first two tests.
func (r *report) figures(driver string, points []point, name func(point) string, f metric) (c chart.Chart, ok bool) {
	tests := r.options.tests[:min(2, len(r.options.tests))]
	at := func(s, test string, p point) float64 {
		p.driver, p.test = driver, test
		return r.table.median(cell{s, p}, f)
	}
	var subjects []string
	for _, s := range r.table.subjects {
		if !math.IsNaN(at(s, tests[0], points[0])) {
			subjects = append(subjects, s)
			c.Bars = append(c.Bars, chart.Bar{Name: s, Ours: isRingcache(s)})
		}
	}
	for _, test := range tests {
		var line []chart.Panel
		for _, p := range points {
			panel := chart.Panel{Title: strings.ToUpper(test) + ", " + name(p)}
			for _, s := range subjects {
				panel.Values = append(panel.Values, at(s, test, p))
			}
			line = append(line, panel)
		}
		c.Lines = append(c.Lines, line)
	}
	return c, len(subjects) > 0
}
