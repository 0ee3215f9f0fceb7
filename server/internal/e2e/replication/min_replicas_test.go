package replication

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const noReplicas = "-NOREPLICAS Not enough good replicas to write.|"

// TestMinReplicas checks that writes to slots with too few in-sync replicas are rejected entirely, through any node.
func TestMinReplicas(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MinReplicas = 1
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	key, other := nodetest.KeyOn(0, 2, "k"), nodetest.KeyOn(0, 2, "other")
	far := nodetest.KeyOn(1, 2, "far")
	near, away := nodes[0].Client(t), nodes[1].Client(t)
	for _, c := range []*nodetest.Client{near, away} {
		for _, line := range []string{
			"SET " + key + " v", "DEL " + key, "GETSET " + key + " v", "MSET " + key + " 1 " + far + " 2", "MSET " + key + " 1",
			"RPUSH " + key + " x", "BLPOP " + key + " 1", "FLUSHALL", "SORT " + key + " STORE " + key, "UNLINK " + key + " " + far,
		} {
			c.Want(line, noReplicas)
		}
		c.Want("GET "+key, "$-1|")
		c.Want("EXISTS "+key+" "+far, ":0|")
		c.Want("SET "+key, "-ERR wrong number of arguments for 'set' command|")
	}
	// One slot gets an in-sync replica, and another a replica that is still syncing.
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		e := &m.Slots[nodetest.SlotOf(other)]
		e.Replicas[0], e.ReplicaCount = 1, 1
	})
	nodetest.OnLoop(t, nodes[0].Loops[0], func() { nodes[0].Loops[0].Replicator.Replicas[1] = f })
	for _, c := range []*nodetest.Client{near, away} {
		c.Want("SET "+key+" v", "+OK|")
		c.Want("SET "+other+" v", noReplicas)
		c.Want("DEL "+key+" "+other, noReplicas)
		c.Want("DEL "+key+" "+far, noReplicas)
		c.Want("GET "+key, "$1|v|")
	}
	settings.MinReplicas = 0
	for _, nd := range nodes {
		nd.Apply(settings)
	}
	for _, c := range []*nodetest.Client{near, away} {
		c.Want("SET "+other+" v", "+OK|")
		c.Want("MSET "+key+" 1 "+far+" 2", "+OK|")
	}
}
