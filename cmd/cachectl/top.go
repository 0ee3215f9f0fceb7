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
	Once bool          `help:"Show it once, also on a terminal."`
	Sort string        `enum:"node,cpu,memory,ops,p99,clients" default:"node" placeholder:"COLUMN" help:"Sort by node, cpu, memory, ops, p99 or clients."`
	Span time.Duration `placeholder:"TIME" help:"With -o json: all samples of this time, 24h at most."`
	watchFlags

	past map[string][]float64 // recent ops/s by node ID, for the sparkline
}

func (*topCmd) Help() string {
	return `What each node uses now. On a terminal it stays up to date until you press q, and leaves out
the columns that do not fit. "cpu" is 100% for one processor. "full" is the share of maxmemory,
or else of the machine's memory. "p50" and "p99" are how long commands run at the node. "in"
and "out" are bytes a second, of clients and of replication. "disk" is the free space.

    cachectl top -o json --span 1h | jq '.nodes[] | {node, most: ([.samples[].ops] | max)}'`
}

func (t *topCmd) Validate() error {
	switch {
	case t.Once && t.Watch:
		return errors.New("--watch does not go with --once")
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
	topHead = []any{"node", "cpu", "memory", "full", "resident", "ops/s", "p50", "p99", "clients", "keys", "in", "out", "disk"}
	// topDropped lists the columns to omit on a narrow terminal, least important first.
	topDropped = []string{trendHead, "resident", "p50", "disk", "in", "out", "keys", "clients"}
)

func (t *topCmd) Run(e *env) error {
	if t.Span != 0 && !e.json {
		return errors.New("--span goes with -o json")
	}
	r, err := fetchView(e, func(c *client.Conn, ctx context.Context) (*client.Resources, error) { return c.Resources(ctx, t.Span) })
	if err != nil {
		return err
	}
	return e.print(r.Raw, func() {
		nodes := make([]topRow, len(r.Nodes))
		for i := range r.Nodes {
			if nodes[i].NodeResources = &r.Nodes[i]; len(r.Nodes[i].Samples) > 0 {
				nodes[i].Sample = r.Nodes[i].Samples[0]
			}
		}
		by := topOrder[t.Sort]
		slices.SortFunc(nodes, func(a, b topRow) int { return cmp.Or(cmp.Compare(by(&b), by(&a)), cmp.Compare(a.Node, b.Node)) })
		rows := make([][]any, 0, len(nodes)+len(r.Missing))
		for i := range nodes {
			rows = append(rows, nodes[i].cells(e.tty))
		}
		if e.tty {
			t.draw(e, nodes, rows, r.Missing)
			return
		}
		for _, m := range r.Missing {
			rows = append(rows, unknownRow(m.Node))
			fmt.Fprintf(e.stderr, "cachectl: %s is missing: %s\n", plain(m.Node), plain(m.Error))
		}
		e.table(topHead, rows)
	})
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
	} else if r.MemoryMachine > 0 {
		full = gauge(float64(r.MemoryResident), float64(r.MemoryMachine))
	}
	cpu := painted{humanize.Percent(r.CPU), gauge(r.CPU, min(r.Processors, float64(r.Loops))).colour}
	return []any{
		r.Node, cpu, bytesText(r.MemoryUsed), full, bytesText(r.MemoryResident), count(r.Ops), took(r.P50Micros), took(r.P99Micros),
		count(float64(r.Clients)), count(float64(r.Keys)), bytesText(int64(r.NetIn)), bytesText(int64(r.NetOut)), bytesText(r.DiskFree),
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

// draw prints the totals, and as many columns as fit. The table has no borders, as they would take a third of the
// width.
func (t *topCmd) draw(e *env, nodes []topRow, rows [][]any, missing []client.Silent) {
	var sum client.Sample
	past, head, highest := map[string][]float64{}, topHead, 0.0
	for i := range nodes {
		n := &nodes[i]
		sum.Ops, sum.Keys, sum.MemoryUsed, sum.Clients = sum.Ops+n.Ops, sum.Keys+n.Keys, sum.MemoryUsed+n.MemoryUsed, sum.Clients+n.Clients
		before := t.past[n.ID]
		past[n.ID] = append(before[max(0, len(before)-trendSamples+1):], n.Ops)
		highest = max(highest, slices.Max(past[n.ID]))
	}
	if t.past = past; t.repeats(e) > 0 {
		head = append(slices.Clone(head), trendHead)
		for i := range rows {
			rows[i] = append(rows[i], painted{sparkline(past[nodes[i].ID], highest), cyan})
		}
	}
	fmt.Fprintf(e.stdout, "%d of %d nodes, %s ops/s, %s keys, %s, %s clients\n", len(nodes), len(nodes)+len(missing),
		countText(sum.Ops), countText(float64(sum.Keys)), bytesText(sum.MemoryUsed), countText(float64(sum.Clients)))
	e.showMissing(missing)
	fmt.Fprintln(e.stdout)
	e.fittedTable(head, rows, topDropped)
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
