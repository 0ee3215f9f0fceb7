package node

import (
	"context"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
)

const (
	probeTimeout      = 4 * time.Second // less than cachectl waits for a reply
	probeInterval     = 100 * time.Millisecond
	maxParallelProbes = 16 // each needs a connection
)

// ProbePrimaries implements admin.Node. A node that has just died or restarted looks healthy until its lease expires,
// but fails the probe until this node has the new cluster map.
func (n *node) ProbePrimaries() bool {
	ctx, cancel := context.WithTimeout(n.ctx, probeTimeout)
	defer cancel()
	for !n.primariesConfirm(ctx) {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(probeInterval):
		}
	}
	return true
}

func (n *node) primariesConfirm(ctx context.Context) bool {
	m := n.opt.Cluster.Map()
	var others []rpc.Member
	for i, held := range m.Counts() {
		if id := m.Nodes[i].ID; held.Primaries > 0 && id != n.opt.Self.ID {
			others = append(others, rpc.Member{ID: id})
		}
	}
	results := rpc.Collect(others, maxParallelProbes, func(primary rpc.Member) (bool, error) {
		return n.opt.Cluster.IsCurrentIncarnation(ctx, primary.ID)
	})
	return n.srv().leased() && !slices.ContainsFunc(results, func(r rpc.Result[bool]) bool { return !r.Value })
}
