package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/progress"
)

type removeCmd struct {
	Node    string         `arg:"" predictor:"node" help:"${node}"`
	Drain   bool           `help:"Drain the node first, and retry until it can be removed."`
	Timeout *time.Duration `placeholder:"DURATION" help:"Maximum time to wait with --drain; 0 means no limit. The node keeps draining after a timeout. Default: until 10m pass without progress."`
}

var errNoQuorum = errors.New("cannot remove a node without a quorum; restart the missing nodes or, if they are permanently lost, run `cachectl recover`")

func (*removeCmd) Help() string {
	return `A running node must be drained first. A node that is down can be removed directly, unless it may hold the only data of a slot;
its replicas are rebuilt on other nodes. If a dead node and its replacement share an address, the address selects the dead node.

With --drain, you can remove several nodes at once, and connect through the node that is being removed.

    cachectl remove --drain 7003`
}

func (r *removeCmd) Run(e *env) error {
	if flagValue(r.Timeout, 0) < 0 {
		return errors.New("--timeout must not be negative")
	}
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	find := findNodeToRemove
	if r.Drain {
		find = findNode // a live node could be meant too
	}
	n, err := find(s, r.Node)
	switch {
	case s.UnknownSince != 0 && !r.Drain:
		return errNoQuorum
	case err != nil:
		return err
	}
	e.printResolved("removing", n)
	if r.Drain {
		err = e.drainAndRemove(s, n, r.Timeout)
	} else {
		err = e.remove(n.ID)
	}
	if err != nil {
		return err
	}
	if e.json {
		return e.writeJSON(map[string]string{"removed": n.ID, "addr": n.Addr})
	}
	fmt.Fprintf(e.stdout, "%s was removed from the cluster\n", plain(n.Addr))
	return nil
}

func (e *env) remove(id string) error {
	return e.change(requestTimeout, func(ctx context.Context, c *client.Conn) error { return c.Remove(ctx, id) })
}

// removeInterval is the time between the steps of drainAndRemove. Each may cost the leader a scan of all slots.
const removeInterval = 250 * time.Millisecond

var errNoNodeStays = errors.New("no other node could take over the data; add a node, or undo another node's drain")

// drainAndRemove drains node n of the cluster s, and removes it. It retries until the timeout. If the connection fails,
// as it does when that node is removed, it continues through the other members.
func (e *env) drainAndRemove(s *client.Status, n client.NodeStatus, limit *time.Duration) error {
	addrs := []string{e.addr}
	for _, o := range s.Nodes {
		if o.ID != n.ID && o.State != client.StateDown {
			addrs = append(addrs, e.dialAddr(&o))
		}
	}
	if limit != nil && *limit == 0 {
		limit = new(time.Duration(math.MaxInt64))
	}
	ctx, timeout, cancel := e.withTimeout(limit, drainIdleTimeout)
	defer cancel()
	view := e.newProgressView()
	defer view.end()
	via := *e
	via.ctx = ctx
	var obstacle error
	for at := 0; ; {
		via.addr = addrs[at%len(addrs)]
		err := via.advanceRemoval(n.ID, timeout, view)
		switch {
		case err == nil, refusesLogin(err), unsupported(err), errors.Is(err, errNoNodeStays):
			return err
		case errors.As(err, new(*explainedError)), errors.Is(err, errNoQuorum):
			at++
		}
		if obstacle == nil || !timedOut(err) { // our own deadline may have interrupted the step
			obstacle = err
		}
		select {
		case <-time.After(removeInterval):
		case <-ctx.Done():
			if e.ctx.Err() != nil {
				return e.ctx.Err()
			}
			return fmt.Errorf("timed out after %s: %w; repeat the command, or keep the node with `cachectl drain --undo %s`", timeout, obstacle, shortID(n.ID))
		}
	}
}

// advanceRemoval takes the next step of drainAndRemove. It returns nil once the node is removed, or else the obstacle.
func (e *env) advanceRemoval(id string, timeout *progress.Timeout, view *progressView) error {
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(s.Nodes, func(n client.NodeStatus) bool { return n.ID == id })
	switch {
	case s.UnknownSince != 0 || s.Leader == "" || len(s.Nodes) == 0:
		return errNoQuorum
	case at < 0:
		return nil
	case !slices.ContainsFunc(s.Nodes, func(n client.NodeStatus) bool { return n.ID != id && n.State != client.StateDraining }):
		return errNoNodeStays
	}
	n := s.Nodes[at]
	observe(timeout, s, drainSteps(n.PrimarySlots, n.ReplicaSlots))
	view.showCluster(s, slotCounts(n.PrimarySlots, n.ReplicaSlots))
	switch {
	case n.State == client.StateDown:
		return e.remove(id)
	case n.State != client.StateDraining:
		if err := e.change(requestTimeout, func(ctx context.Context, c *client.Conn) error {
			_, err := c.Drain(ctx, id)
			return err
		}); err != nil {
			return err
		}
	case n.PrimarySlots == 0 && (n.ReplicaSlots == 0 || !canMoveReplicas(s, id)):
		return e.remove(id)
	}
	return fmt.Errorf("%s still has %s", n.Addr, slotCounts(n.PrimarySlots, n.ReplicaSlots)+obstacles(s))
}
