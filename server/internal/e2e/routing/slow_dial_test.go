package routing

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// onForwardedWaits calls fn with each blocking request that the node's second loop has forwarded.
func onForwardedWaits(t *testing.T, nd *nodetest.Node, fn func(*proxy.Wait)) {
	t.Helper()
	l := nd.Loops[1]
	nodetest.OnLoop(t, l, func() {
		for w := range l.Requests.Waits.All() {
			fn(w.(*proxy.Wait))
		}
	})
}

func TestTimeoutDuringFailedDialHidesNoElement(t *testing.T) {
	nodes, dials := startWithSlowDials(t)
	c, other := secondLoopClient(t, nodes[0])
	key := nodetest.KeyOn(1, 2, "list")
	nodes[1].Client(t).Want("RPUSH "+key+" v", ":1|")
	c.Send(nodetest.Cmd("BLPOP " + key + " 1"))
	waitForForwarded(t, nodes[0], 1)
	onForwardedWaits(t, nodes[0], func(w *proxy.Wait) { w.Backdate(time.Second) })
	dials <- errors.New("timed out")
	close(dials)
	c.WantReply(nodetest.TakeReply(key, "v"))
	other.Want("LLEN "+key, ":0|")
}
