package node_test

import (
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestCloseEndsAcceptedConnections checks that no bus connection stays open, whether it arrives before or after Close.
func TestCloseEndsAcceptedConnections(t *testing.T) {
	nodetest.Raced(t)
	nd := nodetest.Start(t, 1, 1)[0]
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	var peers []net.Conn
	var handlers sync.WaitGroup
	connectAllKinds := func() {
		for _, accept := range []func(net.Conn, bus.Peer){nd.AcceptLink, nd.AcceptStream, nd.AcceptTransactions, nd.AcceptEvents} {
			peer, err := net.Dial("tcp", ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = peer.Close() })
			nc, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = nc.Close() }) // keeps a finalizer from hiding a leak
			handlers.Go(func() { accept(nc, bus.Peer{NodeID: "peer"}) })
			peers = append(peers, peer)
		}
	}
	connectAllKinds()
	nd.Close()
	connectAllKinds()
	handlers.Wait()
	for i, peer := range peers {
		if _, err := peer.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("connection %d: %v, want EOF", i, err)
		}
	}
}
