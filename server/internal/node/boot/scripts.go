package boot

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

const scriptsCall = "scripts"

// scriptsCaller returns a function that sends a request to another node's script registry.
func scriptsCaller(ctl *control.Plane) func(context.Context, ring.NodeID, *registry.Request) (*registry.Response, error) {
	return func(ctx context.Context, to ring.NodeID, q *registry.Request) (*registry.Response, error) {
		if ctl.Level() < feature.Scripts && clock.Mono() < ctl.LeaseUntil() { // only a lease confirms the level
			return nil, registry.ErrOldNodes
		}
		a, err := control.Call[*registry.Response](ctx, ctl, to, scriptsCall, q)
		if errors.Is(err, rpc.ErrUnknownCall) {
			return nil, registry.ErrOldNodes
		}
		return a, err
	}
}

// functionCatalog adapts the control plane to registry.Catalog.
type functionCatalog struct{ ctl *control.Plane }

func (c functionCatalog) Available() bool { return c.ctl.Level() >= feature.Catalog }

func (c functionCatalog) Update(ctx context.Context, edit func(*ring.Section) (map[string]string, error)) error {
	err := c.ctl.Catalog().Update(ctx, ring.KindFunction, edit)
	switch {
	case errors.Is(err, control.ErrNoCatalog):
		return registry.ErrOldNodes
	case errors.Is(err, control.ErrUnavailable):
		return fmt.Errorf("CLUSTERDOWN %w", err)
	case errors.Is(err, control.ErrUnconfirmed):
		return fmt.Errorf("ERR %w", err)
	}
	return err
}

func serveScripts(ctl *control.Plane, s *node.Server) {
	ctl.Catalog().Subscribe(s.FollowFunctions)
	control.HandleCall(ctl, scriptsCall, func(ctx context.Context, _ bus.Peer, q *registry.Request) (*registry.Response, error) {
		return s.HandleScriptRequest(ctx, q)
	})
}
