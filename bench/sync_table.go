package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

// cpuSplit is CPU time in seconds. The receiver is the node that returns, or that writes the RDB file of a cluster.
type cpuSplit struct{ senders, receiver float64 }

func (c cpuSplit) total() float64 { return c.senders + c.receiver }

func (c cpuSplit) plus(o cpuSplit, times float64) cpuSplit {
	return cpuSplit{c.senders + times*o.senders, c.receiver + times*o.receiver}
}

// copyResult is one measurement of any row but add.
type copyResult struct {
	data      int64 // bytes of the keys and values that were copied, or that the absent node holds
	moved     int64 // bytes of replication traffic, or of the RDB file
	fullSyncs int64
	took      time.Duration
	cpu       cpuSplit // includes clientCPU
	clientCPU cpuSplit // estimated cost of the pipelining clients' requests
	oneRole   bool     // the same processes send and receive
	ports     []int

	before, during *load.Window // nil without such a load
}

func (r *copyResult) dataMB() float64       { return mb(r.data) }
func (r *copyResult) movedMB() float64      { return mb(r.moved) }
func (r *copyResult) seconds() float64      { return r.took.Seconds() }
func (r *copyResult) net() cpuSplit         { return r.cpu.plus(r.clientCPU, -1) }
func (r *copyResult) cpuSeconds() float64   { return r.net().total() }
func (r *copyResult) cpuPerGB() float64     { return r.cpuSeconds() / r.dataGB() }
func (r *copyResult) dataGB() float64       { return r.dataMB() / 1024 }
func (r *copyResult) movedPercent() float64 { return 100 * r.movedMB() / r.dataMB() }

func (r *copyResult) rolePerGB(seconds float64) float64 {
	if r.oneRole {
		return math.NaN()
	}
	return seconds / r.dataGB()
}

func waitMilli(w *load.Window, quantile float64) float64 {
	if w == nil {
		return math.NaN()
	}
	return w.Milli(quantile)
}

type copyColumn struct {
	name   string
	places int
	of     func(*copyResult) float64
}

var copyColumns = []copyColumn{
	{"data MB", 0, (*copyResult).dataMB},
	{"moved MB", 1, (*copyResult).movedMB},
	{"% of data", 1, (*copyResult).movedPercent},
	{"full syncs", 0, func(r *copyResult) float64 { return float64(r.fullSyncs) }},
	{"s", 2, (*copyResult).seconds},
	{"MB/s", 1, func(r *copyResult) float64 { return r.movedMB() / r.seconds() }},
	{"CPU s", 2, (*copyResult).cpuSeconds},
	{"senders CPU s/GB", 2, func(r *copyResult) float64 { return r.rolePerGB(r.net().senders) }},
	{"receiver CPU s/GB", 2, func(r *copyResult) float64 { return r.rolePerGB(r.net().receiver) }},
	{"all CPU s/GB", 2, (*copyResult).cpuPerGB},
}

var clientColumns = []copyColumn{
	{"p50 ms before", 2, func(r *copyResult) float64 { return waitMilli(r.before, 50) }},
	{"p50 ms during", 2, func(r *copyResult) float64 { return waitMilli(r.during, 50) }},
	{"p99 ms before", 2, func(r *copyResult) float64 { return waitMilli(r.before, 99) }},
	{"p99 ms during", 2, func(r *copyResult) float64 { return waitMilli(r.during, 99) }},
	{"ops/s during", 0, func(r *copyResult) float64 { return float64(r.during.Replies) / r.seconds() }},
	{"errors", 0, func(r *copyResult) float64 { return float64(r.during.Errors) }},
	{"CPU s with clients", 2, func(r *copyResult) float64 { return r.cpu.total() }},
	{"CPU s subtracted", 2, func(r *copyResult) float64 { return r.clientCPU.total() }},
}

// The targets that the ratios are printed with.
const (
	copyTarget   = 1.0 // CPU time per GB, relative to the peer's full sync
	saveTarget   = 3.0 // the same for BGSAVE
	growthTarget = 1.2 // growth of the time, relative to that of the data
)

func (all *syncResults) median(c syncCell, of func(*copyResult) float64) float64 {
	var v []float64
	for _, r := range all.copies[c] {
		v = append(v, of(r))
	}
	return median(v)
}

func (o *syncOptions) write(w io.Writer, all *syncResults) {
	fmt.Fprintf(w, "Keys of %d bytes, values of %d bytes. MB and GB are binary; CPU s/GB is per GB of keys and values (data).\n\n",
		o.data.keyLen, o.data.valueLen)
	var copies, clients, peers, growth [][]string
	for _, c := range all.cells {
		runs := all.copies[c]
		if len(runs) == 0 {
			continue
		}
		line := func(cells ...string) []string {
			return append([]string{c.row, o.sizeName(c.size), c.subject}, cells...)
		}
		copies = append(copies, line(all.format(c, copyColumns)...))
		if runs[0].during != nil {
			clients = append(clients, line(all.format(c, clientColumns)...))
		}
		if cells := o.againstPeer(all, c); cells != nil {
			peers = append(peers, line(cells...))
		}
		if cells := o.againstSmaller(all, c); cells != nil {
			growth = append(growth, line(cells...))
		}
	}
	writeSyncTable(w, "Copies; these are "+roundsOf(all.copies), columnNames(copyColumns), copies)
	writeSyncTable(w, "Clients", columnNames(clientColumns), clients)
	writeSyncTable(w, "CPU time per GB, against the peer", []string{"peer", "times the peer", "target"}, peers)
	writeSyncTable(w, "Growth with the data", []string{"against", "times the data", "times the CPU time", "times as long", "target"}, growth)
	for _, size := range o.sizes {
		if runs := all.added[size]; runs != nil {
			o.writeAdded(w, size, runs)
		}
	}
}

func (all *syncResults) format(c syncCell, columns []copyColumn) (cells []string) {
	for _, column := range columns {
		cells = append(cells, formatCell(all.median(c, column.of), column.places))
	}
	return cells
}

func columnNames(columns []copyColumn) (names []string) {
	for _, column := range columns {
		names = append(names, column.name)
	}
	return names
}

// againstPeer compares a line of ringcache with the first subject that is not ringcache, or returns nil.
func (o *syncOptions) againstPeer(all *syncResults, c syncCell) []string {
	target := copyTarget
	switch c.row {
	case rowSave:
		target = saveTarget
	case rowPause, rowRestart:
		target = math.NaN() // these are judged by the bytes moved
	}
	for _, name := range o.subjects {
		if peer := (syncCell{c.row, c.size, name}); isRingcache(c.subject) && !isRingcache(name) && len(all.copies[peer]) > 0 {
			ratio := all.median(c, (*copyResult).cpuPerGB) / all.median(peer, (*copyResult).cpuPerGB)
			return []string{name, formatCell(ratio, 2), formatCell(target, 0)}
		}
	}
	return nil
}

// againstSmaller compares a line with that of the next smaller size, or returns nil.
func (o *syncOptions) againstSmaller(all *syncResults, c syncCell) []string {
	at := slices.Index(o.sizes, c.size)
	if at == 0 {
		return nil
	}
	smaller := syncCell{c.row, o.sizes[at-1], c.subject}
	times := func(of func(*copyResult) float64) string {
		return formatCell(all.median(c, of)/all.median(smaller, of), 1)
	}
	data := float64(c.size) / float64(smaller.size)
	return []string{
		o.sizeName(smaller.size), formatCell(data, 1), times((*copyResult).cpuSeconds), times((*copyResult).seconds), formatCell(growthTarget*data, 1),
	}
}

func writeSyncTable(w io.Writer, title string, columns []string, lines [][]string) {
	if len(lines) == 0 {
		return
	}
	columns = append([]string{"row", "size", "subject"}, columns...)
	fmt.Fprintf(w, "%s:\n\n| %s |\n|%s\n", title, strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
	for _, cells := range lines {
		fmt.Fprintf(w, "| %s |\n", strings.Join(cells, " | "))
	}
	fmt.Fprintln(w)
}
