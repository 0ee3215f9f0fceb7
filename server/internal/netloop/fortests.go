package netloop

import "net"

// Serve accepts connections from a listener that a test has opened, such as one in memory. It needs [Portable].
func (g *Group) Serve(nl net.Listener) error { return g.serve(&listener{addr: nl.Addr()}, nl) }
