package main

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/chart"
)

// speedTables holds the results of a run without a subcommand.
type speedTables struct {
	date    time.Time
	args    []string // command line
	options *options
	env     environment
	missing []string // skipped subjects, with reasons
	table   *table
	bytes   map[string]float64 // memory overhead in bytes per key, by subject name
}

// reportPage is the page that -report writes.
const reportPage = "peers.md"

type chartFile struct {
	file string
	chart.Chart
}

// save writes the page and its charts to a directory.
func (r *speedTables) save(dir string) error {
	pictures := r.charts()
	var page bytes.Buffer
	r.write(&page, pictures)
	files := map[string][]byte{reportPage: page.Bytes()}
	for i := range pictures {
		files[pictures[i].file] = pictures[i].SVG()
	}
	return writeFiles(dir, files)
}

var subjectDescriptions = map[string]string{
	subjectRedis:        "one redis-server",
	subjectValkey:       "one valkey-server",
	subjectNode:         "one node",
	subjectMemcached:    "one memcached",
	subjectProxy:        "three redis-servers without replicas behind twemproxy; plain clients",
	subjectCluster:      "three nodes, one replica per slot; all clients connect to one node",
	subjectTen:          "ten nodes, one replica per slot; all clients connect to one node",
	subjectFloor:        "the I/O of one node, without parsing or storing",
	subjectFloorPair:    "the I/O of two nodes that forward and replicate",
	subjectFloorCluster: "the I/O of three nodes that forward and replicate",
	subjectFloorTen:     "the I/O of ten nodes that forward and replicate",
	subjectRedisCluster: "Redis Cluster of three primaries with a replica each; cluster-aware clients",
	subjectAware:        "three nodes, one replica per slot; cluster-aware clients",
}

func (r *speedTables) write(w io.Writer, pictures []chartFile) {
	f := &r.env
	fmt.Fprintf(w, "# ringcache and its peers\n\nMeasured in interleaved rounds on %s by:\n\n    go run ./bench %s\n\n",
		r.date.UTC().Format("2006-01-02 15:04 UTC"), strings.Join(r.args, " "))
	fmt.Fprintf(w, "The machine has %d cores (%s), %d MB of memory and %s. Servers and clients share the cores, so do not compare\n"+
		"results between machines. CPU time covers all processes of a subject.\n\n",
		f.processors, f.processor, f.memoryMB, f.kernel)
	for _, v := range f.versions {
		fmt.Fprintf(w, "- %s\n", v)
	}
	fmt.Fprintln(w, "\n| subject | setup |\n|---|---|")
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
		fmt.Fprintf(w, "\nSkipped: %s.\n", m)
	}
	fmt.Fprintln(w)
	r.writeTargets(w)
	for i := range pictures {
		fmt.Fprintf(w, "![%s](%s)\n\n", pictures[i].Title, pictures[i].file)
	}
	r.writeFigures(w, driverRedis, "## Driven by redis-benchmark")
	r.writeFigures(w, driverOwn, "## Driven by bench/load\n\nredis-benchmark does not speak memcached's protocol, and this load generator uses more "+
		"CPU time: compare these figures only\nwith each other.")
	r.writeBytes(w)
}

func (r *speedTables) writeFigures(w io.Writer, driver, head string) {
	if !slices.ContainsFunc(r.table.points, func(p point) bool { return p.driver == driver }) {
		return
	}
	fmt.Fprintf(w, "%s\n\nThese are %s, with up to %d keys. Ratios are relative to the fastest peer of the same class\n"+
		"(one process, or several nodes), with the lowest and highest round in brackets.\n\n", head, roundsOf(r.table.runs), r.options.keys)
	fmt.Fprintln(w, "| test | P | bytes | clients | subject | ops/s | p50 ms | p99 ms | p99.9 ms | CPU µs/request | ops/s ratio | p99 ratio | CPU ratio | to |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|---|---|---|---|---|")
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
			fmt.Fprintf(w, "| %s | %d | %d | %d | %s | %s | %s | %s | %s | %s | %s | %s | %s | %s |\n", p.test, p.depth, p.size, p.clients, s,
				formatCell(r.table.median(k, rps), 0), formatCell(r.table.median(k, p50), 2), formatCell(r.table.median(k, p99), 2), formatCell(r.table.median(k, p999), 2),
				formatCell(r.table.median(k, cpu), 2), r.table.spread(k, base, rps), r.table.spread(k, base, p99), r.table.spread(k, base, cpu), rival)
		}
	}
	fmt.Fprintln(w)
}

func (r *speedTables) writeBytes(w io.Writer) {
	if len(r.bytes) == 0 {
		return
	}
	fmt.Fprintf(w, "## Memory\n\nResident bytes per stored copy of a key, beyond its name and value, with %d keys of %d bytes and values of %d bytes.\n\n",
		r.options.memoryKeys, memoryKeyLen, memoryValueLen)
	fmt.Fprintln(w, "| subject | bytes/key |\n|---|---|")
	for _, s := range r.table.subjects {
		if n, ok := r.bytes[s]; ok {
			fmt.Fprintf(w, "| %s | %.1f |\n", s, n)
		}
	}
}

func (r *speedTables) charts() (all []chartFile) {
	o := r.options
	add := func(file, title, unit string, f metric, shows func(point) bool) {
		points := slices.DeleteFunc(slices.Clone(r.table.points), func(p point) bool { return !shows(p) })
		if len(points) > 0 {
			c := barChart(r.table.subjects, func(s string) string { return s }, points, func(k cell) float64 { return r.table.median(k, f) })
			c.Title, c.Note, c.Unit = title, "P is the pipeline depth. Defaults: 50 clients, 32-byte values.", unit
			all = append(all, chartFile{file, c})
		}
	}
	sizes := func(p point) bool { return p.size != o.sizes[0] }
	clients := func(p point) bool { return p.clients != o.clients[0] }
	memcached := func(p point) bool { return p.driver == driverOwn && !isOwn(p.test) }
	base := func(p point) bool { return !sizes(p) && !clients(p) && !memcached(p) }
	add("requests.svg", "Throughput", "ops/s", rps, base)
	add("cpu.svg", "Server CPU time per request", "µs", cpu, base)
	add("p99.svg", "p99 latency", "ms", p99, base)
	add("sizes.svg", "Throughput by value size", "ops/s", rps, sizes)
	add("clients.svg", "Throughput by client count", "ops/s", rps, clients)
	add("memcached.svg", "Throughput with bench/load", "ops/s", rps, memcached)
	if len(r.bytes) > 0 {
		c := chart.Chart{Title: "Memory overhead per key", Note: "Resident memory; lower is better.", Unit: "bytes"}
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
