package clustertest

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/client"
)

// holders returns the primary of a key, followed by its replicas. CLUSTER SLOTS would omit some in a fragmented map.
func (c *Cluster) holders(key string) (nodes []*Node) {
	c.t.Helper()
	asker, err := client.Dial(c.t.Context(), c.Nodes[0].Addr(), client.Options{})
	if err != nil {
		c.t.Fatal(err)
	}
	defer asker.Close()
	var view struct {
		Primary  string   `json:"primary"`
		Replicas []string `json:"replicas"`
	}
	if err := asker.View(c.t.Context(), "key", map[string]any{"key": key}, &view); err != nil {
		c.t.Fatal(err)
	}
	for _, addr := range append([]string{view.Primary}, view.Replicas...) {
		nodes = append(nodes, c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.IsAt(addr) })])
	}
	return nodes
}

// replicaOf returns the first replica of a key.
func replicaOf(t *testing.T, c *Cluster, key string) *Node {
	t.Helper()
	holders := c.holders(key)
	if len(holders) == 1 {
		t.Fatalf("%q has no replica", key)
	}
	return holders[1]
}

// nodeWithout returns a node that has no copy of a key.
func (c *Cluster) nodeWithout(key string) *Node {
	c.t.Helper()
	holders := c.holders(key)
	i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return !slices.Contains(holders, n) })
	if i < 0 {
		c.t.Fatalf("all nodes have %q", key)
	}
	return c.Nodes[i]
}
