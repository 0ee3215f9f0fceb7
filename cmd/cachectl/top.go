package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
)

type topCmd struct {
	Once bool          `help:"Print once and exit, even on a terminal."`
	Sort string        `enum:"node,cpu,memory,ops,p99,clients" default:"node" placeholder:"COLUMN" help:"Sort by node, cpu, memory, ops, p99 or clients."`
	Span time.Duration `placeholder:"TIME" help:"With -o json, include all samples of this period, at most 24h."`
	watchFlags

	past map[string][]float64 // recent ops/s by node ID, for the sparkline
}

func (*topCmd) Help() string {
	return `On a terminal, the display refreshes until you press q, and omits the columns that do not fit. A dash means no data. The total
row shows the latency of the slowest node.

    HIT       hit rate: the share of key lookups that found the key
    OPS/S     commands per second
    P50, P99  execution time on the server, without network or replication
    MEMORY    memory in use; LIMIT is maxmemory
    FULL      MEMORY / LIMIT, or RESIDENT / machine memory without a limit
    EVICT/S   keys evicted per second
    ERR/S     error replies per second
    LAG       writes that replicas have not acknowledged yet
    CPU       100% is one core
    RESIDENT  resident memory of the process
    IN, OUT   client and replication traffic per second
    DISK      free space in the data directory
    TREND     recent ops/s

    cachectl top -o json --span 1h | jq '.nodes[] | {node, most: ([.samples[].ops] | max)}'`
}

func (t *topCmd) Validate() error {
	switch {
	case t.Once && t.Watch:
		return errors.New("--watch cannot be combined with --once")
	case t.Span < 0:
		return errors.New("--span must not be negative")
	}
	return nil
}

// repeats returns the refresh interval, or 0 for a single run. On a terminal, --watch is the default.
func (t *topCmd) repeats(e *env) time.Duration {
	if e.redraws() && !t.Once {
		return time.Duration(t.Interval)
	}
	return t.watchFlags.repeats(e)
}

// topRow is a node with its newest sample.
type topRow struct {
	*client.NodeResources
	client.Sample
}

// topOrder maps each --sort value to its sort key. The order is descending.
var topOrder = map[string]func(*topRow) float64{
	"node":    func(*topRow) float64 { return 0 },
	"cpu":     func(r *topRow) float64 { return r.CPU },
	"memory":  func(r *topRow) float64 { return float64(r.MemoryUsed) },
	"ops":     func(r *topRow) float64 { return r.Ops },
	"p99":     func(r *topRow) float64 { return r.P99Micros },
	"clients": func(r *topRow) float64 { return float64(r.Clients) },
}

var (
	topHead = []any{
		"node", "hit", "ops/s", "p50", "p99", "memory", "limit", "full", "evict/s", "err/s", "lag",
		"cpu", "clients", "keys", "resident", "in", "out", "disk",
	}
	// topDropped lists the columns to omit on a narrow terminal, least important first.
	topDropped = []string{"disk", "resident", "in", "out", trendHead, "p50", "keys", "clients", "limit", "cpu", "lag", "memory"}
)

func (t *topCmd) Run(e *env) error {
	if t.Span != 0 && !e.json {
		return errors.New("--span requires -o json")
	}
	r, err := fetchView(e, func(c *client.Conn, ctx context.Context) (*client.Resources, error) { return c.Resources(ctx, t.Span) })
	if err != nil {
		return err
	}
	if e.json {
		return e.print(r.Raw, nil)
	}
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	e.showHealth(s)
	fmt.Fprintf(e.stdout, "replication: %s per slot configured, %s under-replicated\n", counted(s.Replicas, "replica"), counted(s.Slots.UnderReplicated, "slot"))
	e.showOperations(s)
	fmt.Fprintln(e.stdout)
	t.showNodes(e, r)
	fmt.Fprintln(e.stdout, "\nLatency is execution time on the server, without network or replication.")
	e.showMissing(r.Missing)
	return nil
}

// showNodes prints a row for each node, and the total.
func (t *topCmd) showNodes(e *env, r *client.Resources) {
	var nodes []topRow
	for i := range r.Nodes {
		row := topRow{NodeResources: &r.Nodes[i]}
		if len(row.Samples) > 0 {
			row.Sample = row.Samples[0]
		}
		nodes = append(nodes, row)
	}
	for _, m := range r.Missing {
		nodes = append(nodes, topRow{NodeResources: &client.NodeResources{Node: m.Node}})
	}
	by := topOrder[t.Sort]
	slices.SortFunc(nodes, func(a, b topRow) int { return cmp.Or(cmp.Compare(by(&b), by(&a)), compareAddrs(a.Node, b.Node)) })
	var rows [][]any
	for i := range nodes {
		rows = append(rows, nodes[i].cells(e.tty))
	}
	rows = append(rows, totalOf(nodes).cells(e.tty))
	head := topHead
	if e.tty && t.repeats(e) > 0 {
		head = append(slices.Clone(head), trendHead)
		for i, line := range append(t.trends(nodes), " ") { // the total has no trend
			rows[i] = append(rows[i], painted{line, cyan})
		}
	}
	e.table(head, rows, topDropped...)
}

// totalOf sums the nodes that have a sample. It omits disks and machine memory, which nodes may share.
func totalOf(nodes []topRow) *topRow {
	sum := &topRow{NodeResources: &client.NodeResources{Node: "total"}}
	unlimited := false
	for i := range nodes {
		n := &nodes[i]
		if len(n.Samples) == 0 {
			continue
		}
		sum.Samples = n.Samples // marks the row as having data
		sum.Hits, sum.Misses = addKnown(sum.Hits, n.Hits), addKnown(sum.Misses, n.Misses)
		sum.Errors, sum.ReplLagBytes = addKnown(sum.Errors, n.Errors), addKnown(sum.ReplLagBytes, n.ReplLagBytes)
		sum.P50Micros, sum.P99Micros = max(sum.P50Micros, n.P50Micros), max(sum.P99Micros, n.P99Micros)
		sum.Ops += n.Ops
		sum.MemoryUsed += n.MemoryUsed
		sum.MemoryLimit += n.MemoryLimit
		sum.MemoryResident += n.MemoryResident
		sum.Evicted += n.Evicted
		sum.CPU += n.CPU
		sum.Processors += n.Processors
		sum.Loops += n.Loops
		sum.Clients += n.Clients
		sum.Keys += n.Keys
		sum.NetIn += n.NetIn
		sum.NetOut += n.NetOut
		unlimited = unlimited || n.MemoryLimit == 0
	}
	if unlimited {
		sum.MemoryLimit = 0
	}
	return sum
}

// addKnown adds two measurements that old nodes do not report.
func addKnown(a, b *float64) *float64 {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	sum := *a + *b
	return &sum
}

// unknownRow returns the row for a node without samples.
func unknownRow(node string) []any {
	return append([]any{node}, slices.Repeat([]any{"-"}, len(topHead)-1)...)
}

// cells returns the row in the order of topHead. short abbreviates large numbers.
func (r *topRow) cells(short bool) []any {
	if len(r.Samples) == 0 {
		return unknownRow(r.Node)
	}
	count := func(n float64) string {
		if n > 0 && n < 1 { // a rare error must not show as 0
			return fmt.Sprintf("%.1f", max(n, 0.1))
		}
		if short {
			return countText(n)
		}
		return fmt.Sprintf("%.0f", n)
	}
	took := func(micros float64) string {
		if micros == 0 {
			return "-"
		}
		return humanize.Micros(micros)
	}
	full := painted{text: "-"}
	if r.MemoryLimit > 0 {
		full = gauge(float64(r.MemoryUsed), float64(r.MemoryLimit))
	} else if r.MemoryMachine > 0 && r.MemoryResident > 0 {
		full = gauge(float64(r.MemoryResident), float64(r.MemoryMachine))
	}
	cpu := painted{humanize.Percent(r.CPU), gauge(r.CPU, min(r.Processors, float64(r.Loops))).colour}
	var hitRate, limit, failed, lag, disk string
	if r.Hits != nil && r.Misses != nil && *r.Hits+*r.Misses > 0 {
		hitRate = fmt.Sprintf("%.1f%%", *r.Hits/(*r.Hits+*r.Misses)*100)
	}
	if r.MemoryLimit > 0 {
		limit = bytesText(r.MemoryLimit)
	}
	if r.Errors != nil {
		failed = count(*r.Errors)
	}
	if r.ReplLagBytes != nil {
		lag = bytesText(int64(*r.ReplLagBytes))
	}
	if r.DiskTotal > 0 || r.DiskFree > 0 {
		disk = bytesText(r.DiskFree)
	}
	return []any{
		r.Node, hitRate, count(r.Ops), took(r.P50Micros), took(r.P99Micros), bytesText(r.MemoryUsed), limit, full, count(r.Evicted), failed, lag,
		cpu, count(float64(r.Clients)), count(float64(r.Keys)), bytesText(r.MemoryResident), bytesText(int64(r.NetIn)), bytesText(int64(r.NetOut)), disk,
	}
}

// gauge formats a utilization, in yellow or red if it is high.
func gauge(used, most float64) painted {
	p := painted{text: humanize.Percent(used / most)}
	switch {
	case used >= 0.9*most:
		p.colour = red
	case used >= 0.75*most:
		p.colour = yellow
	}
	return p
}

// countText formats n in at most five characters: 12345 becomes 12.3k.
func countText(n float64) string {
	if n < 9999.5 {
		return fmt.Sprintf("%.0f", n)
	}
	unit := ""
	for _, unit = range []string{"k", "M", "G"} {
		if n /= 1000; n < 999.5 {
			break
		}
	}
	if n < 99.95 {
		return fmt.Sprintf("%.1f%s", n, unit)
	}
	return fmt.Sprintf("%.0f%s", n, unit)
}

// The sparkline column of recent throughput.
const (
	trendHead    = "trend"
	trendSamples = 16
)

// trends records each node's throughput, and returns the sparklines, all on the same scale.
func (t *topCmd) trends(nodes []topRow) (lines []string) {
	past, highest := map[string][]float64{}, 0.0
	for i := range nodes {
		if n := &nodes[i]; len(n.Samples) > 0 {
			before := t.past[n.ID]
			past[n.ID] = append(before[max(0, len(before)-trendSamples+1):], n.Ops)
			highest = max(highest, slices.Max(past[n.ID]))
		}
	}
	t.past = past
	for i := range nodes {
		lines = append(lines, sparkline(past[nodes[i].ID], highest))
	}
	return lines
}

// sparkline draws values on a scale from 0 to highest, newest on the right.
func sparkline(values []float64, highest float64) string {
	levels := []rune("▁▂▃▄▅▆▇█")
	line := []rune(strings.Repeat(" ", trendSamples-len(values)))
	for _, v := range values {
		line = append(line, levels[int(max(0, v)/max(1, highest)*float64(len(levels)-1))])
	}
	return string(line)
}
