// Package disknode starts a node on a given data directory, for the tests of tools that read such directories.
package disknode

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/servertest"
)

// Node is a single node in this process. Its methods fail the test on an error.
type Node struct {
	t    testing.TB
	node *server.Node
}

// Start runs a node that has an RDB file but no save rules. appendOnly is "yes" or "no".
func Start(t testing.TB, dir, appendOnly string) Node {
	t.Helper()
	return Node{t, servertest.StartCluster(t, 1, func(c *server.Config) {
		c.Dir, c.Settings = dir, map[string]string{"appendonly": appendOnly, "dbfilename": "dump.rdb", "save": ""}
	}).Nodes[0]}
}

// Do runs commands, whose words are separated by "|".
func (n Node) Do(commands ...string) {
	n.t.Helper()
	c, err := client.Dial(n.t.Context(), n.node.Addr(), client.Options{})
	if err != nil {
		n.t.Fatal(err)
	}
	defer c.Close()
	for _, command := range commands {
		if _, err := c.Do(n.t.Context(), strings.Split(command, "|")...); err != nil {
			n.t.Fatalf("%q: %v", command, err)
		}
	}
}

// Stop shuts the node down gracefully.
func (n Node) Stop() {
	n.t.Helper()
	if err := n.node.Shutdown(n.t.Context()); err != nil {
		n.t.Fatal(err)
	}
}
