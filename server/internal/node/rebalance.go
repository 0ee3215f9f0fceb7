package node

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// planTimeout limits the leader's planning, which takes 1 to 2 s for 100 nodes, and much longer on a busy machine.
const planTimeout = time.Minute

// Rebalance returns the plan as JSON, and starts it unless dryRun is set. See [control.Plane.Rebalance].
func (n *node) Rebalance(dryRun bool, rate int64) ([]byte, error) {
	s := n.srv()
	ctx, cancel := context.WithTimeout(s.ctx, planTimeout)
	defer cancel()
	plan, err := n.opt.Cluster.Rebalance(ctx, control.RebalanceRequest{DryRun: dryRun, Rate: rate})
	if err != nil {
		return nil, adminError(err)
	}
	return json.Marshal(plan)
}

func (n *node) CancelRebalance() error {
	ctx, cancel := context.WithTimeout(n.srv().ctx, adminTimeout)
	defer cancel()
	if err := n.opt.Cluster.CancelRebalance(ctx); err != nil {
		return adminError(err)
	}
	return nil
}

// Remove removes a node from the cluster. See [control.Plane.Remove].
func (n *node) Remove(id string) error {
	ctx, cancel := context.WithTimeout(n.srv().ctx, adminTimeout)
	defer cancel()
	if err := n.opt.Cluster.Remove(ctx, ring.NodeID(id)); err != nil {
		return adminError(err)
	}
	return nil
}

// adminError converts a control plane error to an error reply.
func adminError(err error) error {
	return errors.New("ERR " + err.Error())
}

// rebalanceOf returns the progress of m's rebalance. now is in Unix milliseconds.
func rebalanceOf(m *ring.Map, now int64) stats.RebalanceStatus {
	r := m.Rebalance
	if r == nil {
		return stats.RebalanceStatus{State: "none"}
	}
	p := m.Progress()
	st := stats.RebalanceStatus{
		State: r.State.String(), ID: r.ID, Slots: r.Slots, SlotsDone: p.Slots, Bytes: r.Bytes, BytesDone: p.Bytes, Rate: r.Rate,
		BeganMs: r.Began, ElapsedMs: max(r.Ended-r.Began, 0),
	}
	if r.Running() {
		st.ElapsedMs = max(now-r.Began, 0)
	}
	return st
}

// RebalanceStatus returns the rebalance progress as JSON, according to this node's map.
func (n *node) RebalanceStatus() []byte {
	c := n.srv().clusterOperations(n.opt.Cluster.Map(), n.opt.Cluster.View())
	text, err := json.Marshal(struct {
		stats.RebalanceStatus
		Progress client.Progress `json:"progress,omitzero"`
	}{rebalanceOf(c.Map, c.Now.UnixMilli()), c.Rebalance()})
	if err != nil {
		return []byte("{}") // unreachable: the type always marshals
	}
	return text
}

// Costs returns the size and load of this node's primary slots. See [Server.SlotStats].
func (s *Server) Costs() *[ring.Slots]ring.Cost {
	costs := new([ring.Slots]ring.Cost)
	for slot, st := range s.SlotStats() {
		costs[slot] = ring.Cost{Keys: st.Keys, Bytes: st.Bytes, Ops: st.OpsPerSec}
	}
	return costs
}
