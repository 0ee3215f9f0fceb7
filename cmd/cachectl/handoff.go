package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/client"
)

// A handoff counts as finished after idlePolls polls in a row without change, since a node can lag behind the leader.
const idlePolls = 10

type failoverCmd struct {
	Node    string        `arg:"" predictor:"node" help:"Id of the node, the beginning of it, or HOST:PORT."`
	Timeout time.Duration `default:"30s" help:"Give up watching after this long."`
}

func (*failoverCmd) Help() string {
	return `The node hands over what it is primary of to other nodes that have it in sync. No request fails and no write is lost; the node
keeps its copies. By itself it is primary of nothing again before it is started anew, and --auto-rebalance waits for that, too;
cachectl rebalance gives it slots at once. See drain for a node that is to have none for longer.

    cachectl failover 127.0.0.1:7001`
}

func (f *failoverCmd) Run(e *env) error {
	return e.runHandoff(f.Node, f.Timeout, (*client.Conn).Handover, false)
}

type drainCmd struct {
	Node    string        `arg:"" predictor:"node" help:"Id of the node, the beginning of it, or HOST:PORT."`
	Undo    bool          `help:"Let a drained node get slots again."`
	Timeout time.Duration `default:"10m" help:"Give up watching after this long; the node goes on being drained."`
}

func (*drainCmd) Help() string {
	return `The node hands over what it is primary of, and its copies are made at other nodes, as far as there are enough of them; it gets
nothing until the drain is undone, also after it was started anew. Where nobody else has a slot in sync, nothing is done.

    cachectl drain 127.0.0.1:7001 && stop-that-machine
    cachectl drain --undo 127.0.0.1:7001`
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
	e.printResolved(n)
	if err := e.withConn(e.ctx, func(ctx context.Context, c *client.Conn) error { return c.Undrain(ctx, n.ID) }); err != nil {
		return err
	}
	return e.result(handoffResult{Node: n.ID, Addr: n.Addr, PrimarySlots: n.PrimarySlots}, fmt.Sprintf("%s may get slots again", n.Addr))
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
func (e *env) runHandoff(name string, timeout time.Duration, ask func(*client.Conn, context.Context, string) (client.Handover, error), all bool) error {
	if timeout < 0 {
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
	e.printResolved(node)
	var h client.Handover
	err = e.withConn(e.ctx, func(ctx context.Context, c *client.Conn) error {
		h, err = ask(c, ctx, node.ID)
		return err
	})
	if err != nil {
		return err
	}
	after, left, err := e.watchHandoff(node.NodeStatus, before, h, timeout, all)
	if err != nil {
		return err
	}
	r := handoffResult{Node: node.ID, Addr: node.Addr, Handed: h.Handed, Stuck: h.Stuck, PrimarySlots: left}
	text := fmt.Sprintf("%s has handed over %d slots, and is primary of %d", node.Addr, h.Handed, left)
	if successors := gained(before, after); h.Handed > 0 && successors != "" {
		text += "\nnodes that had copies in sync took over: " + successors
	}
	if err := e.result(r, text); err != nil {
		return err
	}
	if h.Stuck > 0 {
		return fmt.Errorf("%d slots stay at %s: no other node has them, or those next to them, in sync", h.Stuck, node.Addr)
	}
	return nil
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

// watchHandoff polls until the node's movable slots have moved, or progress stops. left counts its primary slots.
func (e *env) watchHandoff(node client.NodeStatus, before *client.Status, h client.Handover, timeout time.Duration, all bool) (last *client.Status, left int, err error) {
	ctx, cancel := context.WithTimeout(e.ctx, timeout)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	left = node.PrimarySlots
	replicas := node.ReplicaSlots
	show, end := e.handoffProgress(node, h.Stuck, all, all && canMoveReplicas(before, node.ID))
	defer end()
	for quiet := 0; ; {
		s, err := e.status(ctx)
		if err == nil {
			n, err := findNode(s, node.ID)
			if err != nil {
				return nil, 0, err
			}
			show(n.NodeStatus)
			quiet++
			if s.Slots.Migrating > 0 || s.Epoch == before.Epoch && h.Handed > 0 || n.ReplicaSlots != replicas || n.PrimarySlots != left {
				quiet = 0
			}
			left, replicas = n.PrimarySlots, n.ReplicaSlots
			switch {
			case all && left <= h.Stuck && (replicas == 0 || !canMoveReplicas(s, n.ID)):
				return s, left, nil
			case !all && (left <= h.Stuck || quiet >= idlePolls):
				return s, left, nil
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if e.ctx.Err() != nil {
				return nil, 0, e.ctx.Err()
			}
			has := fmt.Sprintf("is still primary of %d slots", left)
			if all {
				has += fmt.Sprintf(", and has copies of %d", replicas)
			}
			return nil, 0, fmt.Errorf("not done after %s: %s %s", timeout, node.Addr, has)
		}
	}
}

// canMoveReplicas reports whether enough other nodes are available to take over the replicas of node id.
func canMoveReplicas(s *client.Status, id string) bool {
	able := 0
	for _, n := range s.Nodes {
		if n.ID != id && n.Alive() && n.State != "draining" {
			able++
		}
	}
	return able > s.Replicas
}

// handoffProgress returns functions that update and end a progress bar, or print lines on a dumb terminal. first is the
// node's initial status, and stuck the number of its primary slots that cannot move. all is true for a drain, and
// replicasMove if the node's replicas will move too.
func (e *env) handoffProgress(first client.NodeStatus, stuck int, all, replicasMove bool) (show func(client.NodeStatus), end func()) {
	if !e.redraws() {
		last := first
		return func(n client.NodeStatus) {
			if e.tty && !e.json && (n.PrimarySlots != last.PrimarySlots || all && n.ReplicaSlots != last.ReplicaSlots) {
				fmt.Fprintf(e.stdout, "%s is primary of %d slots, and has copies of %d\n", n.Addr, n.PrimarySlots, n.ReplicaSlots)
			}
			last = n
		}, func() {}
	}
	steps := func(n client.NodeStatus) int {
		if replicasMove { // a primary slot takes two steps, since it first becomes a replica
			return 2*max(0, n.PrimarySlots-stuck) + n.ReplicaSlots
		}
		return max(0, n.PrimarySlots-stuck)
	}
	bar := e.newBar()
	return func(n client.NodeStatus) {
		has := fmt.Sprintf("primary of %d slots", n.PrimarySlots)
		if replicasMove {
			has += fmt.Sprintf(", %d copies", n.ReplicaSlots)
		}
		bar.show(steps(first)-steps(n), steps(first), has)
	}, func() { bar.end("") }
}
