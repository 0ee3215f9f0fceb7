package control

import "errors"

var errRejoinInterrupted = errors.New("this node was removed from its cluster, and has not rejoined yet: start it with --join, or with another --dir to form a new cluster")

// autoRemove removes a dead node if that is due in seen, and still is in the current state.
func (l *leadership) autoRemove(seen *State) {
	if seen.autoRemoval() == nil {
		return
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	s := l.currentState()
	r := s.autoRemoval()
	if r == nil {
		return
	}
	if _, err := l.proposeLocked(r.changes); err != nil {
		l.plane.log.Debug("could not remove a dead node", "node", r.node.Addr, "err", err)
		return
	}
	l.plane.log.Warn("removed a dead node automatically", "node", r.node.Addr, "id", r.node.ID.Short(), "reason", r.reason)
}

// wasAway reports whether this node was out of contact, and not being drained, when it learned of its removal.
func (lc *leaseClient) wasAway() bool {
	return Mono() > lc.connectivity.leaseEnd && lc.plane.View().Nodes[lc.plane.Self()].State != StateDraining
}

// ShouldRejoin reports whether this node was removed in its absence from a cluster with --auto-remove-after. It should
// then start again as a new node. The result is valid once Removed is closed.
func (pl *Plane) ShouldRejoin() bool { return pl.rejoin.Load() }
