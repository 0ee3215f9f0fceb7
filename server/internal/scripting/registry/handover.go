package registry

import (
	"context"
	"errors"

	"github.com/ringcache/ringcache/ring"
)

// HandOver sends the function libraries to the given nodes in turn, until one has them or newer ones. It reports
// whether this node can shut down without losing a function.
func (reg *Registry) HandOver(ctx context.Context, to []ring.NodeID) bool {
	f := reg.functions.Load()
	if reg.opt.Cluster == nil || f.Count() == 0 {
		return true
	}
	q := &Request{Functions: f.state()}
	for _, id := range to {
		callCtx, cancel := context.WithTimeout(ctx, reg.opt.Timeout)
		_, err := reg.opt.Cluster.Call(callCtx, id, q)
		cancel()
		if err == nil || errors.Is(err, ErrOldNodes) { // after a downgrade no node can take functions
			return true
		}
	}
	return false
}
