package clustertest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestEqualArgumentsFormOneCluster starts five nodes in random order, some together and some one by one.
func TestEqualArgumentsFormOneCluster(t *testing.T) {
	parallel(t)
	rng := testenv.Rand(t)
	for round := range testenv.Iterations(20, 2) {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			c, addrs := &Cluster{t: t}, []string{}
			for range 5 {
				n := NewNode(t)
				c.Nodes, addrs = append(c.Nodes, n), append(addrs, n.Addr())
			}
			auth := []string{"--requirepass", "--cluster-secret"}[round%2]
			for _, i := range rng.Perm(5) {
				n := c.Nodes[i]
				n.SetArgs("--bootstrap-expect", "5", "--join", strings.Join(addrs, ","), auth, strings.Repeat("s", 32))
				if n.Start(); rng.IntN(2) == 0 {
					Eventually(t, readyTimeout, "the node to start", func() bool { return strings.Contains(n.Log(), "joining a cluster") })
				}
			}
			c.WaitReady()
			created := 0
			for _, n := range c.Nodes {
				created += strings.Count(n.Log(), "bootstrapping a new cluster")
			}
			if created != 1 {
				t.Errorf("%d clusters were created", created)
			}
		})
	}
}

// TestFirstNodeWithoutDirectory restarts the node that has no --join with an empty directory. It normally joins. On a
// machine so busy that the invitation is late, it must exit.
func TestFirstNodeWithoutDirectory(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout, "--requirepass", "secret"}})
	c.WaitBalanced()
	first := c.Nodes[0]
	client := first.Client(func(o *redis.Options) { o.Password = "secret" })
	if err := client.Set(t.Context(), "cart", "old", 0).Err(); err != nil {
		t.Fatal(err)
	}
	first.Kill()
	if err := os.RemoveAll(first.Dir); err != nil {
		t.Fatal(err)
	}
	first.Start()
	Eventually(t, readyTimeout, "the node to join or exit", func() bool {
		return client.Get(t.Context(), "cart").Val() == "old" || !first.running() && strings.Contains(first.Log(), "belongs to a running one")
	})
	t.Log("joined:", first.running())
}
