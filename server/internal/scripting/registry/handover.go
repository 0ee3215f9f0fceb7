package registry

import (
	"context"
	"errors"

	"github.com/ringcache/ringcache/ring"
)

// HandOver sends the function libraries to the given nodes in turn, until one has them or newer ones. It reports
// whether this node can shut down without losing a function.
func (n *Registry) HandOver(ctx context.Context, to []ring.NodeID) bool {
	f := n.functions.Load()
	if n.opt.Cluster == nil || f.Count() == 0 {
		return true
	}
	q := &Question{Functions: f.state()}
	for _, id := range to {
		asking, cancel := context.WithTimeout(ctx, n.opt.Patience)
		_, err := n.opt.Cluster.Ask(asking, id, q)
		cancel()
		if err == nil || errors.Is(err, ErrOldNodes) { // after a downgrade no node can take functions
			return true
		}
	}
	return false
}
