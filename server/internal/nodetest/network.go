package nodetest

import (
	"net"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/test/testenv/memnet"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// InVirtualTime runs a test of timeouts in virtual time, on an in-memory network. The test's name must begin with
// TestVirtual.
//
// An event loop that waits in epoll would stop the virtual clock, so this needs the portable transport: `make check`
// runs these tests with -tags front_portable. With epoll they run in real time, and only in `make soak`.
func InVirtualTime(t *testing.T, fn func(*testing.T)) {
	t.Helper()
	skipUnlessRaced(t)
	if !netloop.Portable {
		testenv.SoakOnly(t, "with -tags front_portable it runs in virtual time")
		fn(t)
		return
	}
	memnet.Test(t, func(t *testing.T, _ *memnet.Network) { fn(t) })
}

// AnyPort is a loopback address for which the network chooses the port.
const AnyPort = "127.0.0.1:0"

// NewNetwork returns an empty in-memory network if the test runs in virtual time, and the real network otherwise.
func NewNetwork() bus.Network {
	if clock.Simulated() {
		return &memnet.Network{}
	}
	return bus.Identity{}.Net()
}

// listen accepts clients on the node's network.
func (n *Node) listen() (net.Addr, error) {
	if _, virtual := n.Network.(*memnet.Network); !virtual {
		return n.ListenTCP(AnyPort)
	}
	nl, err := n.Network.Listen(AnyPort)
	if err != nil {
		return nil, err
	}
	return nl.Addr(), n.Group.Serve(nl)
}
