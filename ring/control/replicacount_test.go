package control

import (
	"context"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// TestSetReplicas checks that any node can change the replica count, and that one node's lower flag has no effect.
func TestSetReplicas(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		with := func(x *testNode, replicas int) *testNode {
			x.tune = func(cfg *Config) { cfg.Replicas = replicas }
			return x.mustStart()
		}
		a := with(newTestNode(t), 1)
		b := with(newTestNode(t, a.addr()), 0)
		ready(t, a, b)
		all := func(want int) func() bool {
			return func() bool { return a.node.Replicas() == want && b.node.Replicas() == want }
		}
		wait(t, "one replica by both nodes", all(1))
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		wait(t, "both nodes to speak this level", func() bool { return leading(a, b) != nil && leading(a, b).node.Level() >= feature.ReplicaCount })
		if err := b.node.SetReplicas(ctx, 2); err != nil {
			t.Fatal(err)
		}
		if n := b.node.Replicas(); n != 2 {
			t.Errorf("%d replicas where 2 were asked for", n)
		}
		wait(t, "two replicas by both nodes", all(2))
		if err := a.node.SetReplicas(ctx, ring.MaxReplicas+1); err == nil {
			t.Error("too many replicas are taken")
		}
	})
}
