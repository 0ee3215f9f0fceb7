package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/progress"
)

// A handoff counts as finished after idlePolls polls in a row without change, since a node can lag behind the leader.
const idlePolls = 10

type failoverCmd struct {
	Node    string        `arg:"" predictor:"node" help:"${node}"`
	Timeout time.Duration `default:"30s" help:"Maximum time to wait. The failover continues after a timeout."`
}

func (*failoverCmd) Help() string {
	return `Promotes an in-sync replica of each of the node's primary slots. No request fails, no write is lost, and the node remains a
replica. The exit code is 0 only if the node has no primary slots left.

Unless it must take over from another node, the node gets no primary slots until it restarts or you run "cachectl rebalance",
even with --auto-rebalance. To keep a node empty across restarts, use "cachectl drain".

    cachectl failover 127.0.0.1:7001`
}

func (f *failoverCmd) Run(e *env) error {
	return e.runHandoff(f.Node, &f.Timeout, (*client.Conn).Handover, false)
}

type drainCmd struct {
	Node    string         `arg:"" predictor:"node" help:"${node}"`
	Undo    bool           `help:"Allow a drained node to hold slots again."`
	Timeout *time.Duration `placeholder:"DURATION" help:"Maximum time to wait. The drain continues after a timeout. Default: until 10m pass without progress."`
}

func (*drainCmd) Help() string {
	return `Hands the node's primary slots over to their replicas, and rebuilds its replica slots on other nodes if there are enough nodes.
Unless replicas is 0, the drain is refused if one of its slots has no in-sync replica.
The node gets no slots until you undo the drain, even after a restart.

    cachectl drain 7001
    cachectl drain --undo 7001 && cachectl rebalance`
}

func (d *drainCmd) Run(e *env) error {
	if !d.Undo {
		return e.runHandoff(d.Node, d.Timeout, (*client.Conn).Drain, true)
	}
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	n, err := findNode(s, d.Node)
	if err != nil {
		return err
	}
	// Send the request in any state: the status may be stale, and does not show whether a dead node is drained.
	if err := e.change(requestTimeout, func(ctx context.Context, c *client.Conn) error { return c.Undrain(ctx, n.ID) }); err != nil {
		return err
	}
	text := " can hold slots again; run `cachectl rebalance` to move slots to it"
	switch {
	case !n.Alive():
		text = " can hold slots when it is up again"
	case n.State != client.StateDraining:
		text = " is not drained; nothing to undo"
	default:
		e.awaitUndrained(n.ID)
	}
	return e.result(handoffResult{Node: n.ID, Addr: n.Addr, PrimarySlots: n.PrimarySlots}, plain(n.Addr)+text)
}

// awaitUndrained briefly waits for the status to show the change, so that the next command sees it.
func (e *env) awaitUndrained(id string) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for range idlePolls {
		s, err := e.status(e.ctx)
		if err != nil || !slices.ContainsFunc(s.Nodes, func(n client.NodeStatus) bool { return n.ID == id && n.State == client.StateDraining }) {
			return
		}
		<-tick.C
	}
}

// handoffResult is the JSON output of failover and drain.
type handoffResult struct {
	Node         string `json:"node"` // node ID
	Addr         string `json:"addr"`
	Handed       int    `json:"handed"`        // slots scheduled for handoff
	Stuck        int    `json:"stuck"`         // slots without an in-sync replica
	PrimarySlots int    `json:"primary_slots"` // primary slots that remain
}

// result prints r with -o json, and text otherwise.
func (e *env) result(r handoffResult, text string) error {
	if e.json {
		return e.writeJSON(r)
	}
	fmt.Fprintln(e.stdout, text)
	return nil
}

// runHandoff starts a handoff and waits for it. If all is true (a drain), it also waits for the replicas to move.
func (e *env) runHandoff(name string, limit *time.Duration, ask func(*client.Conn, context.Context, string) (client.Handover, error), all bool) error {
	if flagValue(limit, 0) < 0 {
		return errors.New("--timeout must not be negative")
	}
	before, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	node, err := findNode(before, name)
	if err != nil {
		return err
	}
	action := "failing over"
	if all {
		action = "draining"
	}
	e.printResolved(action, node)
	var h client.Handover
	err = e.change(requestTimeout, func(ctx context.Context, c *client.Conn) error {
		h, err = ask(c, ctx, node.ID)
		return err
	})
	if err != nil {
		return err
	}
	after, now, err := e.watchHandoff(node, before, h, limit, all)
	if err != nil {
		return err
	}
	r := handoffResult{Node: node.ID, Addr: node.Addr, Handed: h.Handed, Stuck: h.Stuck, PrimarySlots: now.PrimarySlots}
	moved := counted(max(0, node.PrimarySlots-now.PrimarySlots), "slot")
	text := fmt.Sprintf("%s handed over %s, and now has %s", plain(node.Addr), moved, slotCounts(now.PrimarySlots, now.ReplicaSlots))
	if successors := gained(before, after); h.Handed > 0 && successors != "" {
		text += "\nnew primaries: " + plain(successors)
	}
	if all && now.ReplicaSlots > 0 {
		text += "\nits replica slots stay until you add a node, because too few other nodes can hold them"
	}
	if err := e.result(r, text); err != nil {
		return err
	}
	switch {
	case now.PrimarySlots > h.Stuck:
		return fmt.Errorf("%s is still the primary of %s; check `cachectl status` for a rebalance or a failed node, and try again",
			node.Addr, counted(now.PrimarySlots, "slot"))
	case h.Stuck > 0:
		return fmt.Errorf("%s is still the primary of %s that no in-sync replica could take over; check that the cluster has replicas, run `cachectl wait`, and try again",
			node.Addr, counted(h.Stuck, "slot"))
	}
	return nil
}

func slotCounts(primary, replica int) string {
	return fmt.Sprintf("%d primary and %d replica slots", primary, replica)
}

// gained lists the nodes that are primary of more slots than before, with how many more.
func gained(before, after *client.Status) string {
	had := map[string]int{}
	for _, n := range before.Nodes {
		had[n.ID] = n.PrimarySlots
	}
	var list []string
	for _, n := range after.Nodes {
		if more := n.PrimarySlots - had[n.ID]; more > 0 {
			list = append(list, fmt.Sprintf("%s (+%d)", n.Addr, more))
		}
	}
	return few(list)
}

// watchHandoff polls until the node's movable slots have moved, or progress stops. now is its final status.
func (e *env) watchHandoff(node client.NodeStatus, before *client.Status, h client.Handover, limit *time.Duration, all bool) (last *client.Status, now client.NodeStatus, err error) {
	ctx, timeout, cancel := e.withTimeout(limit, drainIdleTimeout)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	left := node.PrimarySlots
	replicas := node.ReplicaSlots
	show, end := e.handoffProgress(node, h.Stuck, all, all && canMoveReplicas(before, node.ID))
	defer end()
	for quiet, why := 0, ""; ; {
		s, err := e.status(ctx)
		if err == nil {
			n, err := findNode(s, node.ID)
			if err != nil {
				return nil, now, err
			}
			show(s, n)
			observe(timeout, s, drainSteps(n.PrimarySlots, n.ReplicaSlots))
			quiet++
			if s.Slots.Migrating > 0 || s.Epoch == before.Epoch && h.Handed > 0 || n.ReplicaSlots != replicas || n.PrimarySlots != left {
				quiet = 0
			}
			left, replicas, why = n.PrimarySlots, n.ReplicaSlots, obstacles(s)
			switch {
			case all && n.State == client.StateUp && quiet < idlePolls: // the status does not show the drain yet
			case all && left <= h.Stuck && (replicas == 0 || !canMoveReplicas(s, n.ID)):
				return s, n, nil
			case !all && (left <= h.Stuck || quiet >= idlePolls):
				return s, n, nil
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if e.ctx.Err() != nil {
				return nil, now, e.ctx.Err()
			}
			return nil, now, fmt.Errorf("timed out after %s: %s still has %s; follow the progress with `cachectl status --watch`",
				timeout, node.Addr, slotCounts(left, replicas)+why)
		}
	}
}

// canMoveReplicas reports whether enough other nodes are available to take over the replicas of node id.
func canMoveReplicas(s *client.Status, id string) bool {
	able := 0
	for _, n := range s.Nodes {
		if draining := n.State == client.StateDraining || n.Degraded; n.ID != id && n.Alive() && !draining {
			able++
		}
	}
	return able > s.Replicas
}

// handoffProgress returns functions that show and end the progress. A dumb terminal also gets a line for each change of
// the node's slots. first is the node's initial status, and stuck the number of its primary slots that cannot move. all
// is true for a drain, and replicasMove if the node's replicas will move too.
func (e *env) handoffProgress(first client.NodeStatus, stuck int, all, replicasMove bool) (show func(*client.Status, client.NodeStatus), end func()) {
	steps := func(n client.NodeStatus) int64 {
		if replicasMove {
			return int64(drainSteps(max(0, n.PrimarySlots-stuck), n.ReplicaSlots))
		}
		return int64(max(0, n.PrimarySlots-stuck))
	}
	view, last := e.newProgressView(), first
	var rate progress.Estimator
	return func(s *client.Status, n client.NodeStatus) {
		has := slotCounts(n.PrimarySlots, n.ReplicaSlots)
		changed := n.PrimarySlots != last.PrimarySlots || all && n.ReplicaSlots != last.ReplicaSlots
		if last = n; changed && e.tty && !e.json && !e.redraws() {
			fmt.Fprintf(e.stdout, "%s has %s\n", plain(n.Addr), has)
		}
		slots := rate.Observe(time.Now(), steps(first)-steps(n), steps(first))
		if all && len(s.Operations) > 0 {
			view.showCluster(s, has)
		} else if e.redraws() { // a failover copies nothing, and older nodes report no bytes
			view.show(slots.Share(), withTimeLeft(has, slots))
		}
	}, view.end
}
