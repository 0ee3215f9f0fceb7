package rpc

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
)

// A call that has too little time for the handshake leaves a connection for the next.
func TestTimeoutLeavesConnection(t *testing.T) {
	cluster := func() string { return "cluster" }
	peer, err := bus.Listen("127.0.0.1:0", bus.Identity{ClusterID: cluster, NodeID: "b"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	var conns atomic.Int32
	peer.Handle(bus.KindControl, func(nc net.Conn, _ bus.Peer) {
		defer nc.Close()
		number := conns.Add(1)
		_, _, _ = readCall(nc)
		_ = writeReply(nc, number, nil)
	})
	e := NewEndpoint(t.Context(), bus.Identity{ClusterID: cluster, NodeID: "a"}, slog.New(slog.DiscardHandler))
	defer e.Close()
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	var number int
	if e.Call(expired, peer.Addr().String(), "b", "x", nil, &number) == nil {
		t.Fatal("the call did not time out")
	}
	if e.wg.Wait(); len(e.mu.idle) != 1 {
		t.Fatal("no connection is pooled")
	}
	if err := e.Call(t.Context(), peer.Addr().String(), "b", "x", nil, &number); err != nil || number != 1 {
		t.Errorf("the next call used connection %d: %v", number, err)
	}
}
