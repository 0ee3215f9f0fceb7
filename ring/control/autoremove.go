package control

import (
	"errors"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

var errRejoinInterrupted = errors.New("this node was removed from its cluster, and has not rejoined yet: start it with --join, or with another --dir to form a new cluster")

// autoRemove removes a dead node if that is due in seen, and still is in the current state.
func (l *leadership) autoRemove(seen *State) {
	if controller.AutoRemoval(seen) == nil {
		return
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	s := l.currentState()
	r := controller.AutoRemoval(&s)
	if r == nil {
		return
	}
	if _, err := l.proposeLocked(r.Changes); err != nil {
		l.plane.log.Debug("could not remove a dead node", "node", r.Node.Addr, "err", err)
		return
	}
	l.plane.log.Warn("removed a dead node automatically", "node", r.Node.Addr, "id", r.Node.ID.Short(), "reason", r.Reason)
}

// wasAway reports whether this node was out of contact, and not being drained, when it learned of its removal.
func (lc *leaseClient) wasAway() bool {
	return Mono() > lc.connectivity.leaseEnd && lc.plane.View().Nodes[lc.plane.Self()].State != StateDraining
}

// ShouldRejoin reports whether this node was removed in its absence from a cluster with --auto-remove-after. It should
// then start again as a new node. The result is valid once Removed is closed.
func (pl *Plane) ShouldRejoin() bool { return pl.rejoin.Load() }
