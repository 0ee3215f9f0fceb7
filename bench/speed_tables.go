package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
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

var subjectDescriptions = map[string]string{
	subjectRedis:        "one redis-server",
	subjectValkey:       "one valkey-server",
	subjectNode:         "one node",
	subjectMemcached:    "one memcached",
	subjectProxy:        "three redis-servers without replicas behind twemproxy; plain clients",
	subjectCluster:      "three nodes, one replica per slot; all clients connect to one node",
	subjectTen:          "ten nodes, one replica per slot; all clients connect to one node",
	subjectRedisCluster: "Redis Cluster of three primaries with a replica each; cluster-aware clients",
	subjectAware:        "three nodes, one replica per slot; cluster-aware clients",
}

func (r *speedTables) write(w io.Writer) {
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
