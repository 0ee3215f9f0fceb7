package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringcache/ringcache/client"
)

// defaultTop is how many slots or keys are shown unless --limit says otherwise.
const defaultTop = 20

// slotMetrics maps each --by value to the server's metric name and an accessor.
var slotMetrics = map[string]struct {
	name string
	of   func(*slotUse) float64
}{
	"ops":   {client.ByOpsPerSec, func(s *slotUse) float64 { return s.OpsPerSec }},
	"bytes": {client.ByBytes, func(s *slotUse) float64 { return float64(s.Bytes) }},
	"keys":  {client.ByKeys, func(s *slotUse) float64 { return float64(s.Keys) }},
	"cpu":   {client.ByCPU, func(s *slotUse) float64 { return float64(s.CPUMicros) }},
}

// slotUse is one row of `cachectl slots --by`.
type slotUse struct {
	client.SlotStat
	Primary client.SlotNode `json:"primary"`
}

// runBy prints the cluster's top slots by the --by metric.
func (s *slotsCmd) runBy(e *env) error {
	limit, metric := s.Limit, slotMetrics[s.By]
	if limit == 0 {
		limit = defaultTop
	}
	top := []slotUse{}
	err := e.forEachPrimary(func(ctx context.Context, n client.NodeStatus, c *client.Conn) error {
		stats, err := c.SlotStats(ctx, metric.name, limit)
		for _, st := range stats {
			top = append(top, slotUse{st, client.SlotNode{ID: n.ID, Addr: n.Addr}})
		}
		return err
	})
	if err != nil {
		return err
	}
	slices.SortFunc(top, func(a, b slotUse) int {
		return cmp.Or(cmp.Compare(metric.of(&b), metric.of(&a)), cmp.Compare(a.Slot, b.Slot))
	})
	top = top[:min(limit, len(top))]
	if e.json {
		return e.writeJSON(top)
	}
	rows := make([][]any, len(top))
	for i, u := range top {
		rows[i] = []any{
			u.Slot, u.Primary.Addr, u.Keys, bytesText(u.Bytes), rateText(u.OpsPerSec), u.Ops, u.CPUMicros / 1000, bytesText(u.NetIn), bytesText(u.NetOut),
		}
	}
	e.table([]any{"slot", "primary", "keys", "memory", "ops/s", "ops", "cpu-ms", "in", "out"}, rows)
	return nil
}

// forEachPrimary calls fn for each node with primary slots. It fails on any error, as a partial result would mislead.
func (e *env) forEachPrimary(fn func(context.Context, client.NodeStatus, *client.Conn) error) error {
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	for _, n := range s.Nodes {
		if n.PrimarySlots == 0 {
			continue
		}
		at := *e
		at.addr = n.Addr
		if err := at.withConn(e.ctx, func(ctx context.Context, c *client.Conn) error { return fn(ctx, n, c) }); err != nil {
			return fmt.Errorf("node %s (%s): %w", n.Addr, n.ID, err)
		}
	}
	return nil
}

// rateText formats a rate, with one decimal below 10.
func rateText(f float64) string {
	if f < 10 {
		return fmt.Sprintf("%.1f", f)
	}
	return fmt.Sprintf("%.0f", math.Round(f))
}
