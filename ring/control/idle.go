package control

import (
	"maps"
	"time"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// Scanning all slots takes most of a millisecond, which shows in the clients' tail latency. So an idle controller
// scans only once per NodeTimeout, or after an event. On other ticks it checks that all nodes renew their leases and
// report no change, and passes their load figures on.

// isIdle reports whether the controller has nothing to do and nothing to wait for. It is not idle while a node is
// silent, because it must wake at the exact time that node counts as down.
func (l *leadership) isIdle(s *State, d *Decision) bool {
	deciding := len(d.Changes) > 0 || d.Voter != nil || d.StepDown
	batching := s.BatchReplicaChanges || s.BatchHandoffs
	moving := !l.placement.Settled(d) || s.Spread || s.Map.Rebalance.Running()
	if deciding || batching || moving {
		return false
	}
	if l.transferAt != 0 || l.mu.links.PickedSince != 0 {
		return false
	}
	if l.voterBusy.Load() || l.plans.busy() || s.Now-s.LeaderSince < s.NodeTimeout {
		return false
	}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		known := s.Nodes[n.ID]
		if s.Now-known.LastRequest >= s.NodeTimeout*controller.ProbeAfter/8 || n.Draining || known.Report == nil || known.Report.Leaving || known.Demoted != 0 || controller.Restarted(s, n) || !s.StateOf(n).Serving() {
			return false
		}
	}
	return true
}

// stillIdle reports whether the controller may skip this tick: no report has changed and no node needs a probe.
func (l *leadership) stillIdle(now time.Duration) bool {
	if now >= l.idleUntil {
		return false
	}
	m := l.plane.Map()
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range m.Nodes {
		v := l.mu.nodes[m.Nodes[i].ID]
		if v == nil || now-v.LastRequest >= l.plane.cfg.NodeTimeout*controller.ProbeAfter/8 {
			return false
		}
	}
	return !l.mu.reportsChanged
}

// publishLoads updates only the load figures in the leader's View.
func (l *leadership) publishLoads(now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := *l.view.Load()
	v.Nodes = maps.Clone(v.Nodes)
	for id, node := range v.Nodes {
		if known := l.mu.nodes[id]; known != nil && known.Report != nil {
			controller.DescribeLoad(&node, known.Report)
			v.Nodes[id] = node
		}
	}
	l.replaceView(&v, &State{Now: now, NodeTimeout: l.plane.cfg.NodeTimeout, Map: l.plane.Map()})
}

// publishView rebuilds the leader's View.
func (l *leadership) publishView(s *State, d *Decision) {
	v := l.buildView(s)
	controller.AnnotateView(v, s, d)
	l.auto.Annotate(v, s)
	v.Placing = l.placement.Pending(s, d)
	l.replaceView(v, s)
}

// replaceView makes v the leader's View. An unchanged view keeps its number; see leaseReply.SameView.
func (l *leadership) replaceView(v *View, s *State) {
	before := l.view.Load()
	if before != nil {
		if l.mu.loads.holdBack(v, before, s); controller.SameView(v, before) {
			return
		}
	}
	// Numbers must not repeat, even if this node begins to lead twice in a term.
	controller.FollowView(v, before, 1+uint64(l.since))
	l.view.Store(v)
}
