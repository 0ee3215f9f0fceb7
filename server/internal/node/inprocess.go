package node

import (
	"context"
	"net"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// InProcessAddr is the address to dial with [Server.InProcess].
const InProcessAddr = "in-process:0"

// InProcess returns the options with which the node's own tasks connect to it, as to its client port. They need no
// listener, password or certificate, and have all rights. Every address leads to this node.
func (s *Server) InProcess() client.Options { return client.Options{Dialer: inProcessDialer{s}} }

type inProcessDialer struct{ *Server }

// DialContext implements client.Dialer.
func (d inProcessDialer) DialContext(context.Context, string, string) (net.Conn, error) {
	if d.ctx.Err() != nil {
		return nil, net.ErrClosed
	}
	near, far, err := netloop.Pair()
	if err != nil {
		return nil, err
	}
	l := d.loops[int(d.nextLoop.Add(1))%len(d.loops)]
	l.ev.Adopt(far, l.sessions.NewInProcess)
	return near, nil
}
