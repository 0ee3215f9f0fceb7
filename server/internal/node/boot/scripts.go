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

// askScripts asks another node about scripts.
func askScripts(ctl *control.Plane) func(context.Context, ring.NodeID, *registry.Question) (*registry.Answer, error) {
	return func(ctx context.Context, to ring.NodeID, q *registry.Question) (*registry.Answer, error) {
		if ctl.Level() < feature.Scripts {
			return nil, registry.ErrOldNodes
		}
		return control.Call[*registry.Answer](ctx, ctl, to, scriptsCall, q)
	}
}

// answerScripts answers such questions of others.
func answerScripts(ctl *control.Plane, s *node.Server) {
	control.HandleCall(ctl, scriptsCall, func(ctx context.Context, _ bus.Peer, q *registry.Question) (*registry.Answer, error) {
		return s.AnswerScripts(ctx, q)
	})
}
