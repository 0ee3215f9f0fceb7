package clustertest

import (
	"context"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// After three of five nodes are lost for good, `cachectl recover` turns the other two into a working cluster. They hold
// replicas of all slots, so no key is lost.
func TestRecover(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Nodes: 5, Args: []string{"--replicas", "3", "--node-timeout", FailoverTimeout}})
	fillKeys(t, c.Nodes[0])
	c.WaitHealthy()
	for _, n := range c.Nodes[:3] {
		n.Kill()
	}
	c.Nodes = c.Nodes[3:]
	Eventually(t, readyTimeout, "the survivors to go on", func() bool { // rejected while a quorum may still exist
		out, err := testenv.CommandContext(t.Context(), Tool(t, "cachectl"), "-a", c.Nodes[0].Addr(), "recover", "--yes").CombinedOutput()
		if err == nil && !strings.Contains(string(out), "16384 kept, 0 lost") {
			t.Errorf("it says:\n%s", out)
		}
		st, err := c.Nodes[0].Status(t.Context())
		return err == nil && len(st.Nodes) == len(c.Nodes)
	})
	c.WaitHealthy()
	for _, n := range c.Nodes {
		checkKeys(t, n)
	}
	if err := c.Nodes[1].Client().Set(context.Background(), "after", "all", 0).Err(); err != nil {
		t.Fatal(err)
	}
	if got, err := c.Nodes[0].Client().Get(context.Background(), "after").Result(); err != nil || got != "all" {
		t.Errorf("a key that was written afterwards is %q, %v", got, err)
	}
}
