// Package ready decides whether a node serves, and whether the next node of the cluster may be restarted.
//
// One node cannot decide the second alone. When another node has just died, or has started again without its data, the map
// says for a while that all is well. Only that node knows better: it gets its lease with a map that speaks of its new
// process. So a node that finds nothing wrong asks all others, and they must find nothing wrong either.
package ready

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/survey"
)

const (
	topic = "ready"
	// startingFor is the wait before a node is believed to run an older version. A node that has only just started does not know the topic either.
	startingFor = 250 * time.Millisecond
	// maxWait bounds one check, with the time that it waits for other checks.
	maxWait = 2 * survey.Patience
)

// State is what a node knows at one moment.
type State struct {
	Self      string // its id
	Listening bool   // it accepts clients
	Stopping  bool
	Removed   bool
	Leased    bool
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
	case !s.Listening:
		return "this node is starting"
	case !slices.ContainsFunc(s.Status.Nodes, func(n client.NodeStatus) bool { return n.ID == s.Self }):
		return "this node has not joined a cluster yet"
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

// Checker checks for one node. Any goroutine may use it.
type Checker struct {
	look   func() State
	others *survey.Node
	turn   chan struct{} // capacity 1: checks ask the others in turn, or each would need a connection to every node
}

// answer is what a node tells another.
type answer struct {
	Ready bool `json:"ready"`
}

// New returns a Checker, and answers the checks of other nodes from now on. look must not wait for anything.
func New(look func() State, others *survey.Node) *Checker {
	survey.Handle(others, topic, func(context.Context, ring.NodeID, struct{}) (answer, error) {
		s := look()
		return answer{Ready: len(s.reasons()) == 0}, nil
	})
	return &Checker{look: look, others: others, turn: make(chan struct{}, 1)}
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
	reasons, older := c.ask(ctx)
	if len(reasons) > 0 || !older {
		return reasons
	}
	select {
	case <-time.After(startingFor):
	case <-ctx.Done():
	}
	reasons, _ = c.ask(ctx)
	return reasons
}

// ask asks all nodes. A node of an older version only shows that it is alive.
func (c *Checker) ask(ctx context.Context) (reasons []string, older bool) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return []string{"earlier checks are still waiting for other nodes"}, false
	}
	silent, unready := 0, 0
	for _, said := range survey.All[answer](ctx, c.others, topic, struct{}{}) {
		switch {
		case errors.Is(said.Err, survey.ErrOlder):
			older = true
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
	return reasons, older
}
