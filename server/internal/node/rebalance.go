package node

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// planTimeout bounds how long the leader may take to plan: a second or two for a hundred nodes, and many times as much on a busy machine.
const planTimeout = time.Minute

// Rebalance begins a rebalance, or says what it would do, as JSON; see [control.Plane.Rebalance].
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

// CancelRebalance ends the rebalance that runs.
func (n *node) CancelRebalance() error {
	ctx, cancel := context.WithTimeout(n.srv().ctx, adminTimeout)
	defer cancel()
	if err := n.opt.Cluster.CancelRebalance(ctx); err != nil {
		return adminError(err)
	}
	return nil
}

// Remove has the cluster forget a node; see [control.Plane.Remove].
func (n *node) Remove(id string) error {
	ctx, cancel := context.WithTimeout(n.srv().ctx, adminTimeout)
	defer cancel()
	if err := n.opt.Cluster.Remove(ctx, ring.NodeID(id)); err != nil {
		return adminError(err)
	}
	return nil
}

// adminError is an error of the control plane as clients are told it.
func adminError(err error) error {
	text := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "control: "), "ring: ")
	return errors.New("ERR " + text)
}

// rebalanceOf is how far the rebalance of a map is, at a time in unix ms.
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

// RebalanceStatus is how far the rebalance is, as JSON, by this node's map.
func (n *node) RebalanceStatus() []byte {
	text, err := json.Marshal(rebalanceOf(n.opt.Cluster.Map(), time.Now().UnixMilli()))
	if err != nil {
		return []byte("{}") // cannot be: the type above marshals
	}
	return text
}

// Costs is what each slot carries that this node is primary of; see [Server.SlotStats].
func (s *Server) Costs() *[ring.Slots]ring.Cost {
	costs := new([ring.Slots]ring.Cost)
	for slot, st := range s.SlotStats() {
		costs[slot] = ring.Cost{Keys: st.Keys, Bytes: st.Bytes, Ops: st.OpsPerSec}
	}
	return costs
}
