package control

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// TestPlanTakesLong checks that polling for a slow plan does not start another one.
func TestPlanTakesLong(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		var begun atomic.Int32
		told := make(chan struct{})
		x := newTestNode(t)
		x.tune = func(cfg *Config) {
			cfg.Costs = func() *[ring.Slots]ring.Cost {
				begun.Add(1)
				<-told
				return new([ring.Slots]ring.Cost)
			}
		}
		x.mustStart()
		ready(t, x)
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		ask := planRequest{RebalanceRequest: RebalanceRequest{DryRun: true}, Wait: time.Millisecond}
		for range 3 {
			reply, err := CallLeader[planReply](ctx, x.node, "rebalance", ask)
			if err != nil || reply.Begun == 0 || ask.Begun != 0 && reply.Begun != ask.Begun {
				t.Fatalf("the leader says %+v to %+v, %v", reply, ask, err)
			}
			ask.Begun = reply.Begun
		}
		close(told)
		plan, err := x.node.Rebalance(ctx, ask.RebalanceRequest)
		if err != nil || len(plan.Nodes) != 1 {
			t.Errorf("the plan is %+v, %v", plan, err)
		}
		if n := begun.Load(); n != 1 {
			t.Errorf("%d plans were begun", n)
		}
	})
}
