package boot

import (
	"context"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

const scriptsCall = "scripts"

// scriptsCaller returns a function that sends a request to another node's script registry.
func scriptsCaller(ctl *control.Plane) func(context.Context, ring.NodeID, *registry.Request) (*registry.Response, error) {
	return func(ctx context.Context, to ring.NodeID, q *registry.Request) (*registry.Response, error) {
		if ctl.Level() < feature.Scripts {
			return nil, registry.ErrOldNodes
		}
		return control.Call[*registry.Response](ctx, ctl, to, scriptsCall, q)
	}
}

func serveScripts(ctl *control.Plane, s *node.Server) {
	control.HandleCall(ctl, scriptsCall, func(ctx context.Context, _ bus.Peer, q *registry.Request) (*registry.Response, error) {
		return s.HandleScriptRequest(ctx, q)
	})
}
