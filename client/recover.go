package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
)

// Recovery describes how a cluster that has lost its quorum continues without the unreachable nodes.
type Recovery struct {
	Plan    string         `json:"plan"` // plan ID, to pass to Recover
	Nodes   []RecoveryNode `json:"nodes"`
	Lost    int            `json:"lost_slots"` // slots with no complete surviving copy; they restart empty
	Where   string         `json:"lost"`       // the lost slots, as ranges
	Cluster string         `json:"cluster"`    // ID of the new cluster; empty in a plan

	// Waiting is the number of slots that wait for a journal, if the cluster has a quorum. It then keeps its ID and all
	// its nodes, and only those slots change.
	Waiting       int    `json:"waiting_slots"`
	Salvaged      int    `json:"salvaged_slots"` // waiting slots that go on with a damaged or outdated copy
	SalvagedWhere string `json:"salvaged"`       // those slots, as ranges

	// WithStale is an alternative plan. It rolls slots back to the newest copy of an out-of-sync replica where this
	// plan would lose more. It is nil if a node runs a version that cannot do so.
	WithStale *Recovery `json:"with_stale,omitempty"`
	Stale     int       `json:"stale_slots"` // salvaged slots that roll back to such a copy

	Raw []byte `json:"-"` // original JSON
}

// RecoveryNode is one node of a [Recovery].
type RecoveryNode struct {
	ID      string `json:"id"`
	Addr    string `json:"addr"`
	Answers bool   `json:"answers"` // the node is reachable and stays in the cluster
	Empty   bool   `json:"empty"`   // the node has restarted and holds no data
	// Since is when the node lost its quorum and stopped getting writes, in Unix ms; 0 if Empty.
	Since        int64 `json:"since"`
	PrimarySlots int   `json:"primary_slots"` // slots that the node is primary of after the recovery
	Restoring    bool  `json:"restoring"`     // the node has restarted, and has its data from a journal
}

// PlanRecovery is a dry run of Recover. The connected node must have lost its quorum, or slots must be waiting for
// a journal.
func (c *Conn) PlanRecovery(ctx context.Context) (*Recovery, error) {
	return c.recovery(ctx, "PLAN")
}

// Recover forms a new cluster of the reachable nodes, following plan. The others are locked out, and their data lost.
// If the cluster has a quorum, Recover instead lets the waiting slots go on with the copies that there are.
func (c *Conn) Recover(ctx context.Context, plan string) (*Recovery, error) {
	return c.recovery(ctx, "START", plan)
}

func (c *Conn) recovery(ctx context.Context, args ...string) (*Recovery, error) {
	v, err := c.Do(ctx, append([]string{"CLUSTER", "RECOVER"}, args...)...)
	if err != nil {
		return nil, err
	}
	text, err := v.Text()
	if err != nil {
		return nil, err
	}
	r := &Recovery{Raw: []byte(text)}
	var raw struct {
		WithStale json.RawMessage `json:"with_stale"`
	}
	if err := cmp.Or(json.Unmarshal(r.Raw, r), json.Unmarshal(r.Raw, &raw)); err != nil {
		return nil, fmt.Errorf("CLUSTER RECOVER: %w", err)
	}
	if r.WithStale != nil {
		r.WithStale.Raw = raw.WithStale
	}
	return r, nil
}
