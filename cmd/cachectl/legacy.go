package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/client"
)

// Fallbacks for old nodes that lack a view. Unlike the rest of cachectl, they connect to every primary.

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

// legacySlotStats replaces the slotstats view before 0.3.0.
func (e *env) legacySlotStats(by string, limit int) ([]slotUse, error) {
	metric := slotMetrics[by]
	top := []slotUse{}
	err := e.forEachPrimary(func(ctx context.Context, n client.NodeStatus, c *client.Conn) error {
		stats, err := c.SlotStats(ctx, metric.name, limit)
		for _, st := range stats {
			top = append(top, slotUse{st, client.SlotNode{ID: n.ID, Addr: n.Addr}})
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(top, func(a, b slotUse) int {
		return cmp.Or(cmp.Compare(metric.of(&b), metric.of(&a)), cmp.Compare(a.Slot, b.Slot))
	})
	return top[:min(limit, len(top))], nil
}

// legacyHotKeys replaces the hotkeys view before 0.2.0.
func (e *env) legacyHotKeys(limit int) ([]hotKey, error) {
	type identity struct {
		key    string
		length int64
		db     int
	}
	byKey := map[identity]*hotKey{}
	err := e.forEachPrimary(func(ctx context.Context, n client.NodeStatus, c *client.Conn) error {
		keys, err := c.HotKeys(ctx, limit)
		for _, k := range keys {
			id := identity{string(k.Key), k.Length, k.DB}
			sum := byKey[id]
			if sum == nil {
				sum = &hotKey{Key: id.key, Length: k.Length, Slot: k.Slot, DB: k.DB}
				byKey[id] = sum
			}
			sum.OpsPerSec += k.OpsPerSec
			sum.Error += k.Error
			if k.OpsPerSec >= sum.nodeOps { // replicas and former primaries may report the key too
				sum.nodeOps, sum.Node = k.OpsPerSec, client.SlotNode{ID: n.ID, Addr: n.Addr}
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	top := make([]hotKey, 0, len(byKey))
	for _, k := range byKey {
		top = append(top, *k)
	}
	slices.SortFunc(top, func(a, b hotKey) int {
		return cmp.Or(cmp.Compare(b.OpsPerSec, a.OpsPerSec), cmp.Compare(a.Key, b.Key), cmp.Compare(a.DB, b.DB), cmp.Compare(a.Length, b.Length))
	})
	return top[:min(limit, len(top))], nil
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
		at.addr = e.dialAddr(&n)
		if err := at.withConn(e.ctx, func(ctx context.Context, c *client.Conn) error { return fn(ctx, n, c) }); err != nil {
			return fmt.Errorf("%s runs an old version, so every primary must be queried, and %s failed: %w", e.addr, n.Addr, err)
		}
	}
	return nil
}
