package clustertest

import (
	"slices"
	"strconv"
	"testing"
)

// TestMachineFailure kills the two nodes of one of three machines.
func TestMachineFailure(t *testing.T) {
	parallel(t)
	c := &Cluster{t: t, args: []string{"--node-timeout", FailoverTimeout}}
	for _, machine := range []string{"one", "one", "two", "two", "three"} {
		c.Add("--machine", machine)
	}
	c.waitFormed()
	c.WaitBalanced()
	const keys = 2000
	var pairs []any
	var names []string
	for i := range keys {
		pairs, names = append(pairs, strconv.Itoa(i), i), append(names, strconv.Itoa(i))
	}
	survivor := c.Nodes[4].Client()
	if err := survivor.MSet(t.Context(), pairs...).Err(); err != nil {
		t.Fatal(err)
	}
	c.WaitHealthy()

	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	c.WaitStatus(c.Nodes[4], "a failover", func(st *Status) bool {
		stillHolds := func(m NodeStatus) bool { return m.Machine == "one" && m.PrimarySlots > 0 }
		return st.Slots.Unserved == 0 && !slices.ContainsFunc(st.Nodes, stillHolds)
	})
	if n, err := survivor.Exists(t.Context(), names...).Result(); n != keys || err != nil {
		t.Errorf("%d of %d keys are left: %v", n, keys, err)
	}
}
