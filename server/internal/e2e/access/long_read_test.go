package access

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// longMGET returns an MGET of a key on node 2, with enough arguments to be split by a worker.
func longMGET() string { return nodetest.Cmd("MGET" + strings.Repeat(" "+key(2, "ok"), 1<<14)) }

func wantNoKey(t *testing.T, c *nodetest.Client) {
	t.Helper()
	if got := c.Reply(); got != noKey {
		t.Errorf("got %.80q, want %q", got, noKey)
	}
}

func TestLongReadRevokedBeforeARetry(t *testing.T) {
	nodes, c, link := startWithFakePrimary(t)
	c.Send(longMGET())
	link.ReadRequest()
	grant(t, nodes, "+@all")
	failOver(nodes, link, 1)
	wantNoKey(t, c)
}

// The request must be held before any worker runs, because the lease and new users may arrive meanwhile.
func TestLongReadHeldWithoutALease(t *testing.T) {
	nodes := nodetest.StartWith(t, 3, 3, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].Lease = 0 })
	grant(t, nodes, "+@all ~* &*")
	nd, c := nodes[0], login(t, nodes[0])
	nodetest.OnLoop(t, nd.Loops[0], func() {
		spawn := nd.Executor.Go
		nd.Executor.Go = func(work func()) {
			t.Error("a worker has started")
			spawn(work)
		}
	})
	c.Send(longMGET())
	nodetest.WaitForHeld(t, nd, 0, 1)
	grant(t, nodes, "+@all")
	nd.SetLease(forever)
	wantNoKey(t, c)
}
