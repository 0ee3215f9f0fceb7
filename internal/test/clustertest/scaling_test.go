//go:build linux

package clustertest

import (
	"slices"
	"sync"
	"syscall"
	"testing"
)

// The first node, which has no --join, is removed while it hangs, and rejoins. Then three nodes remove themselves at
// once, and do not rejoin.
func TestScalingWithoutOperator(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Nodes: 4, Args: []string{"--node-timeout", FailoverTimeout, "--auto-remove-after", "4s"}})
	first, last := c.Nodes[0], c.Nodes[3]
	fillKeys(t, first)
	c.WaitHealthy()
	if err := first.Client().ConfigSet(t.Context(), "maxclients", "777").Err(); err != nil {
		t.Fatal(err)
	}
	first.Signal(syscall.SIGSTOP)
	c.WaitStatus(last, "the automatic removal", func(st *Status) bool { return len(st.Nodes) == 3 })
	first.Signal(syscall.SIGCONT)
	c.WaitStatus(last, "the node to rejoin", func(st *Status) bool { return isHealthy(st, 4) })
	c.WaitHealthy()
	if got, err := first.Client().ConfigGet(t.Context(), "maxclients").Result(); got["maxclients"] != "777" {
		t.Errorf("the node lost its CONFIG SET value: %v, %v", got, err)
	}

	leaving := slices.Clone(c.Nodes[:3])
	var removals sync.WaitGroup
	for _, n := range leaving {
		removals.Go(func() {
			if out, err := cachectl(t, n, "remove", "--drain", "--timeout", "1m", n.Addr()); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
	removals.Wait()
	for _, n := range leaving {
		n.awaitStop()
	}
	checkKeys(t, last)
}
