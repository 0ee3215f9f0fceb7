package control

import (
	"context"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// admittedIn reports whether m has this process's incarnation.
func (pl *Plane) admittedIn(m *ring.Map) bool {
	self := m.Node(m.IndexOf(pl.Self()))
	return self != nil && self.Incarnation == pl.cfg.Self.Incarnation
}

// restoring reports whether this node awaits the leader's decision on the journal that it has found.
func (pl *Plane) restoring() bool { return pl.lease.restoring.Load() && !pl.admittedIn(pl.Map()) }

// statusQuery asks for a [nodeStatus].
type statusQuery struct {
	LeaseOnly bool `json:"lease_only,omitempty"` // only Incarnation and Leased are needed
}

// IsCurrentIncarnation asks a node whether it holds a lease and runs the incarnation in this node's map. It also works
// with versions from 0.2.0 on, and with a node that has only just started.
func (pl *Plane) IsCurrentIncarnation(ctx context.Context, id ring.NodeID) (bool, error) {
	w, err := Call[nodeStatus](ctx, pl, id, "witness", statusQuery{LeaseOnly: pl.Level() >= feature.LeaseProbe})
	if err != nil {
		return false, err
	}
	m := pl.Map()
	mapped := m.Node(m.IndexOf(id))
	return w.Leased && mapped != nil && mapped.Incarnation == w.Incarnation, nil
}
