package control

import (
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// A proposal may rely on a node's lease having expired. So while it is in flight, a new lease is valid only with the
// map that it will create: the floor. On slow disks a commit outlasts a lease, and all nodes would stop serving.
//
// But no proposal can rely on the end of a lease that may still have run when it was decided, because it might have
// been committed at once. Such a lease may be extended under the present map. An extension acknowledges no report,
// because the proposal may rest on an older one; see leaseClient.reportAcked.

// raiseFloor prepares for a proposal decided for m at Mono time now. The caller must hold l.proposing and l.mu.
func (l *leadership) raiseFloor(m *ring.Map, now time.Duration) {
	l.mu.extendable = map[ring.NodeID]bool{}
	if l.mu.floor <= m.Epoch { // otherwise an earlier proposal may still commit
		// Early in a term, any node may have a lease from an earlier leader.
		inherited := now-l.since <= controller.LeaseDuration(l.plane.cfg.NodeTimeout)
		for i := range m.Nodes {
			v := l.mu.nodes[m.Nodes[i].ID]
			l.mu.extendable[m.Nodes[i].ID] = inherited || v != nil && v.GrantedUntil > now
		}
	}
	l.mu.floor = m.Epoch + 1
}

// mayExtend reports whether a process may have a lease for m, although the floor is higher. The caller must hold l.mu.
func (l *leadership) mayExtend(m *ring.Map, n *ring.Node) bool {
	latest := l.mu.nodes[n.ID].Advertised // the proposal may record a later process
	return l.mu.floor > m.Epoch && l.mu.extendable[n.ID] && latest != nil && latest.Incarnation == n.Incarnation
}

// endExtensions makes the floor bind all nodes.
func (l *leadership) endExtensions() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.extendable = nil
}

// clearFloor resets the minimum epoch for leases after a proposal with an unknown outcome, once a Raft barrier has
// resolved it. The caller must hold l.proposing.
func (l *leadership) clearFloor() {
	l.mu.Lock()
	left := l.mu.floor > l.plane.Map().Epoch
	l.mu.Unlock()
	if left && l.barrier() == nil {
		l.resetFloor()
	}
}

func (l *leadership) resetFloor() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.floor, l.mu.extendable = l.plane.Map().Epoch, nil
}
