package ring

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestLimits checks that a plan respects memory limits whenever the data fits.
func TestLimits(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	const mb = 1 << 20
	for _, c := range []struct {
		name   string
		limits []int64 // in MB, in join order
		bytes  int64   // MB of primaries
		fits   bool
	}{
		{"a small node joins", []int64{40, 40, 4}, 20, true},
		{"two small ones", []int64{100, 100, 100, 10, 5}, 60, true},
		{"one without a limit", []int64{10, 10, 0}, 16, true},
		{"all are full", []int64{20, 20, 20}, 30, true},
		{"nothing is near a limit", []int64{1000, 1000, 500}, 20, true},
		{"too much", []int64{20, 20, 4}, 30, false},
		{"the other copy has one place", []int64{40, 4}, 20, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			members := testMembers(21, len(c.limits))
			m := settledMap(t, members[:len(members)-1], 1)
			m = withNodes(t, m, members[len(members)-1])
			limits, costs := make([]int64, len(members)), new([Slots]Cost)
			for i, member := range members {
				limits[m.IndexOf(member.ID)] = c.limits[i] * mb
			}
			for slot := range costs {
				costs[slot] = Cost{Keys: 1, Bytes: c.bytes * mb / Slots, Ops: 1}
			}
			goal := Goal{Replicas: 1, Costs: costs, Limits: limits}
			want := must(Target(m, goal))(t)
			plan := must(Plan(m, want, costs))(t)
			for i, n := range plan.Nodes {
				t.Logf("%d of %d MB, %d slots", n.After.Memory/mb, limits[i]/mb, n.After.Primaries)
			}
			if over := plan.Overfull(limits); (over == None) != c.fits {
				t.Errorf("node %d gets more than fits", over)
			}
			if !c.fits {
				return
			}
			if again := must(testPlan(allSynced(want), must(Target(allSynced(want), goal))(t)))(t); len(again.Moves) > 0 {
				t.Errorf("%d more moves when all is done", len(again.Moves))
			}
			if c.name == "nothing is near a limit" && !same(want, must(Target(m, Goal{Replicas: 1, Costs: costs}))(t)) {
				t.Error("limits that nothing is near to change the plan")
			}
		})
	}
}
