package rpc

import (
	"net"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
)

// A peer that waits for a CPU replies late, but its link is not slow.
func TestPingExcludesSchedulingDelay(t *testing.T) {
	const stall = 300 * time.Millisecond
	cluster := func() string { return "cluster" }
	peer, err := bus.Listen("127.0.0.1:0", bus.Identity{ClusterID: cluster, NodeID: "b"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	peer.Handle(bus.KindControl, func(nc net.Conn, _ bus.Peer) {
		defer nc.Close()
		_, _, _ = readCall(nc)
		<-time.After(stall)
		_ = writeReply(nc, nil, ErrUnknownCall)
	})
	p := Pinger{Self: bus.Identity{ClusterID: cluster, NodeID: "a"}, Peer: "b", Timeout: time.Minute}
	defer p.Close()
	if rtt, err := p.Ping(t.Context(), peer.Addr().String()); err != nil || rtt >= stall {
		t.Errorf("got %v, %v", rtt, err)
	}
}
