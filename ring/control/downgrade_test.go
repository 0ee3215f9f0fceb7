package control

import (
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

func awaitLevel(t *testing.T, level int, nodes ...*testNode) {
	t.Helper()
	wait(t, "level "+strconv.Itoa(level)+" on all nodes", func() bool {
		for _, x := range nodes {
			if x.node.Level() != level {
				return false
			}
		}
		return true
	})
}

func mustSet(t *testing.T, x *testNode, name, value string) {
	t.Helper()
	if err := x.node.SetSetting(t.Context(), name, value); err != nil {
		t.Fatal(err)
	}
}

func TestPreserveDowngradeHoldsTheLevel(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		awaitLevel(t, feature.Current, nodes...)
		follower := without(nodes, leading(nodes...))[0]
		mustSet(t, follower, controller.PreserveDowngradeSetting, "0.4.0")
		awaitLevel(t, feature.ValueTypes, nodes...)
		err := follower.node.SetSetting(t.Context(), controller.CompressionSetting, "yes")
		if err == nil || !strings.Contains(err.Error(), "would prevent a downgrade to 0.4.0") {
			t.Errorf("value-compression: %v", err)
		}

		for _, x := range nodes {
			x.stop()
		}
		for _, x := range nodes {
			x.mustStart()
		}
		wait(t, "leases after a restart of all nodes", func() bool {
			leased := true
			for _, x := range nodes {
				if leased = leased && x.leased(); x.node.Level() > feature.ValueTypes {
					t.Fatal("the restart has raised the level")
				}
			}
			return leased
		})

		mustSet(t, follower, controller.PreserveDowngradeSetting, "")
		awaitLevel(t, feature.Current, nodes...)
		mustSet(t, follower, controller.CompressionSetting, "yes")
		err = follower.node.SetSetting(t.Context(), controller.PreserveDowngradeSetting, "0.4.0")
		if err == nil || !strings.Contains(err.Error(), "cannot return to 0.4.0") {
			t.Errorf("after value-compression: %v", err)
		}
	})
}

// A key of a newer type that was written before the setting arrived must stay accessible.
func TestNewerKeysEndTheHold(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		follower := without(nodes, leading(nodes...))[0]
		mustSet(t, follower, controller.PreserveDowngradeSetting, "0.3.0")
		awaitLevel(t, feature.Journal, nodes...)
		follower.node.RequireLevel(feature.ValueTypes)
		awaitLevel(t, feature.Current, nodes...)
		if release, obstacle := follower.node.PreservedRelease(); release != "0.3.0" || !strings.Contains(obstacle, "newer type") {
			t.Errorf("the release is %q, and the obstacle %q", release, obstacle)
		}
	})
}
