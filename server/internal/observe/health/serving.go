package health

import (
	"context"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
)

// AllServe asks members, which must include this node, and reports whether all of them accept clients. A node has a
// lease and slots before it opens its client port, and cannot answer at all until it has a [Checker].
func AllServe(ctx context.Context, reg *rpc.Registry, members []rpc.Member) bool {
	results := rpc.Collect(members, maxParallelPolls, func(m rpc.Member) (readyReply, error) {
		return rpc.Ask[readyReply](ctx, reg, m, topic, struct{}{})
	})
	// An older node says only whether the whole cluster is ready. That is about the node itself only if this one
	// finds nothing wrong with the cluster.
	clusterReady := slices.ContainsFunc(results, func(r rpc.Result[readyReply]) bool { return r.ID == reg.Self().ID && r.Value.Ready })
	return !slices.ContainsFunc(results, func(r rpc.Result[readyReply]) bool {
		switch {
		case r.Err != nil:
			return true
		case r.Value.Serving == nil:
			return clusterReady && !r.Value.Ready
		}
		return !*r.Value.Serving
	})
}
