package clustertest

import (
	"slices"
	"strconv"
	"strings"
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

// TestSmallMachineIsNotOverfilled writes to a primary whose replica is alone on its machine, and has less memory.
func TestSmallMachineIsNotOverfilled(t *testing.T) {
	parallel(t)
	c := &Cluster{t: t}
	c.Add("--machine", "large")
	c.Add("--machine", "large")
	small := c.Add("--machine", "small", "--maxmemory", "1mb", "--maxmemory-policy", "noeviction")
	c.waitFormed()
	c.WaitBalanced()
	ctx, cl := t.Context(), c.Nodes[0].Client()
	key := "k"
	for nodeOfKey(t, c, key) == small {
		key += "k"
	}
	if err := cl.Set(ctx, key, strings.Repeat("x", 2<<20), 0).Err(); err != nil {
		t.Fatal(err)
	}
	write := func() error { return cl.Set(ctx, "{"+key+"}2", 1, 0).Err() }
	Eventually(t, readyTimeout, "an OOM error", func() bool {
		err := write()
		return err != nil && strings.HasPrefix(err.Error(), "OOM")
	})
	if err := cl.Del(ctx, key).Err(); err != nil {
		t.Fatal(err)
	}
	Eventually(t, readyTimeout, "writes to succeed again", func() bool { return write() == nil })
}
