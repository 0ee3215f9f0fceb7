package client

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
)

// Share is one node's load in a [RebalancePlan].
type Share struct {
	Slots  int     `json:"slots"` // primary slots
	Copies int     `json:"copies"`
	Keys   int64   `json:"keys"`        // keys in the node's primary slots
	Bytes  int64   `json:"bytes"`       // memory of the node's primary slots
	Total  int64   `json:"total_bytes"` // memory of the node's primary and replica slots
	Ops    float64 `json:"ops_per_sec"` // throughput of the node's primary slots
}

// PlannedNode is one node before and after a rebalance.
type PlannedNode struct {
	Node   string `json:"node"`
	Addr   string `json:"addr"`
	Weight int    `json:"weight"`
	Before Share  `json:"before"`
	After  Share  `json:"after"`
	Gets   int    `json:"gets"` // slots that the node receives by full sync
	Bytes  int64  `json:"gets_bytes"`
}

// RebalancePlan describes the moves of a rebalance.
type RebalancePlan struct {
	ID        uint64        `json:"id"`        // 0 if no rebalance was started
	Slots     int           `json:"slots"`     // slots whose primary or replicas change
	Primaries int           `json:"primaries"` // slots whose primary changes
	Sent      int           `json:"sent"`      // number of slot full syncs
	Bytes     int64         `json:"bytes"`     // total size of the full syncs
	Nodes     []PlannedNode `json:"nodes"`

	Raw []byte `json:"-"` // original JSON
}

// RebalanceStatus is the progress of the current or last rebalance.
type RebalanceStatus struct {
	State     string `json:"state"` // none, running, done, cancelled
	ID        uint64 `json:"id"`
	Slots     int    `json:"slots"`
	SlotsDone int    `json:"slots_done"`
	Bytes     int64  `json:"bytes"`
	BytesDone int64  `json:"bytes_done"`
	Rate      int64  `json:"rate"`       // bytes per second per node; 0 = unlimited
	BeganMs   int64  `json:"began_ms"`   // Unix time
	ElapsedMs int64  `json:"elapsed_ms"` // time since the start, or total duration once finished

	// Progress is finer than BytesDone, which counts only slots that have moved. It is zero unless the rebalance is
	// running, and from nodes up to 0.4.0.
	Progress Progress `json:"progress,omitzero"`

	Raw []byte `json:"-"` // original JSON
}

// Running reports whether the rebalance is in progress.
func (s *RebalanceStatus) Running() bool { return s.State == "running" }

// Rebalance starts a rebalance, limited to rate bytes per second per node (0 = unlimited). See RebalanceStatus.
func (c *Conn) Rebalance(ctx context.Context, rate int64) (*RebalancePlan, error) {
	return c.plan(ctx, "START", "RATE", strconv.FormatInt(rate, 10))
}

// PlanRebalance is a dry run of Rebalance.
func (c *Conn) PlanRebalance(ctx context.Context) (*RebalancePlan, error) {
	return c.plan(ctx, "DRYRUN")
}

// RebalanceStatus returns the progress of the current or last rebalance.
func (c *Conn) RebalanceStatus(ctx context.Context) (*RebalanceStatus, error) {
	s := &RebalanceStatus{}
	var err error
	s.Raw, err = c.rebalance(ctx, s, "STATUS")
	return s, err
}

// Remove removes node id from the cluster. A live node must hold no slots.
func (c *Conn) Remove(ctx context.Context, id string) error {
	_, err := c.cluster(ctx, "FORGET", id)
	return err
}

// CancelRebalance stops the rebalance. Moves in progress complete or roll back.
func (c *Conn) CancelRebalance(ctx context.Context) error {
	_, err := c.Do(ctx, "CLUSTER", "REBALANCE", "CANCEL")
	return err
}

func (c *Conn) plan(ctx context.Context, args ...string) (*RebalancePlan, error) {
	p := &RebalancePlan{}
	var err error
	p.Raw, err = c.rebalance(ctx, p, args...)
	return p, err
}

// rebalance runs CLUSTER REBALANCE and decodes its JSON reply.
func (c *Conn) rebalance(ctx context.Context, into any, args ...string) (raw []byte, err error) {
	v, err := c.Do(ctx, append([]string{"CLUSTER", "REBALANCE"}, args...)...)
	if err != nil {
		return nil, err
	}
	text, err := v.Text()
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(text), into); err != nil {
		return nil, fmt.Errorf("CLUSTER REBALANCE: %w", err)
	}
	return []byte(text), nil
}
