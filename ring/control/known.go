package control

import (
	"context"

	"github.com/ringcache/ringcache/ring"
)

// RunsAsMapped asks another node whether it has a lease, and is the process that this node's map speaks of. Nodes of older versions
// answer, too, and so does a node that has only just started.
func (n *Plane) RunsAsMapped(ctx context.Context, id ring.NodeID) (bool, error) {
	w, err := Call[witness](ctx, n, id, "witness", struct{}{})
	if err != nil {
		return false, err
	}
	m := n.Map()
	mapped := m.Node(m.IndexOf(id))
	return w.Leased && mapped != nil && mapped.Incarnation == w.Incarnation, nil
}
