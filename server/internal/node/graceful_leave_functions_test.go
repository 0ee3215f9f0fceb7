package node_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

// TestVirtualLeaveWaitsForFunctions: a node without keys does not shut down while it has the only copy of a function.
func TestVirtualLeaveWaitsForFunctions(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		var reachable atomic.Bool
		nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
			nodes[0].QueryScripts = func(ctx context.Context, _ ring.NodeID, q *registry.Request) (*registry.Response, error) {
				if !reachable.Load() {
					return nil, errors.New("the node is starting")
				}
				return nodes[1].HandleScriptRequest(ctx, q)
			}
		})
		nd := nodes[0]
		library := []byte("#!lua name=lib\nredis.register_function('f', function() return 1 end)")
		state := &registry.State{Version: registry.Version{Term: 1, Change: 1}, Sources: [][]byte{library}}
		if _, err := nd.HandleScriptRequest(t.Context(), &registry.Request{Functions: state}); err != nil {
			t.Fatal(err)
		}
		asked := 0
		nd.DepartFunc = func() control.Departure {
			if asked++; asked == 1 {
				return control.Departure{Left: 7} // the other node cannot take slots yet
			}
			reachable.Store(asked > 2)
			return control.Departure{Safe: true, HasSuccessors: true}
		}
		if d := nd.Leave(t.Context(), clock.Mono(), notQuick, ignoreProgress); !d.Safe || asked != 3 {
			t.Errorf("%+v after %d Depart calls", d, asked)
		}
		if nodes[1].Executor.Scripts.Function([]byte("f")) == nil {
			t.Error("the node that stays lacks the function")
		}
	})
}
