package replication

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestVirtualStallIsMeasured covers each place where a request waits during a failover.
func TestVirtualStallIsMeasured(t *testing.T) {
	key := nodetest.KeysOnFirstNode(1)[0]
	loseLease := func(_ *testing.T, nodes []*nodetest.Node) { nodes[0].SetLease(0) }
	stopReplica := func(t *testing.T, nodes []*nodetest.Node) {
		nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key)).LastSeq.Store(10)
	}
	for name, c := range map[string]struct {
		fault           func(*testing.T, []*nodetest.Node)
		entry, measures int // nodes
	}{
		"parked":       {loseLease, 0, 0},
		"held":         {loseLease, 1, 0},
		"at a barrier": {stopReplica, 0, 0},
		"in flight":    {stopReplica, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes := nodetest.Start(t, 2, 1)
				client := nodes[c.entry].Client(t)
				c.fault(t, nodes)
				client.Send(nodetest.Cmd("SET " + key + " v"))
				nodetest.WaitFor(t, "the stall to show", func() bool { return nodes[c.measures].Reading().Stall >= time.Second/2 })
			})
		})
	}
}

func TestVirtualStatusProbe(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 2, 1)[0]
		c := nd.Client(t)
		c.Want("CLUSTER STATUS PROBE", "-CLUSTERDOWN a primary is not responding|")
		c.Want("CLUSTER STATUS PROBE x", "-ERR syntax error|")
		nd.SetLevel(feature.Baseline)
		c.Want("CLUSTER STATUS PROBE", "-ERR this 'cluster|status' command is unavailable until all nodes are upgraded and preserve-downgrade is off|")
	})
}
