package control

import (
	"maps"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// Every node gets the view with each lease, so whole views would make the leader's traffic quadratic in the number of
// nodes. A reply therefore has only the nodes that have changed since the requester's view. Load figures change all
// the time, so the nodes of a large cluster take turns to have theirs updated.

// loadsPerTurn is the number of nodes whose load figures may change per renewal interval.
const loadsPerTurn = 16

// setView puts into r as much of the leader's view v as the requester lacks.
func (r *leaseReply) setView(v *View, req *leaseRequest) {
	switch base := req.ViewNumber; {
	case req.AnsweredBy != v.Term || !controller.IsViewBase(v, base):
		r.View = v
	case base == v.Number:
		r.SameView = true
	case req.SupportsDelta:
		r.View, r.DeltaView = controller.ViewSince(v, base), true
	default:
		r.View = v
	}
}

// completeView makes r.View a whole view, if the reply has one. base is the view that the request named.
func (r *leaseReply) completeView(base *View) {
	switch {
	case r.SameView:
		r.View = base
	case r.DeltaView && r.View != nil:
		nodes := make(map[ring.NodeID]NodeView, len(base.Nodes))
		maps.Copy(nodes, base.Nodes)
		maps.Copy(nodes, r.View.Nodes)
		r.View.Nodes = nodes
	}
}

// loadTurns rotates through the nodes. It counts turns, because an idle controller would skip those of a clock.
type loadTurns struct {
	turn int
	ends time.Duration // Mono time
}

// holdBack resets the load figures in v to those of before, for nodes that have neither their turn nor another change.
func (t *loadTurns) holdBack(v, before *View, s *State) {
	if s.Now >= t.ends {
		t.turn, t.ends = t.turn+1, s.Now+controller.RenewInterval(s.NodeTimeout)
	}
	groups := (len(s.Map.Nodes) + loadsPerTurn - 1) / loadsPerTurn
	for i := range s.Map.Nodes {
		id := s.Map.Nodes[i].ID
		node, was := v.Nodes[id], before.Nodes[id]
		node.Keys, node.MemoryBytes, node.OpsPerSec, node.SyncBytes = was.Keys, was.MemoryBytes, was.OpsPerSec, was.SyncBytes
		node.Operations = was.Operations
		if node == was && i%groups != t.turn%groups {
			v.Nodes[id] = was
		}
	}
}
