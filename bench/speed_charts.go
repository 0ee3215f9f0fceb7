package main

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/bench/chart"
)

// reportPage is the page that -report writes.
const reportPage = "peers.md"

type chartFile struct {
	file string
	chart.Chart
}

// save writes the page and its charts to a directory.
func (r *speedTables) save(dir string) error {
	var page bytes.Buffer
	r.write(&page)
	files := map[string][]byte{}
	for _, c := range r.charts() {
		fmt.Fprintf(&page, "\n![%s](%s)\n", c.Title, c.file)
		files[c.file] = c.SVG()
	}
	files[reportPage] = page.Bytes()
	return writeFiles(dir, files)
}

func (r *speedTables) charts() (all []chartFile) {
	o := r.options
	add := func(file, title, unit string, f metric, shows func(point) bool) {
		points := slices.DeleteFunc(slices.Clone(r.table.points), func(p point) bool { return !shows(p) })
		if len(points) > 0 {
			c := barChart(r.table.subjects, points, func(k cell) float64 { return r.table.median(k, f) })
			for i, name := range r.table.subjects {
				c.Bars[i].Name = name // several may be the same product
			}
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
	add("p99.svg", "p99 latency at saturation", "ms", p99, base)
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
