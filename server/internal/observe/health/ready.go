// Package health decides whether a node can serve clients, and whether a rolling restart may proceed.
//
// The latter needs every node's agreement. Just after a node dies or restarts empty, the cluster map still looks
// healthy. Only that node knows otherwise, because it gets no lease until the map lists its new process.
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
	// maxWait bounds one check, including the time it queues behind other checks.
	maxWait = 2 * rpc.AskTimeout
	// maxParallelPolls limits the requests that one check has in flight.
	maxParallelPolls = 64
)

// State is a snapshot of the inputs to a readiness check.
type State struct {
	Self           string // node ID
	Listening      bool   // the node accepts clients
	Stopping       bool
	Removed        bool
	Leased         bool
	Degraded       bool                 // the node is drained because of bad links
	TakingOver     bool                 // the node is loading Redis's files
	SyncingScripts bool                 // the node has yet to fetch the cluster's scripts and functions
	Journal        client.JournalStatus // this node's; Status lacks it until the node has a cluster map
	Leaving        int                  // number of nodes that the leader reports as stopping
	Status         *client.Status       // must be read after Leased: a lease comes with a newer map
}

// NotServing says why this node cannot serve clients, or returns "".
func (s *State) NotServing() string {
	switch {
	case s.Removed:
		return "this node has been removed from the cluster"
	case s.Stopping:
		return "this node is shutting down"
	case s.TakingOver:
		return "this node is loading Redis's files"
	case s.Journal.State == client.JournalLoading && s.Status.Leader == "":
		return "this node needs a quorum to restore its slots from its journal"
	case s.Journal.State == client.JournalLoading:
		return fmt.Sprintf("this node is loading its journal: %d%%", s.Journal.Percent)
	case s.Journal.State == client.JournalLoaded && s.Status.Waiting.Stuck > 0:
		return "this node has loaded its journal, but slots have no good copy: run cachectl status"
	case s.Journal.State == client.JournalLoaded:
		return "this node has loaded its journal, and waits for other nodes"
	case !slices.ContainsFunc(s.Status.Nodes, func(n client.NodeStatus) bool { return n.ID == s.Self }):
		return "this node has not joined a cluster yet"
	case !s.Listening:
		return "this node is starting"
	case !s.Leased:
		return "this node has no lease: it cannot reach a leader with a quorum"
	}
	return ""
}

// reasons returns why a rolling restart must wait. The texts are served unauthenticated, so must not name nodes.
func (s *State) reasons() (list []string) {
	if why := s.NotServing(); why != "" {
		return []string{why}
	}
	if s.SyncingScripts {
		list = append(list, "this node is syncing scripts and functions")
	}
	add := func(n int, what string) {
		if n > 0 {
			list = append(list, fmt.Sprintf("%s: %d", what, n))
		}
	}
	add(s.Status.Expected()-s.Status.Alive(), "nodes that are not up")
	add(s.Leaving, "nodes that are shutting down")
	add(s.Status.Slots.Unserved, "unserved slots")
	add(s.Status.Waiting.Slots, "slots that wait for their data")
	add(s.Status.Slots.UnderReplicated, "under-replicated slots")
	add(s.Status.Journals(client.JournalStarting), "nodes whose keys are not on disk yet")
	return list
}

// FallbackCheck reports whether a node has a lease and is the process listed in the local cluster map. It is used for
// nodes without the "ready" RPC: older versions, and nodes that have just started.
type FallbackCheck func(ctx context.Context, id ring.NodeID) (bool, error)

// Checker runs a node's readiness checks. It is safe for concurrent use.
type Checker struct {
	state    func() State
	others   *rpc.Registry
	fallback FallbackCheck
	sem      chan struct{} // serializes polls; concurrent ones would each need a connection to every node
}

type readyReply struct {
	Ready   bool  `json:"ready"`
	Serving *bool `json:"serving,omitempty"` // the node accepts clients; nil from versions before 0.5.0
}

// New returns a Checker and registers the "ready" RPC handler. state must not block.
func New(state func() State, others *rpc.Registry, fallback FallbackCheck) *Checker {
	rpc.HandleTopic(others, topic, func(context.Context, ring.NodeID, struct{}) (readyReply, error) {
		s := state()
		serving := s.NotServing() == ""
		return readyReply{Ready: len(s.reasons()) == 0, Serving: &serving}, nil
	})
	return &Checker{state: state, others: others, fallback: fallback, sem: make(chan struct{}, 1)}
}

// Node returns the reasons, if any, not to send clients to this node. It contacts no other node.
func (c *Checker) Node() (reasons []string) {
	s := c.state()
	if why := s.NotServing(); why != "" {
		return []string{why}
	}
	if s.Degraded { // the node still serves, so this alone does not fail the other checks
		return []string{"this node is degraded: its links to other nodes are cut or slow"}
	}
	return nil
}

// Cluster returns the reasons, if any, not to restart the next node yet.
func (c *Checker) Cluster(ctx context.Context) (reasons []string) {
	s := c.state()
	if s.NotServing() == "" && s.Status.Journals(client.JournalFailed) > 0 {
		return append(s.reasons(), fmt.Sprintf("nodes whose journal has failed: %d", s.Status.Journals(client.JournalFailed)))
	}
	if s.Status.HasProblem(client.ProblemLinkCut) {
		return append(s.reasons(), "a link between nodes is cut")
	}
	if slices.ContainsFunc(s.Status.Nodes, client.NodeStatus.CannotVote) {
		return append(s.reasons(), "a voter cannot write to its disk")
	}
	return c.allReady(ctx)
}

// allReady is like Cluster, but ignores failed journals, cut links and failing disks.
func (c *Checker) allReady(ctx context.Context) (reasons []string) {
	s := c.state()
	if len(s.reasons()) > 0 {
		return s.reasons()
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	if reasons = c.pollNodes(ctx, s.Status); len(reasons) > 0 {
		return reasons
	}
	s = c.state() // check again: the fallback may have used a newer cluster map
	return s.reasons()
}

func (c *Checker) pollNodes(ctx context.Context, status *client.Status) (reasons []string) {
	select {
	case c.sem <- struct{}{}:
		defer func() { <-c.sem }()
	case <-ctx.Done():
		return []string{"timed out behind earlier checks that are waiting for other nodes"}
	}
	silent, unready := 0, 0
	ask := func(m rpc.Member) (readyReply, error) {
		if slices.ContainsFunc(status.Nodes, func(n client.NodeStatus) bool { return n.ID == string(m.ID) && n.Retired() }) {
			return readyReply{Ready: true}, nil
		}
		return rpc.Ask[readyReply](ctx, c.others, m, topic, struct{}{})
	}
	for _, res := range rpc.Collect(c.others.Members(), maxParallelPolls, ask) {
		if errors.Is(res.Err, rpc.ErrOlderVersion) {
			res.Value.Ready, res.Err = c.fallback(ctx, res.ID)
		}
		switch {
		case res.Err != nil:
			silent++
		case !res.Value.Ready:
			unready++
		}
	}
	if silent > 0 {
		reasons = append(reasons, fmt.Sprintf("unresponsive nodes: %d", silent))
	}
	if unready > 0 {
		reasons = append(reasons, fmt.Sprintf("nodes that are not ready: %d", unready))
	}
	return reasons
}
