package node

import (
	"net"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/internal/testenv/memnet"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// virtualNet is the network of the test that runs in virtual time, or nil.
var virtualNet *memnet.Network

// virtually runs a test of timeouts in virtual time, on a network in memory. Its name must begin with TestVirtual.
//
// An event loop that waits in epoll would stop the virtual clock, so this needs the portable transport: `make test`
// runs these tests with -tags front_portable. With epoll they run in real time, and only in `make soak`.
func virtually(t *testing.T, fn func(*testing.T)) {
	t.Helper()
	if !netloop.Portable {
		testenv.SoakOnly(t, "with -tags front_portable it runs in virtual time")
		fn(t)
		return
	}
	defer func() { virtualNet = nil }()
	memnet.Test(t, func(t *testing.T, n *memnet.Network) {
		virtualNet = n
		fn(t)
	})
}

// anyPort lets the network choose the port of a listener.
const anyPort = "127.0.0.1:0"

// testNetwork returns the network of the running test.
func testNetwork() bus.Network {
	if virtualNet == nil {
		return bus.Identity{}.Net()
	}
	return virtualNet
}

// listen has the node accept clients on the network of the running test.
func (n *testNode) listen() (net.Addr, error) {
	if virtualNet == nil {
		return n.ListenTCP(anyPort)
	}
	nl, err := virtualNet.Listen(anyPort)
	if err != nil {
		return nil, err
	}
	return nl.Addr(), n.group.Serve(nl)
}
