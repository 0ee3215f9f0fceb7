package node

import (
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// TestLossAtLivingNodeWarnsSoon: if a node closes a link or a stream and takes the next one, the warning does not wait for the leader's word.
// Other tests rely on that when they find no warning in a log.
func TestLossAtLivingNodeWarnsSoon(t *testing.T) {
	text := new(logText)
	nodes := startSomeWith(t, 2, 1, 1, testSettings, func(nodes []*testNode) {
		nodes[0].logger = slog.New(slog.NewTextHandler(text, nil))
		nodes[0].copying, nodes[0].timeout = true, time.Hour
		for _, kind := range []bus.Kind{bus.KindProxy, bus.KindReplication} {
			var calls atomic.Int64
			nodes[1].bus.Handle(kind, func(nc net.Conn, _ bus.Peer) {
				defer nc.Close()
				if calls.Add(1) > 1 {
					io.Copy(io.Discard, nc)
				}
			})
		}
	})
	change(nodes[:1], func(m *ring.Map) { giveCopy(m, 0, 0, 1) })
	for _, warning := range []string{`WARN msg="link to a node lost"`, `WARN msg="stream to a replica lost"`} {
		waitFor(t, warning, func() bool { return text.count(warning) > 0 })
	}
}
