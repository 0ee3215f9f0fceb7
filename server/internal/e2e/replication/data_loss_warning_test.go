package replication

import (
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestConnectionLossToLiveNodeWarnsSoon checks that losing a connection to a node that accepts the next one is logged
// without waiting for the leader's verdict. Tests that expect no warnings rely on this.
func TestConnectionLossToLiveNodeWarnsSoon(t *testing.T) {
	text := new(nodetest.LogBuffer)
	nodes := nodetest.StartWith(t, 2, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		nodes[0].Logger = slog.New(slog.NewTextHandler(text, nil))
		nodes[0].Replicate, nodes[0].NodeTimeout = true, time.Hour
		for _, kind := range []bus.Kind{bus.KindProxy, bus.KindReplication} {
			var calls atomic.Int64
			nodes[1].Bus.Handle(kind, func(nc net.Conn, _ bus.Peer) {
				defer nc.Close()
				if calls.Add(1) > 1 {
					io.Copy(io.Discard, nc)
				}
			})
		}
	})
	nodetest.ChangeMap(nodes[:1], func(m *ring.Map) { nodetest.SetReplica(m, 0, 0, 1) })
	for _, warning := range []string{`WARN msg="link to a node lost"`, `WARN msg="stream to a replica lost"`} {
		nodetest.WaitFor(t, warning, func() bool { return text.Count(warning) > 0 })
	}
}
