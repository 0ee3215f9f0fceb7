package clustertest

import (
	"context"
	"testing"
)

// CONFIG SET replicas on one node changes the replica count of all slots, and every node reports the new value.
func TestClusterReplicaCount(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	ctx := context.Background()
	for _, want := range []string{"2", "1"} {
		if err := c.Nodes[1].Client().ConfigSet(ctx, "replicas", want).Err(); err != nil {
			t.Fatal(err)
		}
		c.WaitStatus(c.Nodes[0], want+" replicas of each slot", func(st *Status) bool {
			replicas := 0
			for _, m := range st.Nodes {
				replicas += m.ReplicaSlots
			}
			return replicas == 16384*int(want[0]-'0') && isHealthy(st, len(c.Nodes))
		})
		for _, n := range c.Nodes {
			cl := n.Client()
			Eventually(t, readyTimeout, n.Addr()+" to report "+want+" replicas", func() bool {
				return cl.ConfigGet(ctx, "replicas").Val()["replicas"] == want
			})
		}
	}
	if err := c.Nodes[0].Client().ConfigSet(ctx, "replicas", "5").Err(); err == nil {
		t.Error("five replicas were accepted")
	}
}
