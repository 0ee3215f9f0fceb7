package node_test

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestReportWaitsForNoLatch holds a latch, as the copy of a long value does. Each renewal of the lease needs a report.
func TestReportWaitsForNoLatch(t *testing.T) {
	nd, key := nodetest.Start(t, 2, 1)[0], nodetest.KeyOn(0, 2, "k")
	nd.Client(t).Want("SET "+key+" v", "+OK|")
	nd.SetView(func(v *control.View) { v.Nodes[nd.ID] = control.NodeView{State: control.StateDraining} })
	busy := nodetest.SlotOf(key) ^ 1
	nd.Keyspace.LockSlot(busy)
	defer nd.Keyspace.UnlockSlot(busy)
	var r control.Report
	reported := make(chan struct{})
	go func() {
		defer close(reported)
		nd.Report(&r)
	}()
	select {
	case <-reported:
	case <-time.After(nodetest.Timeout):
		t.Fatal("the report waits for a latch")
	}
	nodetest.WaitFor(t, "the size of the drain", func() bool {
		nd.Report(&r)
		return r.Operations.Sync.Total > 0
	})
}
