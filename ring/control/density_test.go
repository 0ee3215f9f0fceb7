package control

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// TestDensityNeedsAllNodes checks that a stored density policy and a member that lacks it exclude each other.
func TestDensityNeedsAllNodes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		leader := leading(nodes...)
		follower := without(nodes, leader)[0].node
		set := func(policy string) error {
			return follower.SetOverrides(t.Context(), map[string]string{controller.PolicySetting: policy})
		}
		if err := set("volatile-density"); err != nil {
			t.Fatal(err)
		}
		const older = feature.DensityEviction - 1
		if err := leader.node.checkCanReadMap(older); !errors.Is(err, errTooOld) || !strings.HasSuffix(err.Error(), " maxmemory-policy is set to volatile-density") {
			t.Errorf("an older node is told: %v", err)
		}
		if err := errors.Join(set("allkeys-lru"), leader.node.checkCanReadMap(older)); err != nil {
			t.Fatal(err)
		}

		leader.node.levels.record(follower.Self(), older, leader.node.Map())
		if got, err := leader.node.handleOverrides(t.Context(), bus.Peer{}, map[string]string{controller.PolicySetting: "allkeys-density"}); err != nil || got.Epoch != 0 {
			t.Errorf("the leader has stored the policy in epoch %d: %v", got.Epoch, err)
		}
	})
}

// TestSubscribersLearnLevel checks that a node can fall back to LRU before an older node serves.
func TestSubscribersLearnLevel(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		leader := leading(nodes...)
		follower := without(nodes, leader)[0]
		var seen atomic.Int64
		follower.node.Catalog().Subscribe(func(Snapshot) { seen.Store(int64(follower.node.Level())) })
		old := newOldNode(t.Context(), t, leader)
		wait(t, "a lease for the old node", func() bool { return old.ask(t.Context(), leader) })
		if follower.leased() && seen.Load() != feature.Baseline {
			t.Errorf("the subscriber last saw level %d", seen.Load())
		}
		if err := follower.node.SetOverrides(t.Context(), map[string]string{controller.PolicySetting: "allkeys-density"}); !errors.Is(err, ErrNoDensity) {
			t.Errorf("SetOverrides: %v", err)
		}
	})
}

// TestCreatedWithDensity checks that only the configuration at a cluster's creation counts.
func TestCreatedWithDensity(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		for _, atCreation := range []bool{false, true} {
			x := newTestNode(t)
			for _, flag := range []bool{atCreation, !atCreation} {
				x.tune = func(c *Config) { c.NewClusterDensity = flag }
				x.mustStart()
				if ready(t, x); CreatedWithDensity(x.node.Map()) != atCreation {
					t.Errorf("created with %v and started with %v, the map has %v", atCreation, flag, x.node.Map().Settings)
				}
				x.stop()
			}
		}
	})
}
