package routing

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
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

func TestClientGoneDuringSlowDialPopsNothing(t *testing.T) {
	nodes, dials := startWithSlowDials(t)
	c, other := secondLoopClient(t, nodes[0])
	key := nodetest.KeyOn(1, 2, "list")
	c.Send(nodetest.Cmd("INCR {"+key+"}n"), nodetest.Cmd("BLPOP "+key+" 0"))
	waitForForwarded(t, nodes[0], 2)
	var session any
	onForwardedWaits(t, nodes[0], func(w *proxy.Wait) {
		session = w.ID.Sink
		w.Backdate(time.Second)
	})
	c.Conn.Close()
	nodetest.WaitFor(t, "the pop to be withdrawn", func() bool {
		waits := false
		onForwardedWaits(t, nodes[0], func(w *proxy.Wait) { waits = w.ID.Sink == session })
		return !waits
	})
	other.Want("RPUSH "+key+" v", ":1|")
	close(dials)
	nodetest.WaitFor(t, "the write to run", func() bool { return other.Do("GET {"+key+"}n") == "$1|1|" })
	nodetest.WaitFor(t, "the pop to end", func() bool { return nodes[0].Count(stats.InFlight) == 0 })
	other.Want("LLEN "+key, ":1|")
}
