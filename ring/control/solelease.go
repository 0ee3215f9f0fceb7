package control

import (
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// A lease expires so that other nodes can take over. The only member of a cluster has nobody to yield to, so its lease
// does not expire, however long the process is paused or starved. It still needs a first lease, which shows that the
// map has its incarnation, and whatever revokes a lease revokes this one.
//
// This is safe while the node leads, is the only node in the map, and is the only server in Raft's configuration:
//   - No other server can be elected. The previous configuration, if it is still in use anywhere, has at most one other
//     voter, which needs this node's vote and has a shorter log. So only this node changes the map.
//   - Another node gets a lease, a slot or a place in Raft only after this node has published a map that lists it.
//     Plane.publish ends the exemption before it stores that map.
//   - Only the control loop starts changes of the configuration. It also begins the exemption, and does so only while
//     no change is in flight.
//
// Renewals go on meanwhile. So afterwards the node has an ordinary lease, whose end the leader knows.
//
// Rejected: exempting the sole voter of two nodes. If it misses its renewals, its own controller fails its slots over.

// updateSole begins or ends the exemption. Only the control loop calls it, after it has started any change of voters.
func (l *leadership) updateSole() {
	onlyServer := !l.voterBusy.Load() && len(l.servers()) == 1 // in this order, as a change may just be ending
	pl := l.plane
	pl.pub.Lock()
	defer pl.pub.Unlock()
	pl.sole.Store(onlyServer && pl.isOnlyNode(pl.Map()))
}

func (pl *Plane) isOnlyNode(m *ring.Map) bool { return len(m.Nodes) == 1 && m.Nodes[0].ID == pl.Self() }

// hasSoleLease reports whether this node has a lease that does not expire.
func (pl *Plane) hasSoleLease() bool { return pl.sole.Load() && pl.leaseUntil.Load() != 0 }

// LeaseUntil returns the Mono time at which the lease expires, or 0. An event loop that read its clock before this call
// may serve while that reading is below the result. The only member of a cluster always has a whole lease left.
func (pl *Plane) LeaseUntil() time.Duration {
	if pl.hasSoleLease() {
		return Mono() + controller.LeaseDuration(pl.cfg.NodeTimeout)
	}
	return time.Duration(pl.leaseUntil.Load())
}
