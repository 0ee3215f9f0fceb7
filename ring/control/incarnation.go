package control

import (
	"context"

	"github.com/ringcache/ringcache/ring"
)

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
