package boot

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// peerDialer connects to other nodes, and reports failures to the control plane once that has started.
type peerDialer struct {
	identity bus.Identity
	control  atomic.Pointer[control.Plane]
}

// dialer returns a function that opens connections of one kind.
func (d *peerDialer) dialer(kind bus.Kind) func(context.Context, string, ring.NodeID) (net.Conn, error) {
	return func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
		nc, _, err := bus.Dial(ctx, addr, kind, d.identity, string(id))
		if ctl := d.control.Load(); err != nil && ctl != nil {
			ctl.DialFailed(id)
		}
		return nc, err
	}
}
