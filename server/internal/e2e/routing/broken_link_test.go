package routing

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// slowWriteConn delivers what is written, but returns from Write only once done is closed.
type slowWriteConn struct {
	net.Conn
	done <-chan struct{}
}

func (c slowWriteConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	<-c.done
	return n, err
}

// TestVirtualRetryOfUnfinishedWrite breaks a link while the portable transport is still writing to its socket. The peer
// has read the request, so the retry must ask for deduplication.
func TestVirtualRetryOfUnfinishedWrite(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		var links <-chan *nodetest.PeerConn
		nodes := nodetest.StartWith(t, 2, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
			links = nodes[1].FakePeer(t)
			nodes[0].Dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
				nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[0].Bus.Identity(), string(id))
				if err == nil && netloop.Portable {
					nc = slowWriteConn{nc, t.Context().Done()}
				}
				return nc, err
			}
		})
		peer, l, line := nodetest.AwaitPeer(t, nodes[0], links, nodes[1]), nodes[0].Loops[0], "INCR "+nodetest.KeyOn(1, 2, "far")
		nodes[0].Client(t).Send(nodetest.Cmd(line))
		peer.Expect(line)
		nodetest.OnLoop(t, l, func() { l.Proxy.At(1).Disconnect(errors.New("test")) })
		if h := nodetest.AcceptPeer(t, links).Expect(line); h.Flags&bus.FlagRetry == 0 {
			t.Error("a write that the peer has read is resent as a first attempt")
		}
	})
}
