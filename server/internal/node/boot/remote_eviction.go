package boot

import (
	"context"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
)

const remoteEvictionCall = "relief"

// remoteEvictionCaller returns a function that asks a primary to evict keys that this node replicates.
func remoteEvictionCaller(ctl *control.Plane) func(context.Context, ring.NodeID, maxmemory.RemoteEvictionRequest) (maxmemory.RemoteEvictionReply, error) {
	return func(ctx context.Context, to ring.NodeID, req maxmemory.RemoteEvictionRequest) (maxmemory.RemoteEvictionReply, error) {
		if ctl.Level() < feature.RemoteEviction {
			return maxmemory.RemoteEvictionReply{}, nil
		}
		return control.Call[maxmemory.RemoteEvictionReply](ctx, ctl, to, remoteEvictionCall, req)
	}
}

func serveRemoteEviction(ctl *control.Plane, s *node.Server) {
	control.HandleCall(ctl, remoteEvictionCall, func(_ context.Context, from bus.Peer, req maxmemory.RemoteEvictionRequest) (maxmemory.RemoteEvictionReply, error) {
		return s.HandleRemoteEviction(ring.NodeID(from.NodeID), &req)
	})
}
