package client

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
)

// Share is what one node has, by a [RebalancePlan].
type Share struct {
	Slots  int     `json:"slots"` // that it is primary of
	Copies int     `json:"copies"`
	Keys   int64   `json:"keys"`        // of its primaries
	Bytes  int64   `json:"bytes"`       // of its primaries
	Total  int64   `json:"total_bytes"` // of its primaries and copies
	Ops    float64 `json:"ops_per_sec"` // of its primaries
}

// PlannedNode is one node before and after a rebalance.
type PlannedNode struct {
	Node   string `json:"node"`
	Addr   string `json:"addr"`
	Weight int    `json:"weight"`
	Before Share  `json:"before"`
	After  Share  `json:"after"`
	Gets   int    `json:"gets"` // whole slots that it is sent
	Bytes  int64  `json:"gets_bytes"`
}

// RebalancePlan is what a rebalance moves.
type RebalancePlan struct {
	ID        uint64        `json:"id"`        // of the rebalance that has begun; 0 = none has
	Slots     int           `json:"slots"`     // that change their primary or their copies
	Primaries int           `json:"primaries"` // of them: change their primary
	Sent      int           `json:"sent"`      // whole slots that are sent from node to node
	Bytes     int64         `json:"bytes"`     // of them
	Nodes     []PlannedNode `json:"nodes"`

	Raw []byte `json:"-"` // as it came
}

// RebalanceStatus is the rebalance that runs, or ran last.
type RebalanceStatus struct {
	State     string `json:"state"` // none, running, done, cancelled
	ID        uint64 `json:"id"`
	Slots     int    `json:"slots"`
	SlotsDone int    `json:"slots_done"`
	Bytes     int64  `json:"bytes"`
	BytesDone int64  `json:"bytes_done"`
	Rate      int64  `json:"rate"`       // bytes per second of each node; 0 = no bound
	BeganMs   int64  `json:"began_ms"`   // unix
	ElapsedMs int64  `json:"elapsed_ms"` // so far, or in all

	Raw []byte `json:"-"` // as it came
}

// Running reports whether it is under way.
func (s *RebalanceStatus) Running() bool { return s.State == "running" }

// Rebalance has slots move to where they should be, at most rate bytes per second from each node (0: no bound). It does not wait until they
// have: RebalanceStatus shows it.
func (c *Conn) Rebalance(ctx context.Context, rate int64) (*RebalancePlan, error) {
	return c.plan(ctx, "START", "RATE", strconv.FormatInt(rate, 10))
}

// PlanRebalance is what Rebalance would move.
func (c *Conn) PlanRebalance(ctx context.Context) (*RebalancePlan, error) {
	return c.plan(ctx, "DRYRUN")
}

// RebalanceStatus asks how far the rebalance is.
func (c *Conn) RebalanceStatus(ctx context.Context) (*RebalanceStatus, error) {
	s := &RebalanceStatus{}
	var err error
	s.Raw, err = c.rebalance(ctx, s, "STATUS")
	return s, err
}

// Remove has the cluster forget a node, named by its id. One that is up must hold nothing.
func (c *Conn) Remove(ctx context.Context, id string) error {
	_, err := c.cluster(ctx, "FORGET", id)
	return err
}

// CancelRebalance ends the rebalance. What has been begun is finished, or taken back.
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

// rebalance reads the JSON that CLUSTER REBALANCE replies.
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
