// Package health decides whether a node serves, and whether the next node of the cluster may be restarted.
//
// One node cannot decide the second alone. When another node has just died, or has started again without its data, the map
// says for a while that all is well. Only that node knows better: it gets its lease with a map that speaks of its new
// process. So a node that finds nothing wrong asks all others, and they must find nothing wrong either.
package health

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const (
	topic = "ready"
	// maxWait bounds one check, with the time that it waits for other checks.
	maxWait = 2 * rpc.AskTimeout
)

// State is what a node knows at one moment.
type State struct {
	Self      string // its id
	Listening bool   // it accepts clients
	Stopping  bool
	Removed   bool
	Leased    bool
	Copying   bool           // it has yet to get the scripts and functions of the cluster
	Leaving   int            // nodes that are stopping, as the leader has said
	Status    *client.Status // must be read after Leased: a lease comes with a newer map
}

// NotServing says why clients should not be sent to this node, or returns "".
func (s *State) NotServing() string {
	switch {
	case s.Removed:
		return "this node has been removed from the cluster"
	case s.Stopping:
		return "this node is stopping"
	case !slices.ContainsFunc(s.Status.Nodes, func(n client.NodeStatus) bool { return n.ID == s.Self }):
		return "this node has not joined a cluster yet"
	case !s.Listening:
		return "this node is starting"
	case !s.Leased:
		return "this node has no lease: it does not reach a leader that has a majority"
	}
	return ""
}

// reasons say why no other node should be restarted, as far as this node knows. Everybody may read them, so they name no node.
func (s *State) reasons() (list []string) {
	if why := s.NotServing(); why != "" {
		return []string{why}
	}
	if s.Copying {
		list = append(list, "this node is copying the scripts and functions")
	}
	add := func(n int, what string) {
		if n > 0 {
			list = append(list, fmt.Sprintf("%s: %d", what, n))
		}
	}
	add(len(s.Status.Nodes)-s.Status.Alive(), "nodes that are not up")
	add(s.Leaving, "nodes that are stopping")
	add(s.Status.Slots.Unserved, "slots that are not served")
	add(s.Status.Slots.UnderReplicated, "slots that lack copies in sync")
	return list
}

// Mapped reports whether another node has a lease, and is the process that this node's map speaks of. It is for nodes that do not know the
// topic: those of an older version, and those that have only just started.
type Mapped func(ctx context.Context, id ring.NodeID) (bool, error)

// Checker checks for one node. Any goroutine may use it.
type Checker struct {
	look   func() State
	others *rpc.Registry
	mapped Mapped
	turn   chan struct{} // capacity 1: checks ask the others in turn, or each would need a connection to every node
}

// answer is what a node tells another.
type answer struct {
	Ready bool `json:"ready"`
}

// New returns a Checker, and answers the checks of other nodes from now on. look must not wait for anything.
func New(look func() State, others *rpc.Registry, mapped Mapped) *Checker {
	rpc.HandleTopic(others, topic, func(context.Context, ring.NodeID, struct{}) (answer, error) {
		s := look()
		return answer{Ready: len(s.reasons()) == 0}, nil
	})
	return &Checker{look: look, others: others, mapped: mapped, turn: make(chan struct{}, 1)}
}

// Node says why clients should not be sent to this node. The list is empty if they may. It asks no other node.
func (c *Checker) Node() (reasons []string) {
	s := c.look()
	if why := s.NotServing(); why != "" {
		return []string{why}
	}
	return nil
}

// Cluster says why the next node should not be restarted yet. The list is empty if it may.
func (c *Checker) Cluster(ctx context.Context) (reasons []string) {
	if s := c.look(); len(s.reasons()) > 0 {
		return s.reasons()
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	if reasons = c.ask(ctx); len(reasons) > 0 {
		return reasons
	}
	s := c.look() // the map that Mapped went by may be newer than that of the first look
	return s.reasons()
}

// ask asks all nodes.
func (c *Checker) ask(ctx context.Context) (reasons []string) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return []string{"earlier checks are still waiting for other nodes"}
	}
	silent, unready := 0, 0
	for _, said := range rpc.AskAll[answer](ctx, c.others, topic, struct{}{}) {
		if errors.Is(said.Err, rpc.ErrOlder) {
			said.Value.Ready, said.Err = c.mapped(ctx, said.ID)
		}
		switch {
		case said.Err != nil:
			silent++
		case !said.Value.Ready:
			unready++
		}
	}
	if silent > 0 {
		reasons = append(reasons, fmt.Sprintf("nodes that do not answer: %d", silent))
	}
	if unready > 0 {
		reasons = append(reasons, fmt.Sprintf("nodes that say they are not ready: %d", unready))
	}
	return reasons
}
