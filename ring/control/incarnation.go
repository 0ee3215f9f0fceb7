package control

import (
	"context"

	"github.com/ringcache/ringcache/ring"
)

// admittedIn reports whether m has this process's incarnation.
func (pl *Plane) admittedIn(m *ring.Map) bool {
	self := m.Node(m.IndexOf(pl.Self()))
	return self != nil && self.Incarnation == pl.cfg.Self.Incarnation
}

// restoring reports whether this node awaits the leader's decision on the journal that it has found.
func (pl *Plane) restoring() bool { return pl.lease.restoring.Load() && !pl.admittedIn(pl.Map()) }

// IsCurrentIncarnation asks a node whether it holds a lease and runs the incarnation in this node's map. It also works
// with older versions, and with a node that has only just started.
func (pl *Plane) IsCurrentIncarnation(ctx context.Context, id ring.NodeID) (bool, error) {
	w, err := Call[nodeStatus](ctx, pl, id, "witness", struct{}{})
	if err != nil {
		return false, err
	}
	m := pl.Map()
	mapped := m.Node(m.IndexOf(id))
	return w.Leased && mapped != nil && mapped.Incarnation == w.Incarnation, nil
}
