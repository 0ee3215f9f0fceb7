package clustertest

import (
	"os"
	"strings"
	"testing"
)

// A process started on a copy of a running node's directory exits with a clear error, and leaves the node unharmed.
func TestCopiedDirectory(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Nodes: 1})
	n := c.Nodes[0]
	n.Stop()
	twin := NewNode(t)
	if err := os.CopyFS(twin.Dir, os.DirFS(n.Dir)); err != nil {
		t.Fatal(err)
	}
	n.Start()
	c.WaitReady()
	client := n.Client()
	if err := client.Set(t.Context(), "key", "value", 0).Err(); err != nil {
		t.Fatal(err)
	}
	twin.Start()
	twin.wait()
	if code := twin.cmd.ProcessState.ExitCode(); code != 1 || !strings.Contains(twin.Log(), "copy of its data directory") {
		t.Errorf("it ends with status %d and says %s", code, twin.Log())
	}
	if got := client.Get(t.Context(), "key").Val(); got != "value" {
		t.Errorf("the node answers %q", got)
	}

	n.Kill()
	twin.Start()
	c.Nodes[0] = twin
	c.WaitReady()
}
