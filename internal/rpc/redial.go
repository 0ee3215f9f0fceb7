package rpc

import (
	"context"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// redial connects in the background for the next call, after one has timed out. A handshake takes several round trips
// and a call only one, so on a slow link a caller with a short deadline would otherwise never get through.
func (e *Endpoint) redial(key, addr string, want ring.NodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.closed || e.mu.redials[key] != nil || len(e.mu.redials) >= maxCallConns {
		return
	}
	ctx, cancel := context.WithTimeout(e.ctx, CallTimeout)
	e.mu.redials[key] = cancel
	e.wg.Go(func() {
		defer cancel()
		nc, _, err := bus.Dial(ctx, addr, bus.KindControl, e.id, string(want))
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.mu.redials, key)
		switch {
		case err != nil:
		case ctx.Err() != nil, len(e.mu.idle[key]) > 0:
			_ = nc.Close()
		default:
			e.mu.idle[key] = append(e.mu.idle[key], bus.WithRawSyscalls(nc))
		}
	})
}
